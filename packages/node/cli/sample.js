const { createInbox } = require('lambda-inbox');
const { databaseConfig } = require('lambda-inbox/connect');
const { Pool } = require('pg');

const inbox = createInbox('payments', new Pool(databaseConfig())); // databaseConfig reads DATABASE_URL

exports.handler = inbox.handler(async (message, tx) => {
  const { account, amount } = message.body;
  const charged = await tx.query('UPDATE account SET balance = balance - $1 WHERE id = $2', [amount, account]);
  if (charged.rowCount === 0) throw new Error('there is no such account'); // otherwise it counts as processed
});
