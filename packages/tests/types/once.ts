// The result types of `once`, and fakes and wrappers that take their type from an inbox.

import { createInbox, type Inbox } from 'lambda-inbox';
import { Pool } from 'pg';
import { vi } from 'vitest';

type Json = string | number | null | Json[] | { [key: string]: Json };

const inbox = createInbox('orders', new Pool());
declare const plain: Inbox<unknown>;
declare const document: Json;

export const wrappers: (typeof inbox.once)[] = [
  (name, id, call, options) => inbox.once(name, id, call, options),
  (...args) => inbox.once(...args),
  async (_name, _id, call) => call(),
  plain.once,
];

vi.spyOn(inbox, 'once').mockImplementation(async (_name, _id, call) => (await call()) ?? null);

export async function results(): Promise<void> {
  (await plain.once('report', 1, () => document)) satisfies Json;
  (await inbox.once('report', 1, () => document, { json: true })) satisfies Json;
  (await inbox.once('report', 1, () => 1, { check: () => 2, shared: true })) satisfies number;
  (await inbox.once('report', 1, async () => ({ score: 1 }))).score satisfies number;
  (await inbox.once('report', 1, () => ({ at: new Date() }), { json: true })).at satisfies string;
  (await inbox.once('invoice', 1, () => 1n)) satisfies string;
  (await inbox.once('email', 1, async () => {}, { check: () => '' })) satisfies null;
  (await inbox.once('email', 1, () => 'sent', { json: false })) satisfies string;
  // @ts-expect-error The check must return the call's type.
  await inbox.once('report', 1, () => ({ score: 1 }), { check: () => 'found' });
}
