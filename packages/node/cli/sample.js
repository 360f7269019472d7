const { exactlyOnce } = require('lambda-inbox');
const { Pool } = require('pg');

if (!process.env.DATABASE_URL) throw new Error('DATABASE_URL is not set');
const pool = new Pool({ connectionString: process.env.DATABASE_URL });
// Without these, a connection that dies ends the process.
pool.on('error', (error) => console.warn(error.message));
pool.on('connect', (client) => client.on('error', () => {}));

exports.handler = exactlyOnce('payments', (sql) => pool.query(sql), async (record, claim) => {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await claim((sql) => client.query(sql)); // the added line
    const { account, amount } = JSON.parse(record.body);
    const charged = await client.query('UPDATE account SET balance = balance - $1 WHERE id = $2', [amount, account]);
    if (charged.rowCount === 0) throw new Error('there is no such account'); // or the payment would count as done
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK').catch(() => {});
    throw error;
  } finally {
    client.release();
  }
});
