'use strict';

// What the inbox keeps in Redis, and how we ask for it. Keys, values and the script are the same in Rust and Python.

const { RESERVE_MS } = require('./messages');

/** @import { RedisClient } from './index.js' */
/** @import { Key } from './key.js' */

/** A copy of crates/lambda-inbox/src/redis/step.lua. It answers `ok`, or the value that is in the way. */
const STEP = `local found = redis.call('GET', KEYS[1])
if found and found ~= ARGV[1] then return found end
if ARGV[2] ~= ARGV[1] then redis.call('DEL', KEYS[1]) end
if ARGV[2] ~= '' then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end
return 'ok'
`;

/** The longest wait for one answer (clients wait for ever), how long we repeat a mark (a failover takes less), and the pause. */
const [ANSWER_MS, INSIST_MS, PAUSE_MS] = [5000, 30_000, 200];

const UNIT_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 };

/**
 * The name of a message's key in Redis.
 * @type {(consumer: string, key: Key) => string}
 */
function nameOf(consumer, { source, id }) {
  return `lambda-inbox|${consumer}|${source.replace(/[%|]/g, encodeURIComponent)}|${id}`;
}

/**
 * How long a mark is kept: the retention, at most 100 years, and the 12 hours of the longest visibility timeout.
 * @type {(retention?: string) => number}
 */
function keptMs(retention = process.env.LAMBDA_INBOX_RETENTION?.trim() || '14d') {
  if (typeof retention !== 'string' || !/^ *(\d+[dhms] *)+$/.test(retention)) {
    throw new TypeError('the retention (or LAMBDA_INBOX_RETENTION) must be a text such as 14d, 36h or 1d 12h; the units are d, h, m and s');
  }
  const sum = [...retention.matchAll(/(\d+)([dhms])/g)].reduce((sum, [, number, unit]) => sum + Number(number) * UNIT_MS[unit], 0);
  return Math.min(sum, 36_500 * UNIT_MS.d) + 12 * UNIT_MS.h;
}

/**
 * Runs the script in one pipeline for each of `steps`: the key's name, our claim and the new value. Asks twice, because an answer may
 * get lost, and goes on for a mark, because its message would run again. If an answer is still missing, `problem` says why.
 * @type {(client: RedisClient, steps: string[][], kept: number, ends: number) => Promise<{ answers: string[], problem?: string }>}
 */
async function ask(client, steps, kept, ends) {
  const [answers, until] = [Array(steps.length), Math.min(Date.now() + INSIST_MS, ends - RESERVE_MS / 2)];
  let problem = 'no answer came in time';
  /** @type {(step: string[], position: number) => Promise<void>} */
  const send = async ([name, token, value], position) => {
    try {
      const values = [token, value, String(value === token ? Math.max(Math.ceil(ends - Date.now()), 1) : kept)];
      // Only ioredis and iovalkey have defineCommand.
      const rest = 'defineCommand' in client ? [1, name, ...values] : [{ keys: [name], arguments: values }];
      answers[position] = String(await client.eval(STEP, ...rest));
    } catch (/** @type {any} */ error) {
      // A list or a hash is in the way.
      if (/WRONGTYPE/.test(error?.message)) answers[position] = '';
      // A server may quote a command, and a client its URL. Both can hold the password.
      else problem = String(error?.message || error?.code || error?.constructor?.name).split(/ ['"`]|:\/\//)[0];
    }
  };
  for (let tries = 1; ; tries++) {
    await within(Promise.all(steps.map(send)), Math.min(ANSWER_MS, Math.max((ends - Date.now()) / 3, 50)));
    const open = steps.filter((_, position) => answers[position] === undefined);
    if (!open.length) return { answers };
    if (Date.now() >= until || (tries > 1 && !open.some(([, , value]) => value.startsWith('done:')))) return { answers, problem };
    if (tries > 1) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

/** @type {(work: Promise<unknown>, ms: number) => Promise<void>} */
async function within(work, ms) {
  let timer;
  await Promise.race([work, new Promise((resolve) => (timer = setTimeout(resolve, ms)))]);
  clearTimeout(timer);
}

module.exports = { STEP, ask, keptMs, nameOf, within };
