import { integer, pgTable, text } from 'drizzle-orm/pg-core';

export const account = pgTable('account', { id: integer().primaryKey(), balance: integer().notNull(), nickname: text() });
