'use strict';

// One invocation on DynamoDB: read the keys, run the handler of each new message, and send its writes with its key.

const { randomId } = require('../core/key/random');
const { clock } = require('../core/ground/clock');
const { agrees } = require('../core/key/fingerprint');
const { begin, noteMismatch } = require('../core/batch/invocation');
const { Lanes } = require('../core/batch/lanes');
const { nameOf } = require('../core/key/expiring');
const { RESERVE_MS, isOpen, read } = require('../core/record/messages');
const { applyBackoff } = require('../core/pause/retry');
const { count, report, warnAboutNilIds } = require('../core/batch/report');
const { partialBatchResponse, requirePartialResponses } = require('../core/batch/response');
const { reason } = require('../core/ground/errors');
const { postpone } = require('../core/batch/turns');
const { ifInboxCommits } = require('../core/outcome/verdict');
const { endsWithin } = require('../core/ground/deadline');
const { finalWrites } = require('./late');
const { readerOf, warnIfShared } = require('./shared-name');
const { pause, textIn } = require('./table');

/** @import { Message } from '../core/record/messages.js' */
/** @import { Attempt, Obstacle } from '../core/record/state.js' */
/** @import { Turn } from './table.js' */

/** DynamoDB's limits: a partition key, and the keys of one read. */
const [ID_BYTES_MAX, KEYS_MAX] = [2048, 100];

/** How often a handler runs if its conditions fail. */
const RUNS_MAX = 3;

/** @type {Record<string, string>} */
const SOURCES = { kinesis: 'Kinesis', dynamodb: 'a DynamoDB stream', kafka: 'Kafka', rabbitmq: 'RabbitMQ', activemq: 'ActiveMQ' };

/** @type {Record<string, string>} */
const READ_FIXES = {
  denied: "check the function's credentials, and grant it dynamodb:BatchGetItem on that table",
  failed: "LAMBDA_INBOX_DYNAMODB_TABLE must name a table in the client's region, with the partition key `id` (a string) and no sort key",
  unclear: "check the table's capacity, and that the function can reach DynamoDB",
};
const WRITE_FIX =
  "check the function's credentials, and its permissions for dynamodb:PutItem on the inbox table and for the handler's writes";

/** The handler has not returned in time. */
class Stopped extends Error {}

class Batch {
  /** The items of the keys that we know to be stored. @type {Map<string, object>} */
  stored = new Map();
  /** Why a write was not allowed. */
  denial = '';
  isNameShared = false;

  /**
   * @param {import('../core/settings.js').Settings} settings
   * @param {unknown} context
   * @param {InstanceType<typeof import('./table.js').Table>} table
   * @param {(message: Message) => Promise<unknown>} handle
   */
  constructor(settings, context, table, handle) {
    this.invocation = begin(settings, context, { engine: 'dynamodb', worker: () => this, judgeAttempt: ifInboxCommits });
    this.table = table;
    this.handle = handle;
  }

  /** @param {unknown} event */
  async run(event) {
    const { settings, spans } = this.invocation;
    const { messages, isStream } = read(event, settings.reading);
    if (isStream) {
      const source = SOURCES[String(messages[0]?.record.eventSource)] ?? 'another source';
      throw new TypeError(
        `the inbox on DynamoDB supports only events of SQS, and this one is from ${source}; use createInbox and Postgres`,
      );
    }
    requirePartialResponses(settings.consumer, event);
    return spans.batch(messages, () => this.process(event, messages));
  }

  /**
   * @param {any} event
   * @param {Message[]} messages
   */
  async process(event, messages) {
    const { settings, log, ends } = this.invocation;
    warnAboutNilIds(messages, log);
    await this.findDuplicates(messages);
    if (event.lambdaInbox === 'look-up') return require('../core/verify/response').lookUpResponse(this.invocation, event, messages);
    postpone(messages, log);
    await new Lanes(this.invocation, messages).run();
    const judged = report(this.invocation, messages);
    if (event.lambdaInbox === 'probe') return require('../core/verify/response').verifyResponse(this.invocation, messages);
    await applyBackoff(settings, log, judged, ends);
    if (this.denial) {
      const outage = this.outage(this.denial);
      // Only a response acknowledges the messages that are done.
      if (messages.every(isOpen)) throw outage;
      log('error', outage.message);
    }
    return partialBatchResponse(judged);
  }

  /** @param {Message[]} messages */
  async findDuplicates(messages) {
    for (const message of messages.filter((it) => it.key && Buffer.byteLength(this.idOf(it)) > ID_BYTES_MAX)) {
      message.state.noteDefect("the key exceeds DynamoDB's limit of 2,048 bytes; use a shorter scope or id");
    }
    const sound = messages.filter(({ state }) => state.canRun);
    const ids = [...new Set(sound.map((it) => this.idOf(it)))];
    const turn = { until: this.invocation.ends - RESERVE_MS };
    while (ids.length && clock.now() < turn.until) {
      const answer = await this.table.read(ids.splice(0, KEYS_MAX), turn, (item) => this.remember(item));
      if (answer.kind !== 'done')
        throw this.outage(`cannot read the table ${this.table.name}: ${answer.reason}; ${READ_FIXES[answer.kind]}`);
    }
    for (const message of sound) this.skipIfStored(message);
  }

  /** @type {(message: Message, limit: number) => Promise<Attempt>} */
  async attempt(message, limit) {
    if (this.skipIfStored(message)) return { stage: 'known' };
    /** @type {Turn} */
    const turn = { until: clock.now() + limit };
    /** @type {Attempt} */
    const attempt = await this.commit(message, turn).catch((error) => {
      return {
        stage: 'claimed',
        error: error || new Error("the handler's promise was rejected without a reason"),
        wasStopped: error instanceof Stopped,
      };
    });
    if (!turn.isInDoubt || !attempt.error) return attempt;
    const why = attempt.obstacle?.reason || reason(attempt.error, 0);
    return { ...attempt, ...failedWrite('unconfirmed', `${why}; a request may have committed, and the next delivery will check`) };
  }

  /** @type {(message: Message, turn: Turn) => Promise<Attempt>} */
  async commit(message, turn) {
    const key = {
      id: this.idOf(message),
      fingerprint: message.fingerprint ?? '',
      delivery: String(message.record.messageId),
      run: randomId(),
      ...readerOf(message),
    };
    let answer;
    for (let runs = 1; ; runs += 1) {
      answer = await this.table.write(key, await this.writesOf(message, turn), turn);
      if (answer.kind !== 'stale' || runs === RUNS_MAX || !(await pause(runs, turn))) break;
    }
    const item = answer.kind === 'done' ? key : answer.item;
    if (item) {
      this.remember(item);
      if (textIn(item, 'run') === key.run) return { stage: 'committed' };
      this.skipIfStored(message);
      return { stage: 'known' };
    }
    if (answer.kind === 'denied') {
      this.denial = `${answer.reason}; ${WRITE_FIX}`;
      return failedWrite('unserved', this.denial);
    }
    return failedWrite(answer.kind === 'busy' || answer.kind === 'known' ? 'contended' : 'aborted', answer.reason);
  }

  /**
   * Runs the handler. One that is stopped goes on, but nobody takes its writes.
   * @type {(message: Message, turn: Turn) => Promise<object[]>}
   */
  async writesOf(message, turn) {
    // Handlers that fill in one shared object must not start before the last one's writes are copied.
    if (this.invocation.settings.concurrency > 1) await new Promise((resolve) => setImmediate(resolve));
    const began = clock.now();
    /** @param {string} text */
    const reportLate = (text) => {
      this.invocation.log('error', text, { message_id: message.record.messageId });
      count(this.invocation.consumer, ['handler_warnings']);
    };
    const work = message.isIgnored ? [] : finalWrites(() => this.handle(message), reportLate);
    if (!(await endsWithin(turn.until - clock.now(), work)) || clock.now() > this.invocation.ends - RESERVE_MS) {
      throw new Stopped(`the handler was stopped after ${clock.now() - began} ms`);
    }
    // No timer stops a handler that blocks the thread. Its writes get one request.
    turn.until = Math.max(turn.until, clock.now());
    const writes = await work;
    if (this.invocation.context?.lambdaInbox?.failsBeforeCommit) throw new Error('the test forced a failure before its writes were sent');
    return writes;
  }

  /** Returns whether it is a duplicate or a mismatch. @param {Message} message */
  skipIfStored(message) {
    const stored = this.stored.get(this.idOf(message));
    if (stored === undefined) return false;
    this.isNameShared ||= warnIfShared(this.invocation, message, stored);
    if (agrees(message.fingerprint ?? '', textIn(stored, 'fingerprint'))) message.state.noteKeyFound();
    else noteMismatch(this.invocation, message);
    return true;
  }

  /** @param {object} item */
  remember(item) {
    this.stored.set(textIn(item, 'id'), item);
  }

  /** @param {Message} message */
  idOf({ key }) {
    return nameOf(this.invocation.consumer, /** @type {import('../core/key/key.js').Key} */ (key));
  }

  /** Counts an outage, and returns its error. @param {string} why */
  outage(why) {
    count(this.invocation.consumer, ['outages']);
    return new Error(`consumer ${this.invocation.consumer} cannot use DynamoDB: ${why}`);
  }
}

/** @type {(kind: Obstacle['kind'], why: string) => Attempt} */
const failedWrite = (kind, why) => ({ stage: 'committing', obstacle: { kind, reason: why }, error: new Error(why) });

module.exports = { Batch };
