'use strict';

// What an error of DynamoDB or of its client means. Their texts can quote values, so a reason has only codes and fixed phrases.
// tests/dynamodb/answers.json has the cases.

const { printable } = require('../core/ground/errors');
const { Late } = require('../core/ground/deadline');

/**
 * `known`: the key is stored. `stale`: a condition of the handler's has failed. `busy`: nothing was written, and a repeat may pass.
 * `unclear`: the request may have been applied. `denied`: a right or the credentials are missing. `failed`: no repeat helps.
 * @typedef {object} Answer
 * @property {'done' | 'known' | 'stale' | 'busy' | 'unclear' | 'denied' | 'failed'} kind
 * @property {string} reason
 * @property {Record<string, any>} [item] The stored key.
 */

const BUSY = /^(TransactionConflict|Throttling|ProvisionedThroughputExceeded|RequestLimitExceeded)/;
const DENIED = /AccessDenied|Credentials|UnrecognizedClient|ExpiredToken|Signature|MissingAuthenticationToken/;

const PHRASES = [
  ...['reserved keyword', 'Syntax error', 'is not defined', 'unused in expressions', 'multiple operations on one item'],
  ...['does not match the schema', 'Missing the key', 'does not exist in the item', 'incorrect data type', 'Type mismatch'],
  'exceeded the maximum allowed size',
];

/** @type {(error: any, writes: object[]) => Answer} */
function answerOf(error, writes) {
  if (error instanceof Late) return { kind: 'unclear', reason: 'no answer before the timeout' };
  const [code, status] = [String(error?.code ?? error?.name), error?.$metadata?.httpStatusCode];
  const reason = withPhrase(code, error?.message);
  if (DENIED.test(code)) return { kind: 'denied', reason };
  // The SDK adds $metadata once it has tried to send.
  if (!error?.$metadata) return { kind: 'failed', reason: `the client rejected the request with ${reason}` };
  if (!(status >= 400 && status < 500) || code === 'TransactionInProgressException') return { kind: 'unclear', reason };
  if (code === 'TransactionCanceledException') return cancelled(error.CancellationReasons ?? [], writes);
  return { kind: BUSY.test(code) ? 'unclear' : 'failed', reason };
}

/**
 * There is one reason for each write, and the key's is the first. Only that one can mean a duplicate.
 * @type {(reasons: any[], writes: object[]) => Answer}
 */
function cancelled(reasons, writes) {
  if (reasons[0]?.Code === 'ConditionalCheckFailed') {
    return {
      kind: 'known',
      item: reasons[0].Item,
      reason: 'the key already exists, but DynamoDB did not return its item; the next delivery will compare the bodies',
    };
  }
  /** @type {Answer[]} */
  const answers = reasons.flatMap(({ Code = 'None', Message }, place) => {
    if (Code === 'None') return [];
    const subject = place ? `write ${place} (table ${printable(Object.values(writes[place - 1]).find(Boolean).TableName)})` : 'the key';
    const kind = Code === 'ConditionalCheckFailed' ? 'stale' : BUSY.test(Code) ? 'busy' : 'failed';
    return { kind, reason: `${subject}: ${withPhrase(Code, Message)}` };
  });
  const [worst] = ['failed', 'stale', 'busy'].flatMap((kind) => answers.filter((it) => it.kind === kind));
  return worst ?? { kind: 'failed', reason: 'TransactionCanceledException without a reason' };
}

/** @type {(code: string, text: unknown) => string} */
function withPhrase(code, text) {
  const phrase = PHRASES.find((it) => String(text).includes(it));
  return phrase ? `${code} (${phrase})` : code;
}

module.exports = { answerOf };
