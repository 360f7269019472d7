import { exactlyOnce } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';

export const pool = new Pool(databaseConfig());
// Without these, a connection that dies ends the process.
pool.on('error', (error) => console.warn(error.message));
pool.on('connect', (client) => client.on('error', () => {}));

export const handler = exactlyOnce('payments', (sql) => pool.query(sql), async (record, claim) => {
  const client = await pool.connect();
  try {
    await client.query('BEGIN');
    await claim((sql) => client.query(sql)); // throws for a duplicate
    const { account, amount } = JSON.parse(record.body);
    const charged = await client.query('UPDATE account SET balance = balance - $1 WHERE id = $2', [amount, account]);
    if (charged.rowCount === 0) throw new Error('there is no such account');
    await client.query('COMMIT');
  } catch (error) {
    await client.query('ROLLBACK').catch(() => {});
    throw error;
  } finally {
    client.release();
  }
});
