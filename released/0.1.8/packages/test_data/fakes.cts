// A user's own implementations of Inbox. They stop compiling if the type gains a required member, or an overload that they don't satisfy.

import { createInbox, type Inbox, type InboxMessage, type JoinedInbox, type OnceOptions, type PublishOptions } from 'lambda-inbox';
import { Pool, type PoolClient } from 'pg';

const respond = async () => ({ batchItemFailures: [] });

export const fake: Inbox<PoolClient> = {
  handler: () => respond,
  bulkHandler: () => respond,
  once: async (_name, _id, call) => String((await call()) ?? ''),
  publish: async () => 'id',
  send: async () => {},
  outside: async (work) => work(),
};

export const joinedFake: JoinedInbox<PoolClient> = { ...fake, publish: async () => 'id' };

export class LoggingInbox<Tx, Body> implements Inbox<Tx, Body> {
  constructor(private readonly inner: Inbox<Tx, Body>) {}

  handler(handle: (message: InboxMessage<Body>, tx: Tx) => PromiseLike<unknown> | void) {
    return this.inner.handler(handle);
  }

  bulkHandler(handle: (messages: InboxMessage<Body>[], tx: Tx) => PromiseLike<unknown> | void) {
    return this.inner.bulkHandler(handle);
  }

  once(
    name: string,
    id: string | number | bigint,
    call: () => string | void | PromiseLike<string | void>,
    options?: OnceOptions,
  ): Promise<string> {
    console.log(name, id);
    return this.inner.once(name, id, call, options);
  }

  publish(tx: Tx, destination: string, body: unknown, options?: PublishOptions): Promise<string> {
    return this.inner.publish(tx, destination, body, options);
  }

  send(): Promise<void> {
    return this.inner.send();
  }

  outside<T>(work: () => T | PromiseLike<T>): Promise<T> {
    return this.inner.outside(work);
  }
}

// This variable's type is inferred, so the fake and the wrapper must also satisfy the return type of createInbox.
let inbox = createInbox('ferry', new Pool());

export function useFake(): void {
  inbox = fake;
}

export function logCalls(): void {
  inbox = new LoggingInbox(inbox);
}
