'use strict';

// Spans with the names of Rust's batch/span.rs: one for the batch, and one below it for each message or set. None has an error's text,
// because that may quote a body.

const { reason } = require('../ground/errors');
const { TRACEPARENT, inSpan } = require('../ground/trace-context');

/** @import { Message } from '../record/messages.js' */

/** OpenTelemetry's SpanKind.CONSUMER. */
const CONSUMER = 4;

/** Messages that have not run alone get their spans at the end. Those of a large batch would use up the reserve. */
const LATE_SPANS_MAX = 100;

/** The spans of one invocation. */
class Spans {
  /** A message's span waits here for its outcome. @type {Map<Message, { span: any, ended?: number }>} */
  #open = new Map();
  #hasWarned = false;

  /** @param {Pick<import('../settings.js').Settings, 'consumer' | 'tracer' | 'log'>} settings */
  constructor(settings) {
    this.settings = settings;
  }

  /** @type {<T>(messages: Message[], work: () => Promise<T>) => Promise<T>} */
  batch(messages, work) {
    const span = this.#start(messages[0], { 'messaging.batch.message_count': messages.length }, []);
    return inSpan(span, work).finally(() => {
      for (const message of this.#open.keys()) this.#end(message);
      this.#safely(() => span?.end());
    });
  }

  /** Runs a message, or the stand-in of a set. @type {<T>(message: Message, work: () => Promise<T>) => Promise<T>} */
  around(message, work) {
    const own = this.#of(message);
    return inSpan(own.span, work).finally(() => (own.ended = performance.now()));
  }

  /** @param {import('../outcome/outcomes.js').Judged[]} judged */
  noteOutcomes(judged) {
    let late = 0;
    const failuresFirst = [...judged].sort((a, b) => Number(a.message.state.isDone) - Number(b.message.state.isDone));
    for (const { message, verdict } of failuresFirst) {
      if (!this.#open.has(message) && (late += 1) > LATE_SPANS_MAX) continue;
      this.#end(message, { 'lambda_inbox.outcome': verdict.outcome, ...(!message.state.isDone && { 'error.type': verdict.outcome }) });
    }
  }

  /** @param {Message} message */
  #of(message) {
    const { members, record, key } = message;
    const attributes = members
      ? { 'messaging.batch.message_count': members.length }
      : { 'messaging.message.id': record.messageId, ...(key && { 'lambda_inbox.key': key.id, 'lambda_inbox.scope': key.source }) };
    const own = this.#open.get(message) ?? { span: this.#start(members?.[0] ?? message, attributes, members ?? [message]) };
    this.#open.set(message, own);
    return own;
  }

  /** @type {(message: Message | undefined, own: object, linked: Message[]) => any} */
  #start(message, own, linked) {
    const queue = message?.item?.queue ?? String(message?.record.eventSourceARN ?? 'unknown').replace(/.*:/, '');
    const attributes = {
      'faas.trigger': 'pubsub',
      'messaging.system': message?.item ? message.record.eventSource : 'aws_sqs',
      'messaging.operation.name': 'process',
      'messaging.operation.type': 'process',
      'messaging.destination.name': queue,
      'messaging.consumer.group.name': this.settings.consumer,
      ...own,
    };
    const { tracer } = this.settings;
    return this.#safely(() => tracer?.startSpan(`process ${queue}`, { kind: CONSUMER, attributes, links: linked.flatMap(linksOf) }));
  }

  /** @param {Message} message */
  #end(message, attributes = {}) {
    const { span, ended } = this.#of(message);
    this.#open.delete(message);
    this.#safely(() => span?.setAttributes(attributes));
    this.#safely(() => span?.end(ended));
  }

  /** @param {() => unknown} call */
  #safely(call) {
    try {
      return call();
    } catch (error) {
      if (!this.#hasWarned)
        this.settings.log('warn', 'the inbox is dropping spans because its tracer has failed', { reason: reason(error, 0) });
      this.#hasWarned = true;
      return undefined;
    }
  }
}

/** The producer is a link and not a parent, because one batch has many. @param {Message} message */
function linksOf({ record }) {
  const found =
    TRACEPARENT.exec(record.messageAttributes?.traceparent?.stringValue ?? '') ??
    TRACEPARENT.exec(fromXRay(/** @type {any} */ (record.attributes)?.AWSTraceHeader ?? ''));
  return found ? [{ context: { traceId: found[1], spanId: found[2], traceFlags: parseInt(found[3], 16) & 1, isRemote: true } }] : [];
}

/** See "Tracing header" in the X-Ray Developer Guide. @param {string} header */
function fromXRay(header) {
  const { Root = '', Parent, Sampled } = Object.fromEntries(header.split(';').map((field) => field.trim().split('=')));
  return `00-${Root.replace(/^1-(.{8})-/, '$1')}-${Parent}-0${Number(Sampled === '1')}`.toLowerCase();
}

module.exports = { Spans };
