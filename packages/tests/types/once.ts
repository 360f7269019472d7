// The result types of `once`, and fakes and wrappers that take their type from an inbox.

import { createInbox, type Inbox, type OnceOptions } from 'lambda-inbox';
import { Pool } from 'pg';
import { vi } from 'vitest';

type Json = string | number | null | Json[] | { [key: string]: Json };

const inbox = createInbox('orders', new Pool());
declare const plain: Inbox<unknown>;
declare const document: Json;
declare const options: OnceOptions;

export const wrappers: (typeof inbox.once)[] = [
  (name, id, call, options) => inbox.once(name, id, call, options),
  (...args) => inbox.once(...args),
  (...args: Parameters<typeof inbox.once>) => inbox.once(...args),
  async (_name, _id, call) => (await call()) ?? '',
  async (_name, _id, call) => String(await call()),
  async () => 'ch_1',
  plain.once,
];

vi.spyOn(inbox, 'once').mockImplementation(async (_name, _id, call) => (await call()) ?? '');

export async function results(): Promise<void> {
  (await inbox.once('report', 1, () => document, { json: true })) satisfies Json;
  (await inbox.once('report', 1, () => 1, { json: true, check: () => 2 })) satisfies number;
  (await inbox.once('email', 1, async () => {}, JSON.parse('{}'))) satisfies string;
  (await inbox.once('email', 1, async () => {}, options)) satisfies string;
  (await inbox.once('email', 1, () => 'sent', { json: false })) satisfies string;
  (await inbox.once('email', 1, () => new Promise((resolve) => resolve()))) satisfies string;
  (await inbox.once('email', 1, () => new Promise((resolve) => resolve('sent')))) satisfies string;
}
