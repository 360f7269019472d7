// The client of a card service that has no idempotency keys.

import { NotDone } from 'lambda-inbox';
import { z } from 'zod';

export const Order = z.object({ id: z.string(), amount: z.int() });
const Charge = z.object({ id: z.string() });

const url = `${process.env.CARD_SERVICE}/charges`;

/** Charges the order's card, and returns the charge's ID. */
export async function charge(order: z.infer<typeof Order>): Promise<string> {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(order), signal: AbortSignal.timeout(10_000) });
  if (response.status === 429) throw new NotDone('the card service is busy');
  return Charge.parse(await bodyOf(response)).id;
}

/** Returns the ID of the order's charge, if it has one. */
export async function find(orderId: string): Promise<string | undefined> {
  const response = await fetch(`${url}?order=${encodeURIComponent(orderId)}`, { signal: AbortSignal.timeout(10_000) });
  return Charge.array().parse(await bodyOf(response))[0]?.id;
}

function bodyOf(response: Response): Promise<unknown> {
  if (!response.ok) throw new Error(`the card service responded with status ${response.status}`);
  return response.json();
}
