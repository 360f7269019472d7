import { integer, pgTable, text } from 'drizzle-orm/pg-core';
import { z } from 'zod';

/** What the shop sends to its topic. The amount is in cents. */
export const OrderPlaced = z.object({
  order: z.object({ id: z.string(), customer: z.string(), amount: z.int().positive() }),
});

export const orders = pgTable('orders', {
  id: text().notNull(),
  customer: text().notNull(),
  amount: integer().notNull(),
});
