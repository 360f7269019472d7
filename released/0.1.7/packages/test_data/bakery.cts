// Functions that keep an idle connection, and that prepare their statements.

import { createInbox } from 'lambda-inbox';
import { databaseConfig } from 'lambda-inbox/connect';
import { Pool } from 'pg';
import postgres from 'postgres';

const INSERT = 'INSERT INTO loaf VALUES ($1, $2)';
const pool = new Pool({ ...databaseConfig(), max: 1, idleTimeoutMillis: 300_000, allowExitOnIdle: true });

export const ping = async (): Promise<string> => 'started';

export const handler = createInbox('payments', pool).handler(async (message, tx) => {
  await tx.query(INSERT, [message.body, 'rye']);
});

export const prepared = createInbox('payments', pool).handler(async (message, tx) => {
  await tx.query({ name: 'bake', text: INSERT, values: [message.body, 'rye'] });
});

export const on_postgres_js = createInbox('payments', postgres(process.env.DATABASE_URL ?? '', { max: 1 })).handler(async (message, tx) => {
  await tx`SELECT * FROM loaf WHERE flour = ${'rye'}`;
  await tx`INSERT INTO loaf VALUES (${String(message.body)}, ${'rye'})`;
});
