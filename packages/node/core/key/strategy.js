'use strict';

// Reads the option `key`. Each strategy finds the same id as the one of its name in Rust's key/.

const { Permanent } = require('../source/item');
const { namesOf, stringOf, valuesAt } = require('../ground/json');
const { PART_RULE, byAttribute, byDefault, byMessageId, fits, refuseRounded } = require('./key');

/** @import { Find, Subject } from './key.js' */
/** @import { Envelope } from '../../types/reading.js' */

/**
 * @typedef {object} Strategy
 * @property {Find} [find] The default key has none.
 * @property {string} [attribute]
 * @property {Envelope} [envelope] The envelope whose id is the key.
 */

/** Separates an event's id from the name of its replay. */
const REPLAY = ';replay=';

const FORMS =
  "key must be a JSON pointer such as '/order/id', { pointer, scope }, { attribute, scope }, { scope, from: (message) => id }, or " +
  "{ id: 'sns' | 'eventBridge' | 'deduplication' | 'message' }";

/** @type {(key: any) => Strategy} */
function strategyOf(key) {
  if (typeof key === 'string') return byPointer({ pointer: key });
  if (key.pointer !== undefined) return byPointer(only(key, 'pointer', 'scope', 'scopeAt'));
  if (key.attribute !== undefined) return byScopedAttribute(only(key, 'attribute', 'scope'));
  if (key.from !== undefined) return byFunction(only(key, 'from', 'scope'));
  if (key.id === 'sns' && only(key, 'id')) return { envelope: 'sns', find: bySns };
  if (key.id === 'eventBridge') return byEventBridge(flag(key, 'replaysRunAgain'));
  if (key.id === 'deduplication') return byDeduplicationId(flag(key, 'assertedUnique'));
  if (key.id === 'message') return byGivenId(key);
  throw new TypeError(FORMS);
}

/** @type {(key: any) => Strategy} */
function byGivenId(key) {
  const find = flag(key, 'ignoringAttributes', 'withContent') ? byMessageId : undefined;
  if (!flag(key, 'withContent', 'ignoringAttributes')) return { find };
  const { byContent } = require('./content');
  return { find: (subject) => byContent(subject) ?? (find ?? byDefault)(subject) };
}

/** @type {(key: { attribute: string, scope?: string }) => Strategy} */
function byScopedAttribute({ attribute, scope = attribute }) {
  if (typeof attribute !== 'string' || !attribute.trim()) throw new TypeError('key.attribute must be the name of a message attribute');
  checkScope(scope);
  return { attribute, find: (subject) => ({ ...byAttribute(subject, attribute), source: scope }) };
}

/** @type {(key: { pointer: string, scope?: string, scopeAt?: string }) => Strategy} */
function byPointer({ pointer, scope, scopeAt }) {
  if (scope !== undefined && scopeAt !== undefined) throw new TypeError('set either scope or scopeAt');
  const idIn = readerOf(pointer);
  const scopeIn = scopeAt === undefined ? undefined : readerOf(scopeAt);
  if (!scopeIn) checkScope(scope ?? pointer);
  return {
    find(subject) {
      const text = textIn(subject);
      const source = scopeIn?.(text) ?? scope ?? pointer;
      if (!fits(source)) throw new Error(`its body field "${scopeAt}" ${PART_RULE}`);
      return { source, id: idIn(text), field: pointer, scopeFromMessage: scopeIn && source };
    },
  };
}

/**
 * A text is taken after its escapes are decoded, and a number digit by digit.
 * @type {(pointer: string) => (text: string) => string}
 */
function readerOf(pointer) {
  const names = namesOf(pointer);
  if (!names)
    throw new TypeError(`"${pointer}" is not a JSON pointer; a valid one looks like /order/id, with ~0 for ~ and ~1 for / in a name`);
  const field = `its body field "${pointer}"`;
  return (text) => {
    const values = valuesAt(text, names);
    if (!values) throw new Error('the body is not JSON');
    if (!values.length) throw new Error(`${field} is missing; check the key option, and that the producer sets this field`);
    if (values.length > 1) throw new Error(`${field} occurs more than once in its object`);
    const value = /^[-\d]/.test(values[0]) ? values[0] : stringOf(values[0]);
    if (value === undefined) throw new Error(`${field} is neither a valid string nor a number`);
    return value;
  };
}

/** @type {(key: { from: Function, scope: string }) => Strategy} */
function byFunction({ from, scope }) {
  if (typeof from !== 'function' || Reflect.get(from, Symbol.toStringTag))
    throw new TypeError('key.from must be a regular function, not an async one');
  checkScope(scope);
  const { attributesOf, parse } = require('../source/body');
  /** @param {Subject} subject */
  const call = (subject) => {
    const { record, item, text, sns, eventBridge } = subject;
    const attributes = attributesOf(record);
    for (const name of item?.rounded ?? []) Object.defineProperty(attributes, name, { get: () => refuseRounded(name) });
    /** @type {{ value: unknown }} */
    let body;
    const get = () => (body ??= { value: parse(textIn(subject)) }).value;
    try {
      return from(Object.defineProperty({ text, attributes, record, sns, eventBridge }, 'body', { get }));
    } catch (/** @type {any} */ error) {
      // The text of any other error may quote the body.
      throw error instanceof Permanent ? error : new Error(`the key function threw ${error?.name}; throw Permanent to log a reason`);
    }
  };
  return { find: (subject) => ({ source: scope, id: asId(call(subject)), field: 'the key function' }) };
}

/** @type {(result: any) => string} */
function asId(result) {
  if (typeof result === 'string' || typeof result === 'bigint' || Number.isSafeInteger(result)) return String(result);
  if (typeof result === 'number') {
    throw new Error('the key function returned a number that is not a safe integer, and may be rounded; a JSON pointer keeps all digits');
  }
  // A rejection that nobody handles would end the process.
  if (result instanceof Promise) result.catch(() => {});
  const what = result == null ? 'nothing' : `a value of type ${typeof result}`;
  throw new Error(`the key function returned ${what}; return a string or an integer`);
}

/** @type {Find} */
const bySns = ({ sns }) => ({ source: sns?.topicArn ?? '', id: sns?.messageId ?? '', field: 'SNS' });

/** @type {(replaysRunAgain: boolean) => Strategy} */
function byEventBridge(replaysRunAgain) {
  /** @type {Find} */
  const find = ({ eventBridge: { id = '', source = '', replayName } = {} }) => {
    // Such an id could pass for a replay.
    if (replaysRunAgain && id.includes(REPLAY)) throw new Error("its envelope's id is not a valid EventBridge id");
    return { source, id: replaysRunAgain && replayName !== undefined ? id + REPLAY + replayName : id, field: 'EventBridge' };
  };
  return { envelope: 'eventBridge', find };
}

/** @type {(assertedUnique: boolean) => Strategy} */
function byDeduplicationId(assertedUnique) {
  const { hashLike, isHashOf, isHashOfMessage } = require('./body-hash');
  const fix = 'have the producer set a new id for each event, or set assertedUnique';
  let hasWarned = false;
  /** @type {Find} */
  const find = ({ raw, text }) => {
    const [id, group] = ['MessageDeduplicationId', 'MessageGroupId'].map((name) => String(Object(raw.attributes)[name] ?? ''));
    if (!id || !group) throw new Error('the message has no MessageDeduplicationId or no MessageGroupId; only FIFO queues have both');
    const found = { source: `${(raw.eventSourceARN ?? 'unknown').split(':').pop()}/${group}`, id, field: 'MessageDeduplicationId' };
    const hash = assertedUnique ? undefined : hashLike(id);
    // SQS writes 64 hexadecimal digits. Other spellings are a producer's, and must not become dead letters.
    if (hash?.isHex && id.length === 64 && isHashOf(hash, raw.body ?? '')) {
      const problem = 'its MessageDeduplicationId is the SHA-256 of the body, so identical bodies would count as duplicates';
      throw new Error(`${problem}; ${fix} if bodies never repeat`);
    }
    if (hash && isHashOfMessage(hash, raw, text)) {
      const advice =
        'MessageDeduplicationId is a hash of the body, which does not tell identical events apart; such messages are keyed by the id ' +
        `that AWS assigned, so a producer's retry after five minutes is processed again: ${fix} if bodies never repeat`;
      return { ...found, isWeak: true, advice };
    }
    // 32 digits are usually a UUID without hyphens, and many random ids look like base64.
    if (!hash?.isHex || hash.algorithm === 'md5' || hasWarned) return found;
    hasWarned = true;
    const advice =
      'MessageDeduplicationId looks like a hash; if it is derived from the content, the second of two identical events is skipped';
    return { ...found, advice: `${advice}: ${fix} if it already does` };
  };
  return { find };
}

/** @type {(subject: Subject) => string} */
function textIn({ text, raw }) {
  const isInS3 = text?.includes('s3BucketName') && require('../source/envelope').isOffloaded(text, raw);
  if (text === undefined || isInS3) throw new Permanent('the key cannot be read from the body');
  return text;
}

/** @type {(scope: unknown) => void} */
function checkScope(scope) {
  if (typeof scope !== 'string' || !fits(scope)) throw new TypeError(`the key's scope, a name such as 'orders', ${PART_RULE}`);
}

/** @type {(key: any, ...names: string[]) => any} */
function only(key, ...names) {
  const unknown = Object.keys(key).find((name) => !names.includes(name));
  if (unknown) throw new TypeError(`this key has no option "${unknown}"; the valid options are ${names.join(', ')}`);
  return key;
}

/** @type {(key: any, name: string, ...others: string[]) => boolean} */
function flag(key, name, ...others) {
  const value = only(key, 'id', name, ...others)[name] ?? false;
  if (typeof value !== 'boolean') throw new TypeError(`key.${name} must be true or false`);
  return value;
}

module.exports = { strategyOf };
