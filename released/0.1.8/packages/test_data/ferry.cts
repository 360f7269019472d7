// A function that charges a card for each ticket. The message says how the card service responds.

import { createInbox, NotDone, type OnceOptions } from 'lambda-inbox';
import { Pool } from 'pg';

type Ticket = { id: string | number; name?: string; call: string; check?: string; delay?: number; fails?: boolean };

const requests: string[] = [];

async function request(kind: string, response: string): Promise<string> {
  requests.push(kind);
  if (response === 'not done') throw new NotDone('there is no charge', { cause: new Error('status 429') });
  if (response === 'lost') throw new Error('the response was lost');
  return response;
}

export const take_requests = async (): Promise<string[]> => requests.splice(0);

const inbox = createInbox('ferry', new Pool({ connectionString: process.env.DATABASE_URL }), { schema: (body) => body as Ticket });

export const sell = inbox.handler(async ({ body: { id, name = 'charge', call, check, delay = 0, fails } }, tx) => {
  const options: OnceOptions = { check: check ? () => request('check', check) : undefined, checkAfterSeconds: delay };
  const result: string = await inbox.once(name, id, () => request('call', call), options);
  await tx.query('INSERT INTO ticket VALUES ($1)', [result]);
  if (fails) throw new Error('the printer has no paper');
});

export const notify = inbox.handler(async ({ body }, tx) => {
  const result: string = await inbox.once('mail', BigInt(body.id), async () => {
    await request('call', body.call);
  });
  await tx.query('INSERT INTO ticket VALUES ($1)', [result]);
});
