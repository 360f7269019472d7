'use strict';

// Decodes a message's body, and checks it with the user's schema. No error quotes a value of the body, because errors are logged.

const { Permanent, textOf } = require('./item');
const { withoutBom } = require('../ground/json');

/** @import { SqsRecord } from '../../index.js' */
/** @import { Message } from '../record/messages.js' */

/**
 * `schema` is a Standard Schema (https://standardschema.dev), or a function that returns the body or throws. Without `json`, the body is
 * the text, and undefined if it is binary.
 * @type {(message: Message, options: { schema?: any, json?: boolean }) => Promise<any>}
 */
async function decode({ record }, { schema, json = true }) {
  try {
    const text = textOf(record);
    if (text === undefined && record.bytes && !json && schema == null) return undefined;
    if (text === undefined) throw new Permanent('the message has no text body');
    const body = json ? parse(text) : text;
    return schema == null ? body : await validated(body, schema);
  } catch (error) {
    throw error instanceof Permanent ? new Permanent(withAdvice(error.message, record)) : error;
  }
}

/** @type {(schema: any) => void} */
function checkSchema(schema) {
  if (schema != null && typeof schema['~standard']?.validate !== 'function' && typeof schema !== 'function') {
    throw new TypeError('schema must be a Standard Schema, such as a zod (3.24 or later) or valibot schema, or a function that returns the body');
  }
}

/** @type {(text: string) => any} */
function parse(text) {
  try {
    return JSON.parse(withoutBom(text));
  } catch {
    throw new Permanent('the body is not JSON');
  }
}

/** @type {(body: unknown, schema: any) => Promise<unknown>} */
async function validated(body, schema) {
  let result;
  try {
    result = schema['~standard'] ? await schema['~standard'].validate(body) : { value: await schema(body) };
  } catch (/** @type {any} */ error) {
    if (error instanceof Permanent) throw error;
    // A Standard Schema returns what does not fit. If it throws, a service that it asks may be down, so the message is retried.
    const Kind = schema['~standard'] ? Error : Permanent;
    throw new Kind(`the schema threw ${error?.name} (its message is hidden, because it may quote the body); throw Permanent to log a reason`);
  }
  if (result.issues) throw new Permanent(`the body does not fit the schema: ${require('./schema-error').misfit(result.issues, schema)}`);
  return result.value;
}

/**
 * Adds the likely cause to the reason why a body is not what the key or the handler needs.
 * @type {(reason: string, record: SqsRecord) => string}
 */
function withAdvice(reason, record) {
  const { envelopeAround, isOffloaded } = require('./envelope');
  const text = textOf(record);
  if (record.bytes && text === undefined) {
    return `${reason}; the body is not UTF-8 text, so read record.bytes, with json: false and a key that is not in the body`;
  }
  if (record.bytes === null) return `${reason}; the record is a tombstone, whose body is null`;
  if (isOffloaded(text, record)) return `${reason}; the body is only a pointer to S3, which this package does not fetch`;
  const envelope = envelopeAround(text);
  return envelope ? `${reason}; the body is in an envelope, so add '${envelope}' to the option unwrap` : reason;
}

/**
 * The message attributes that are text, by their names.
 * @type {(record: SqsRecord) => Record<string, string>}
 */
function attributesOf({ messageAttributes }) {
  const texts = Object.entries(messageAttributes ?? {}).filter(([, attribute]) => attribute?.stringValue != null);
  return Object.fromEntries(texts.map(([name, { stringValue }]) => [name, String(stringValue)]));
}

module.exports = { attributesOf, checkSchema, decode, parse, withAdvice };
