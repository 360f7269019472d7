// Functions of createInbox on Drizzle and Knex. Each handler also rolls a nested transaction back.

import { drizzle } from 'drizzle-orm/node-postgres';
import { pgTable, text } from 'drizzle-orm/pg-core';
import { knex } from 'knex';
import { createInbox } from 'lambda-inbox';
import { check, order, pool } from './market.cjs';

const booking = pgTable('booking', { what: text() });
const undo = new Error('undo');

function undone(error: unknown): void {
  if (error !== undo) throw error;
}

export const on_drizzle = createInbox('payments', drizzle(pool), { schema: order }).handler(async (message, tx) => {
  await tx.insert(booking).values({ what: message.body.id });
  const attempt = tx.transaction(async (nested) => {
    await nested.insert(booking).values({ what: 'undone' });
    throw undo;
  });
  await attempt.catch(undone);
  check(message);
});

const db = knex({ client: 'pg', connection: process.env.DATABASE_URL });

export const on_knex = createInbox('payments', db, { schema: order }).handler(async (message, tx) => {
  await tx('booking').insert({ what: message.body.id });
  const attempt = tx.transaction(async (nested) => {
    await nested('booking').insert({ what: 'undone' });
    throw undo;
  });
  await attempt.catch(undone);
  check(message);
});
