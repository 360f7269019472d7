'use strict';

// Records the calls that `once` makes in one invocation. A record must survive the rollback of its message, so each query commits by
// itself on a spare connection of the pool. The rules are in the SQL functions begin_call and end_call.

const { queryAndCommit } = require('../clients/own');
const { unwatched } = require('../clients/run');
const { clock } = require('../ground/clock');
const { Late, endsWithin } = require('../ground/deadline');
const { hasState, reason } = require('../ground/errors');
const { bytes, first, fromHex, literal, schema } = require('../ground/sql');
const { RESERVE_MS } = require('../record/messages');

/**
 * `id` is undefined if the call belongs to the message with this `key`. `scope` owns the call, and is undefined if any message may use it.
 * `maySkip` says whether a retry may skip it.
 * @typedef {{ name: string, id?: string, scope?: string, key: { source: string, id: string }, requestHash: string, attempt: string,
 *   label: string, checkAfterSeconds: number, check?: () => unknown, hasWritten?: boolean, transactionId: string, maySkip: boolean }} Call
 */

/**
 * The kind is null if an earlier release has stored the result. Then only the handler knows whether it is JSON.
 * @typedef {{ kind: 'text' | 'json' | 'missing' | null, result: string }} CallResult
 */

/**
 * @typedef {({ state: 'call' | 'behind' } | ({ state: 'done', attempt: string } & CallResult) | { state: 'retry', reason: string }
 *   | { state: 'other_scope' | 'refused', reason: string }
 *   | { state: 'unknown', attempt: string, reason: string, reason_not_to_repeat: string | null })
 *   & { has_caught_up?: boolean }} CallState
 */

/** How long to wait for one response, because an idle connection may have died silently. It exceeds the SQL functions' lock timeout. */
const RESPONSE_MS = 3000;

/** The result of a call that is done, but whose value cannot be stored. @type {CallResult} */
const MISSING = { kind: 'missing', result: '' };

/**
 * The SQLSTATEs of an invalid argument, of a missing function or privilege, and of a query in an open transaction. If that transaction is
 * the message's, a second try would roll it back.
 */
const REFUSALS = /^(22...|42...|25001)$/;

const NEEDS_SPARE = 'once needs a free connection, in the pool and in any pooler, while each running message holds another';

/** @param {Call} call */
const unknownOutcome = ({ check }) =>
  `the outcome of a call is unknown, so ${check ? 'a later delivery runs its check' : 'it needs a check or `inboxctl calls`'}`;

/** A query has certainly changed nothing, because it was not sent or the database has refused it. */
class NotRecorded extends Error {}

class Calls {
  /** The work from before each begin_call until after its end_call, with its handler's run. @type {Map<Promise<unknown>, unknown>} */
  running = new Map();
  /** The calls that may still send a request to their service. @type {Set<Call>} */
  sending = new Set();
  /** The outcomes that this process knows, but the table may not. Null means that the service has not acted. @type {Map<Call, CallResult | null>} */
  #unrecorded = new Map();

  /**
   * @param {import('../clients/driver.js').Client} client
   * @param {import('../batch/invocation.js').Invocation} invocation
   */
  constructor(client, invocation) {
    this.client = client;
    this.invocation = invocation;
  }

  /**
   * Looks up a call, and records its attempt if the call may be made. `replaces` is an earlier attempt on which the service has not acted.
   * @type {(call: Call, options: { hasTime: boolean, replaces?: string }) => Promise<CallState>}
   */
  async begin(call, { hasTime, replaces }) {
    // If the response never arrives, the attempt may be recorded although no call was made.
    if (hasTime) this.#unrecorded.set(call, null);
    const values = [
      hasTime ? literal(call.attempt) : 'NULL',
      literal(String(call.checkAfterSeconds)),
      replaces ? literal(replaces) : 'NULL',
      ownerSql(call),
      literal(call.transactionId),
      String(call.maySkip),
    ];
    try {
      const state = await this.#query('begin_call', call, values);
      this.#unrecorded.delete(call);
      return state;
    } catch (error) {
      if (error instanceof NotRecorded) this.#unrecorded.delete(call);
      const why = `${call.label} was not made: ${explain(error)}`;
      // Only an invalid argument would fail again in a later delivery. A NUL in a literal is a syntax error.
      if (!hasState(error, /^(22...|42601)$/)) return { state: 'retry', reason: why };
      // It has no cause, because the SQLSTATE would be mistaken for an error of the message's transaction.
      // eslint-disable-next-line preserve-caught-error
      throw new Error(why);
    }
  }

  /**
   * Stores a result. If `result` is null, it deletes the attempt, or only records `hasWritten`. Returns the result that the table has now.
   * If the query fails, it returns `result`, because the message may still be able to commit, and `finish` tries again.
   * @type {(call: Call, result: CallResult | null) => Promise<CallResult | null>}
   */
  end(call, result) {
    this.#unrecorded.set(call, result);
    return this.#record(call, result).catch(() => result);
  }

  /** @param {unknown} run */
  isRunningIn(run) {
    return [...this.running.values()].includes(run);
  }

  /** Call it before the invocation responds. It waits for the running calls, and records the outcomes that the handlers could not. */
  async finish() {
    const { ends, log } = this.invocation;
    await endsWithin(ends - RESERVE_MS / 2 - clock.now(), Promise.allSettled(this.running.keys()));
    /** @type {Map<Call, string>} */
    const reasons = new Map();
    const leftMs = () => ends - RESERVE_MS / 4 - clock.now();
    /** @type {(call: Call, result: CallResult | null) => Promise<unknown>} */
    const retry = (call, result) =>
      this.#record(call, result).catch((error) => {
        reasons.set(call, explain(error));
        // An abandoned begin_call holds the call's lock while its COMMIT waits for a stalled synchronous standby.
        if (hasState(error, /^55P03$/) && leftMs() > 0) return retry(call, result);
      });
    await endsWithin(leftMs(), Promise.all([...this.#unrecorded].map(([call, result]) => retry(call, result))));
    for (const [call, result] of this.#unrecorded) {
      const fields = {
        name: call.name,
        id: call.id ?? call.key.id,
        has_acted: result !== null,
        reason: reasons.get(call) ?? 'no time was left',
      };
      log('warn', 'the outcome of a call was not stored, so `inboxctl calls` may list it as unknown', fields);
    }
    // Lambda would freeze such a call, and could thaw it after another delivery's check has found nothing.
    if (!this.sending.size || !process.env.AWS_LAMBDA_FUNCTION_NAME) return;
    for (const call of this.sending) log('warn', unknownOutcome(call), { name: call.name, id: call.id ?? call.key.id });
    const labels = [...this.sending].map(({ label }) => label).join(', ');
    log(
      'error',
      `the process is exiting, and the whole batch will be redelivered. Set a timeout on remote calls. Still running: ${labels}`,
    );
    process.exit(1);
  }

  /** @type {(call: Call, result: CallResult | null) => Promise<CallResult | null>} */
  async #record(call, result) {
    const values = [literal(call.attempt), resultSql(result), ownerSql(call), String(Boolean(call.hasWritten))];
    const stored = await this.#query('end_call', call, values);
    this.#unrecorded.delete(call);
    return result && stored;
  }

  /**
   * The functions are idempotent, so a query that may have committed is repeated once.
   * @type {(sqlFunction: string, call: Call, values: string[]) => Promise<any>}
   */
  async #query(sqlFunction, call, values) {
    const { consumer, ends } = this.invocation;
    const sql = `SELECT ${schema()}.${sqlFunction}(${[...[consumer, call.name, call.id].map(nullable), ...values].join(', ')})`;
    let wasSent = false;
    /** @param {number} ms */
    const send = (ms) => unwatched(async () => queryAndCommit(this.client, sql, ms, () => (wasSent = true)));
    const firstMs = Math.min(RESPONSE_MS, Math.max((ends - RESERVE_MS / 2 - clock.now()) / 2, RESERVE_MS / 4));
    const rows = await send(firstMs).catch((cause) => {
      if (!wasSent || hasState(cause, REFUSALS)) throw new NotRecorded('nothing was recorded', { cause });
      return send(RESPONSE_MS);
    });
    return JSON.parse(String(first(rows)));
  }
}

/** Returns the arguments `result` and `kind` of end_call. @type {(outcome: CallResult | null) => string} */
const resultSql = (outcome) => (outcome ? `${bytes(outcome.result)}, '${outcome.kind}'` : 'NULL, NULL');

/** Returns the arguments from `scope` to `message_id`, which both functions have. @param {Call} call */
const ownerSql = ({ scope, requestHash, key }) => [nullable(scope), fromHex(requestHash), literal(key.source), literal(key.id)].join(', ');

/** @param {string} [text] */
const nullable = (text) => (text === undefined ? 'NULL' : literal(text));

/** @type {(error: unknown) => string} */
function explain(error) {
  if (error instanceof NotRecorded) return explain(error.cause);
  if (error instanceof Late) return `the database did not respond in time; ${NEEDS_SPARE}`;
  // Some clients quote the query, which contains the result.
  return reason(error, 0).replace(/decode\('\w+'/g, 'decode(...');
}

module.exports = { Calls, MISSING, NEEDS_SPARE, unknownOutcome };
