import { NotDone } from 'lambda-inbox';
import { Agent, buildConnector, fetch, type RequestInit } from 'undici';

const providerUrl = process.env.PROVIDER_URL?.trim() ?? '';
if (!URL.canParse(providerUrl) || !/^https?:\/\/[^@/?#]+(\/[^?#]*)?$/i.test(providerUrl)) {
  throw new Error('PROVIDER_URL must start with https:// or http://, without credentials, a query string or a fragment');
}
const base = new URL(providerUrl);
// The statuses with which your provider refuses a request without acting.
const REFUSED = [400, 401, 403, 404, 422, 429];
const connector = buildConnector({ timeout: 2000, allowH2: false });
// Nothing is sent until the TLS handshake has finished. `syscall` tells the inbox that even a reset was a failure to connect.
const connect: buildConnector.connector = (options, done) =>
  connector(options, (error: NodeJS.ErrnoException | null, socket) => {
    if (socket) return done(null, socket);
    const cause = Object.assign(new Error(error?.message || error?.code), { syscall: 'connect' });
    return done(new NotDone('cannot connect', { cause }), null);
  });
// Opens a new connection for each request.
const dispatcher = new Agent({ connect, pipelining: 0 });

/** Returns the JSON body if the status is 2xx or in `accepted`. */
export async function post(path: string, request: object, accepted: number[] = []): Promise<unknown> {
  const response = await send(path, { method: 'POST', body: JSON.stringify(request) }).catch((error) => {
    throw error.cause instanceof NotDone ? error.cause : error;
  });
  if (response.ok || accepted.includes(response.status)) return JSON.parse((await response.text()) || 'null');
  const reason = `status ${response.status}`;
  throw REFUSED.includes(response.status) ? new NotDone(reason) : new Error(reason);
}

/** Never throws `NotDone`, because a failed search proves nothing. */
export async function search(path: string, reference: string): Promise<unknown> {
  const response = await send(`${path}?${new URLSearchParams({ reference })}`);
  if (!response.ok) throw new Error(`status ${response.status}`);
  return response.json();
}

function send(path: string, request: RequestInit = {}) {
  const url = base.href.replace(/\/$/, '') + path;
  const headers = { 'content-type': 'application/json' };
  return fetch(url, { ...request, headers, dispatcher, redirect: 'manual', signal: AbortSignal.timeout(7000) });
}
