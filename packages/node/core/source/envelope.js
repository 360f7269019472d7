'use strict';

// Removes the envelopes of SNS and EventBridge, by the rules of Rust's envelope/. The user declares them. We never guess, because a
// producer's own body may look like an envelope. No error quotes the body.

const { fieldsOf, isJson, stringOf, withoutBom } = require('../ground/json');

/** @import { SqsRecord } from '../../index.js' */
/** @import { Envelope, EventBridgeEnvelope, SnsEnvelope } from '../../types/reading.js' */

/**
 * @typedef {object} Content
 * @property {string} [text] The innermost body. A record may have none, or one that is no text.
 * @property {SnsEnvelope} [sns]
 * @property {EventBridgeEnvelope} [eventBridge]
 */

const ENVELOPES = { sns: { service: 'SNS', open: openSns }, eventBridge: { service: 'EventBridge', open: openEventBridge } };

/** What the extended clients of SQS put before a pointer to S3, and the attributes with which they mark one that has no tag. */
const TAGS = ['com.amazon.sqs.javamessaging.MessageS3Pointer', 'software.amazon.payloadoffloading.PayloadS3Pointer'];
const MARKS = ['ExtendedPayloadSize', 'SQSLargePayloadSize'];

/**
 * Removes the envelopes from `content`, outermost first. Throws if one is not there.
 * @type {(content: Content, envelopes: Envelope[]) => void}
 */
function unwrap(content, envelopes) {
  for (const envelope of envelopes) {
    const { service, open } = ENVELOPES[envelope];
    try {
      Object.assign(content, open(validJson(content.text)));
    } catch (/** @type {any} */ error) {
      // eslint-disable-next-line preserve-caught-error -- The log shows only the first cause.
      throw new Error(`the body is not an envelope from ${service}: ${error.message}`);
    }
  }
}

/**
 * The envelope that a body is in, for advice after a failure.
 * @type {(text?: string) => Envelope | undefined}
 */
function envelopeAround(text) {
  return /** @type {Envelope[]} */ (Object.keys(ENVELOPES)).find((name) => orNothing(() => ENVELOPES[name].open(validJson(text))));
}

/**
 * See "HTTP/HTTPS notification JSON format" in the SNS Developer Guide.
 * @type {(json: string) => Content}
 */
function openSns(json) {
  const fields = read(json, ['Type', 'MessageId', 'TopicArn', 'Message', 'Subject', 'Timestamp'], ['MessageAttributes']);
  if (fields.Type === undefined) throw new Error('the Type field is missing; check whether the subscription uses raw message delivery');
  if (fields.Type !== 'Notification') throw new Error('its Type is not Notification; check that the subscription is confirmed');
  const listed = fieldsOf(fields.MessageAttributes === 'null' ? '{}' : (fields.MessageAttributes ?? '{}')) ?? lacks('MessageAttributes');
  const attributes = listed.map(([name, attribute]) => {
    const { Type, Value } = read(attribute, ['Type', 'Value']);
    return [name, { dataType: Type ?? lacks("an attribute's Type"), value: Value ?? lacks("an attribute's Value") }];
  });
  const [messageId, topicArn] = ['MessageId', 'TopicArn'].map((name) => fields[name] || lacks(name));
  const sns = { messageId, topicArn, subject: fields.Subject, timestamp: fields.Timestamp, attributes: Object.fromEntries(attributes) };
  return { sns, text: fields.Message ?? lacks('Message') };
}

/**
 * See "Event structure: data, metadata, and system metadata" in the EventBridge User Guide.
 * @type {(json: string) => Content}
 */
function openEventBridge(json) {
  try {
    return openClassic(json);
  } catch (error) {
    // The transformer WITH_METADATA delivers these.
    const { Data, SystemMetadata } = orNothing(() => read(json, [], ['Data', 'SystemMetadata'])) ?? {};
    if (!Data || !SystemMetadata) throw error;
    const metadata = new Map(fieldsOf(SystemMetadata));
    const [id, source, time] = ['aws:EventId', 'aws:Source', 'aws:IngestionTime'].map((name) => stringOf(metadata.get(name)));
    // PutEvents puts the classic envelope inside. Its id stays the key, so that changing the transformer books nothing twice.
    const classic = source === undefined ? orNothing(() => openClassic(Data)) : openClassic(Data, id);
    return classic ?? { eventBridge: { id: id || lacks('aws:EventId'), source: 'eventbridge', detailType: '', time }, text: Data };
  }
}

/** @type {(json: string, outerId?: string) => Content} */
function openClassic(json, outerId) {
  const fields = read(json, ['id', 'source', 'detail-type', 'time', 'account', 'replay-name'], ['detail']);
  fields.id ??= outerId;
  const [id, source, detailType] = ['id', 'source', 'detail-type'].map((name) => fields[name] || lacks(name));
  const eventBridge = { id, source, detailType, time: fields.time, account: fields.account, replayName: fields['replay-name'] };
  return { eventBridge, text: fields.detail && fields.detail !== 'null' ? fields.detail : lacks('detail') };
}

/**
 * Whether a body is the message that S3 sends when notifications are set up, bare or inside an SNS notification.
 * @type {(text?: string) => boolean}
 */
function isS3TestEvent(text = '') {
  /** @param {string} json */
  const fieldsIn = (json) => (isJson(json) && orNothing(() => read(json, ['Service', 'Event', 'Type', 'Message']))) || {};
  const outer = fieldsIn(text);
  const { Service, Event } = outer.Type === 'Notification' && outer.Message !== undefined ? fieldsIn(outer.Message) : outer;
  return Service === 'Amazon S3' && Event === 's3:TestEvent';
}

/**
 * Whether the real body is in S3, and this is only a pointer to it.
 * @type {(text: string | undefined, record: SqsRecord) => boolean}
 */
function isOffloaded(text, { messageAttributes }) {
  const body = text?.includes('s3BucketName') ? orNothing(() => JSON.parse(text)) : undefined;
  const pointer = Array.isArray(body) ? TAGS.includes(body[0]) && body[1] : MARKS.some((mark) => messageAttributes?.[mark]) && body;
  return typeof pointer?.s3BucketName === 'string' && typeof pointer.s3Key === 'string';
}

/** @type {(text?: string) => string} */
function validJson(text = '') {
  if (!isJson(withoutBom(text))) throw new Error('it is not a JSON object');
  return withoutBom(text);
}

/**
 * The fields `texts` as texts, and the fields `others` as JSON. Throws if one stands twice, or if a text has another type.
 * @type {(json: string, texts: string[], others?: string[]) => Record<string, string | undefined>}
 */
function read(json, texts, others = []) {
  const fields = fieldsOf(json)?.filter(([name]) => texts.includes(name) || others.includes(name));
  if (!fields) throw new Error('it is not a JSON object');
  /** @type {Record<string, string | undefined>} */
  const found = {};
  for (const [name, value] of fields) {
    if (name in found) throw new Error(`${name} occurs more than once`);
    if (others.includes(name)) found[name] = value;
    else found[name] = value === 'null' ? undefined : (stringOf(value) ?? lacks(name));
  }
  return found;
}

/** @type {(name: string) => never} */
function lacks(name) {
  throw new Error(`${name} is missing or has the wrong type`);
}

/** @type {<T>(work: () => T) => T | undefined} */
function orNothing(work) {
  try {
    return work();
  } catch {
    return undefined;
  }
}

module.exports = { envelopeAround, isOffloaded, isS3TestEvent, unwrap };
