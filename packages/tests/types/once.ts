// The request and result types of `once`, and fakes and wrappers that take their type from an inbox.

import { createInbox, type Inbox } from 'lambda-inbox';
import { Pool } from 'pg';
import { vi } from 'vitest';

type Json = string | number | null | Json[] | { [key: string]: Json };

const inbox = createInbox('orders', new Pool());
declare const plain: Inbox<unknown>;
declare const document: Json;

export const wrappers: (typeof inbox.once)[] = [
  (name, request, call, options) => inbox.once(name, request, call, options),
  (...args) => inbox.once(...args),
  async (_name, _request, call) => call(),
  plain.once,
];

vi.spyOn(inbox, 'once').mockImplementation(async (_name, _request, call) => (await call()) ?? null);

interface Order {
  id: string;
  note?: string;
  lines: readonly { sku: string; count: number | null }[];
}

declare const order: Order;
declare const untyped: any;

export async function results(): Promise<void> {
  (await plain.once('report', { document }, () => document)) satisfies Json;
  (await inbox.once('report', [order], async () => order)) satisfies Order;
  (await inbox.once('report', untyped, () => untyped)).score satisfies number;
  await inbox.once('report', order, async (): Promise<unknown> => untyped);
  (await inbox.once('report', order, () => 1, { check: () => 2, id: 7, shared: true })) satisfies number;
  (await inbox.once('report', order, async () => ({ score: 1 }), { json: true })).score satisfies number;
  (await inbox.once('email', order, async () => {}, { check: () => '', checkAfterSeconds: 60 })) satisfies null;
  (await inbox.once('email', order, async () => new Response(), { result: false, check: () => new Date() })) satisfies undefined;
}

export async function mistakes(): Promise<void> {
  // @ts-expect-error An ID is not a request.
  await inbox.once('email', order.id, () => 'sent');
  // @ts-expect-error A request must be JSON.
  await inbox.once('upload', new FormData(), () => 'sent');
  // @ts-expect-error So must its fields.
  await inbox.once('email', { at: new Date() }, () => 'sent');
  // @ts-expect-error A result must be JSON.
  await inbox.once('report', order, async () => ({ rows: [{ at: new Date() }] }));
  // @ts-expect-error A BigInt is not JSON.
  await inbox.once('invoice', order, () => 1n);
  // @ts-expect-error The call must not have started yet.
  await inbox.once('email', order, Promise.resolve(''));
  // @ts-expect-error The check must return the call's type.
  await inbox.once('report', order, () => ({ score: 1 }), { check: () => 'found' });
  // @ts-expect-error A check must return a value or throw.
  await inbox.once('email', order, async () => {}, { check: async () => {} });
}
