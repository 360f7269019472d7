'use strict';

// What the inbox keeps in Redis, and how we ask for it. Keys, values and the script are the same in Rust and Python.

const { RESERVE_MS } = require('../record/messages');
const { clock } = require('../ground/clock');
const { endsWithin } = require('../ground/deadline');

/** @typedef {{ client: import('../../index.js').RedisClient, kept: number, checksEviction: boolean }} Settings */

/** A copy of crates/lambda-inbox/src/redis/step.lua. It answers `ok`, or the value that is in the way. */
const STEP = `local found = redis.call('GET', KEYS[1])
if found and found ~= ARGV[1] then return found end
if ARGV[2] ~= ARGV[1] then redis.call('DEL', KEYS[1]) end
if ARGV[2] ~= '' then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end
return 'ok'
`;

/** Precedes the claims of a process's first batch, so it needs no round trip. A server that does not answer INFO is accepted. */
const REFUSE_EVICTION = `local memory = redis.pcall('INFO', 'memory')
local policy = type(memory) == 'string' and memory:find('maxmemory:[1-9]') and memory:match('maxmemory_policy:(%S+)')
if policy and policy ~= 'noeviction' then
  return redis.error_reply('ERR the server evicts keys when its memory is full, so messages could run twice: set maxmemory-policy ' ..
    'to noeviction, or accept that risk with the option allowEviction')
end
`;

/** The longest wait for one answer (clients wait for ever), how long we repeat a mark (a failover takes less), and the pause. */
const [ANSWER_MS, INSIST_MS, PAUSE_MS] = [5000, 30_000, 200];

/**
 * Runs the script for a key's name, our claim and the new value. Asks twice, because an answer may get lost, and goes on for a mark,
 * because its message would run again. If the answer is still missing, `problem` says why.
 * @type {(settings: Settings, step: string[], ends: number) => Promise<{ answer?: string, problem?: string }>}
 */
async function ask({ client, kept, checksEviction }, [name, token, value], ends) {
  const script = checksEviction && value === token ? REFUSE_EVICTION + STEP : STEP;
  const until = Math.min(clock.now() + INSIST_MS, ends - RESERVE_MS / 2);
  let [answer, problem] = [/** @type {string | undefined} */ (undefined), 'no answer before the timeout'];
  const send = async () => {
    try {
      const values = [token, value, String(value === token ? Math.max(Math.ceil(ends - clock.now()), 1) : kept)];
      // Only ioredis and iovalkey have defineCommand.
      const rest = 'defineCommand' in client ? [1, name, ...values] : [{ keys: [name], arguments: values }];
      answer = String(await client.eval(script, ...rest));
    } catch (/** @type {any} */ error) {
      // A list or a hash is in the way.
      if (/WRONGTYPE/.test(error?.message)) answer = '';
      // A server may quote a command, and a client its URL. Both can hold the password.
      else problem = String(error?.message || error?.code || error?.constructor?.name).split(/ ['"`]|:\/\//)[0];
    }
  };
  for (let tries = 1; ; tries++) {
    await endsWithin(Math.min(ANSWER_MS, Math.max((ends - clock.now()) / 3, 50)), send());
    if (answer !== undefined) return { answer };
    if (clock.now() >= until || (tries > 1 && !value.startsWith('done:'))) return { problem };
    if (tries > 1) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

module.exports = { STEP, ask };
