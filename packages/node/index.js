'use strict';

const { checkConsumer, isPlain } = require('./key');
const { OUTSIDE_OF_LAMBDA_MS, RESERVE_MS, isSuspect, messageOf, read, share, split, warnOfNil } = require('./messages');
const { count } = require('./report');
const { Parking, isHopeless, isOpen, mayStillCommit } = require('./parking');
const { onceOnRedis } = require('./redis');
const { printable, reason, withFix } = require('./setup');
const { checkName } = require('./shared-name');
const { Permanent, itemsOf, recordOf } = require('./source');
const { first, literal, rollBack, schema } = require('./sql');

/** @import { Claim, Run, SqsRecord } from './index.js' */
/** @import { Key } from './key.js' */
/** @import { Message } from './parking.js' */
/** @import { Item } from './source.js' */

/**
 * @typedef {object} Invocation
 * @property {string} consumer
 * @property {Run} query
 * @property {(record: any, claim: Claim) => unknown} handler
 * @property {string} [attribute]
 * @property {number} concurrency
 * @property {number} time How long it may take.
 * @property {number} ends
 * @property {(id: string, outcome: string) => void} [printOutcome]
 */

/** An equal part is at least the function's time divided by this. Otherwise no message of a large batch could finish. */
const TURNS_MAX = 100;

/** A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it. */
const TURNS_FAIR = 10;

/** The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late. */
const TURNS_FAIR_IF_DUE = 3;

/** Thrown by `claim`, so that your transaction is rolled back. */
class Duplicate extends Error {}

/**
 * See index.d.ts. Done is what has committed, as the inbox's table tells, whatever the handler says.
 * @type {typeof import('./index.js').exactlyOnce}
 */
function exactlyOnce(consumer, query, handler, { attribute, concurrency = 1, ...unknown } = {}) {
  checkConsumer(consumer);
  if (typeof query !== 'function' || typeof handler !== 'function') {
    throw new TypeError('exactlyOnce takes a name, a function that runs SQL, and a handler');
  }
  for (const name in unknown) throw new TypeError(`exactlyOnce has no option "${name}"; it has attribute and concurrency`);

  return async (event, context) => {
    const time = context?.getRemainingTimeInMillis?.() ?? OUTSIDE_OF_LAMBDA_MS;
    // The command `invoke` has it.
    const printOutcome = /** @type {any} */ (context)?.printOutcome;
    const invocation = { consumer, query, handler, attribute, concurrency, time, ends: Date.now() + time, printOutcome };
    const items = itemsOf(event);
    if (items) {
      await runWhole(invocation, items);
      // This means success to every mapping, with or without ReportBatchItemFailures.
      return { batchItemFailures: [] };
    }
    const messages = read(event, attribute);
    await runBatch(invocation, messages);
    const failed = messages.filter(isOpen).map(({ record }) => record.messageId);
    return { batchItemFailures: [...new Set(failed)].map((itemIdentifier) => ({ itemIdentifier })) };
  };
}

/**
 * For a source that takes no single record back: throws unless each has committed or is parked.
 * @type {(invocation: Invocation, items: Item[]) => Promise<void>}
 */
async function runWhole(invocation, items) {
  const { consumer, query, attribute, ends } = invocation;
  const parking = new Parking(consumer, query);
  /** @type {(item: Item, position: number) => Message} */
  const readItem = (item, position) => messageOf(recordOf(item, position), attribute, item);
  const messages = items.map(readItem);
  let areDue = await parking.lookUp(messages, (sql, fix) => insist(consumer, query, sql, fix));
  await runBatch(invocation, messages, parking);
  if (process.env.AWS_LAMBDA_FUNCTION_NAME && messages.some(mayStillCommit)) {
    // Otherwise it could keep its claim for ever, or commit after its group has gone on. We do not end its session instead,
    // because postgres.js 3 may connect again and run the rest of the handler outside of any transaction.
    console.error(`lambda-inbox: ${consumer} ends, and the whole batch comes again, because a stopped handler could still commit`);
    process.exit(1);
  }
  const open = messages.filter(isOpen);
  if (open.length) {
    const id = printable(open[0].record.messageId);
    const text =
      `consumer ${consumer}: ${open.length} record(s) are not done, so the whole batch comes again; the others will be skipped as ` +
      `duplicates, and one that goes on failing will be parked; the first is ${id}, and the log says why`;
    throw Object.assign(new Error(text), { name: 'LambdaInbox.Incomplete' });
  }
  // They come last and change no response, so that they cannot hold up the source.
  while (areDue && Date.now() < ends - RESERVE_MS) {
    const due = await parking.takeDue(ends, readItem);
    if (due.length) await runBatch(invocation, due, parking, true);
    areDue = due.length > 0 && !due.some(isOpen);
  }
}

/**
 * Runs each message that is not done, and reports the outcomes. `wereDue` if they are from the table of parked records.
 * @type {(invocation: Invocation, messages: Message[], parking?: InstanceType<typeof Parking>, wereDue?: boolean) => Promise<void>}
 */
async function runBatch({ consumer, query, handler, concurrency, time, ends, printOutcome }, messages, parking, wereDue = false) {
  warnOfNil(consumer, messages);
  const arn = messages[0]?.record.eventSourceARN;
  const isOrdered = Boolean(parking) || String(arn).endsWith('.fifo');
  // What has committed before needs no handler. If connections have died while the function was frozen, this notices it.
  await settle(consumer, messages, query);
  await checkName(consumer, arn, async (sql) => first(await query(sql)), schema(), literal);
  const lanes = split(messages.filter(isOpen), isOrdered);
  let waiting = lanes.flat().length;
  let wasAnyStopped = false;
  let leastPart = time / TURNS_MAX;

  const work = async () => {
    for (let lane; (lane = lanes.shift()); ) {
      for (const [position, message] of lane.entries()) {
        const began = Date.now();
        const left = ends - RESERVE_MS - began;
        if (left <= 0) {
          console.error(`lambda-inbox: ${consumer} starts no more messages, and they come back, because its time is nearly up`);
          return;
        }
        waiting -= 1;
        let limit = share(left, waiting, time);
        // Messages that never end come back together, and a few halves use up any invocation. So suspects get equal parts.
        if (wasAnyStopped && isSuspect(message)) {
          limit = Math.min(limit, Math.max(left / (Math.ceil(waiting / concurrency) + 1), leastPart));
        }
        if (message.key) await attempt(consumer, message, message.key, handler, limit);
        message.hadLittleTime = limit < (wereDue ? (time - RESERVE_MS) / TURNS_FAIR_IF_DUE : time / TURNS_FAIR);
        if (message.wasStopped) wasAnyStopped = true;
        if (!message.error) leastPart = Math.max(leastPart, 2 * (Date.now() - began));
        // Some handlers do it only if all goes well, and the next one gets their connection.
        if (message.key && message.error) await rollBack(query);
        if (isOrdered) await settle(consumer, [message], query);
        if (parking && !message.done && isHopeless(message)) message.outcome = 'poison';
        if (!message.done && message.row) await parking?.note([message]);
        // What is behind it in its group must wait for it.
        if (isOrdered && isOpen(message)) {
          waiting -= lane.length - position - 1;
          break;
        }
      }
    }
  };
  const workers = await Promise.allSettled(Array.from({ length: concurrency }, work));
  for (const worker of workers) if (worker.status === 'rejected') throw worker.reason;
  if (!isOrdered) await settle(consumer, messages, query);
  // A handler that was stopped may have committed since.
  if (parking) await settle(consumer, messages.filter(({ wasStopped }) => wasStopped), query);
  await parking?.close(messages, wereDue);

  for (const message of messages) {
    explain(consumer, message, !printOutcome);
    printOutcome?.(message.record.messageId, message.isParked ? 'parked' : message.outcome);
  }
  const parked = messages.filter(({ isParked, isNoted }) => isParked && isNoted).map(() => 'parked');
  count(consumer, [...messages.flatMap(({ outcome, key }) => (key?.nil ? [outcome, 'weak_ids'] : outcome)), ...parked]);
}

/**
 * @type {<R extends SqsRecord>(
 *   consumer: string, message: Message<R>, key: Key, handler: (record: R, claim: Claim) => unknown, limit: number
 * ) => Promise<void>}
 */
async function attempt(consumer, message, key, handler, limit) {
  const { record } = message;
  // The server ends the transaction a little later than we stop waiting. Until then it keeps its locks.
  const ends = Date.now() + limit + RESERVE_MS;
  /** @param {Run} run */
  const ask = async (run) => {
    if (typeof run !== 'function') {
      throw new TypeError('claim takes a function that runs SQL in your transaction, such as (sql) => client.query(sql)');
    }
    // Its record may be parked by now, and its group may have gone on.
    if (message.item && message.wasStopped) throw new Error('this handler was stopped, so it cannot claim its record any more');
    message.claimed = 'asked';
    const values = [consumer, key.id, key.source].map(literal).join(', ');
    const sentAt = /^\d{1,14}$/.test(key.sentAt ?? '') ? `to_timestamp(${key.sentAt} / 1000.0)` : 'NULL';
    const delivery = `${literal(record.messageId)}, '${Math.round(ends - Date.now())} ms'`;
    let isNew;
    try {
      isNew = first(await run(`SELECT CAST(${schema()}.claim(${values}, ${sentAt}, ${delivery}) AS text)`));
    } catch (error) {
      message.claimError = error;
      throw error;
    }
    message.claimed = 'yes';
    message.isDuplicate = isNew === 'false';
    if (message.isDuplicate) throw new Duplicate('this message was processed before, so its transaction is rolled back');
    if (isNew !== 'true') throw new TypeError("what you give to claim must return the query's result");
  };
  /** @param {Run} run */
  const claim = (run) => {
    const asked = ask(run).catch((error) => Promise.reject(withFix(error)));
    // If nobody awaits it, a failure must not end the process. The transaction cannot commit then.
    asked.catch(() => {});
    return asked;
  };
  claim.nothing = () => {
    message.outcome = 'ignored';
  };
  Object.assign(message, { outcome: 'processed', claimed: 'no', isRunning: true });
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => {
      message.wasStopped = true;
      reject(new Error(`it was stopped after ${Math.round(limit)} ms`));
    }, limit);
  });
  const handle = async () => {
    try {
      await handler(record, claim);
    } finally {
      message.isRunning = false;
    }
  };
  try {
    await Promise.race([handle(), late]);
  } catch (error) {
    message.error = error ?? new Error('it was rejected without a reason');
  }
  clearTimeout(timer);
}

/**
 * Asks, outside of any transaction, which messages have committed.
 * @type {(consumer: string, messages: Message[], query: Run) => Promise<void>}
 */
async function settle(consumer, messages, query) {
  for (const message of messages) {
    message.done ||= message.outcome === 'ignored' && message.claimed === 'no' && !message.error;
  }
  // If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
  const asked = messages.filter((it) => it.key && !it.done && (it.claimed === 'yes' || (isOpen(it) && isPlain(it.key.id))));
  if (!asked.length) return;
  const rows = asked.map(({ key }, position) => `(${position}, ${hasCommitted(consumer, /** @type {Key} */ (key))})`);
  const sql =
    "SELECT string_agg(CAST(CAST(done AS int) AS text), '' ORDER BY position) " +
    `FROM (VALUES ${rows.join(', ')}) AS message (position, done)`;
  const digits = String(await insist(consumer, query, sql));
  if (digits.length !== asked.length) throw new TypeError("the function `query` must return the query's result");
  asked.forEach((message, position) => {
    message.done = digits[position] === '1';
    if (message.done) message.isParked = false;
  });
}

/**
 * The first value of a query. Asks twice, because the connection may have died.
 * @type {(consumer: string, query: Run, sql: string, fix?: string) => Promise<unknown>}
 */
async function insist(consumer, query, sql, fix) {
  try {
    return first(await query(sql));
  } catch {
    await rollBack(query);
    try {
      return first(await query(sql));
    } catch (error) {
      giveUp(consumer, withFix(error, fix));
    }
  }
}

/**
 * SQL for whether a message has committed. An earlier release may have stored it under its all-zero id.
 * @type {(consumer: string, key: Key) => string}
 */
function hasCommitted(consumer, { source, id, nil }) {
  const sql = `${schema()}.has_committed(${[consumer, id, source].map(literal).join(', ')})`;
  if (!nil?.deliveries.length) return sql;
  // The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
  return (
    `${sql} OR EXISTS (SELECT FROM ${schema()}.inbox WHERE consumer = (SELECT ${literal(consumer)}) AND source = ${literal(nil.source)} ` +
    `AND message_id = ${schema()}.stored_id(${literal(nil.id)}) AND transport_message_id IN (${nil.deliveries.map(literal).join(', ')}))`
  );
}

/**
 * On Lambda the process ends, and the next one has new connections. The messages come back, and what has committed is skipped.
 * @type {(consumer: string, error: unknown) => never}
 */
function giveUp(consumer, error) {
  count(consumer, ['outages']);
  if (!process.env.AWS_LAMBDA_FUNCTION_NAME) throw error;
  console.error(`lambda-inbox: ${consumer} cannot ask the database what has committed, and ends: ${reason(error)}`);
  process.exit(1);
}

/**
 * Names the outcome of a message, and logs what a person should know.
 * @type {(consumer: string, message: Message, logsDuplicates: boolean) => void}
 */
function explain(consumer, message, logsDuplicates) {
  const { record, done, claimed, error, outcome } = message;
  const id = printable(record.messageId);
  /** @param {string} text */
  const log = (text) => console.error(`lambda-inbox: ${consumer}, message ${id} ${text}`);
  if (done && (outcome !== 'ignored' || claimed !== 'no')) {
    const isDuplicate = outcome === 'not_started' || message.isDuplicate;
    message.outcome = isDuplicate ? 'duplicates' : 'processed';
    if (!isDuplicate) {
      if (error) log(`has committed, and failed afterwards: ${reason(error)}`);
    } else if (outcome === 'not_started' || error instanceof Duplicate) {
      if (logsDuplicates) console.info(`lambda-inbox: ${consumer}, message ${id} was processed before, and is skipped`);
    } else {
      log('was processed before, and is skipped, but the handler went on after claim: await it, and do not catch its error');
    }
  } else if (outcome === 'poison') {
    log(`can never be processed: ${error.message}`);
  } else if (error) {
    message.outcome = 'failed';
    const before = claimed !== 'yes' && ' before it was claimed; if the handler had committed anything by then, IT HAPPENS AGAIN';
    log(`failed${message.isParked ? '' : ' and comes back'}${before || ''}: ${reason(error)}`);
  } else if (outcome === 'processed' || (outcome === 'ignored' && !done)) {
    message.outcome = 'boundary_violations';
    log(
      claimed !== 'yes'
        ? 'comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: await it first in the ' +
            'transaction, or call claim.nothing() if there is nothing to do'
        : 'comes back, because its claim has not committed although the handler returned: is a COMMIT or an await missing, ' +
            'or was an SQL error ignored? If the work ran on another connection than the claim, IT HAPPENS AGAIN',
    );
  }
  if (!message.isParked) return;
  if (message.isNoted) console.error(`lambda-inbox: ${consumer}, ${id}: record parked: see \`inboxctl parked\``);
  else log('is skipped, because an earlier delivery has parked it');
}

module.exports = { exactlyOnce, onceOnRedis, Permanent };
