'use strict';

// Earlier releases took a few ids as keys that we now replace, trim or refuse. Such a message may be delivered again after an
// upgrade, so we look for its former key before it runs.

const { fitsAColumn, givenIds, isBlank, isNil, isPlain, isStorable, storedId } = require('../key/key');

/** @import { SqsRecord } from '../../index.js' */
/** @import { Found } from '../key/key.js' */
/** @import { Message } from './messages.js' */
/** @import { Reading } from './reading.js' */

/**
 * @typedef {object} FormerKey
 * @property {string} source
 * @property {string} id As the message has it. The SQL function stored_id has trimmed it by the database's locale.
 * @property {string[]} [deliveries] If different messages shared the key: the MessageIds of this one.
 */

// What the last release took for an all-zero id, an outbox's id and a stamp.
const NIL = /^[\t-\r ]*(urn:uuid:|\{)?(0{8}(-0{4}){3}-0{12}|0{32})\}?[\t-\r ]*$/i;
const OUTBOX_ID = /^\s*[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[\da-f]{4}-[\da-f]{12}\s*$/i;
const STAMP = /^v1;[^;\0]+;\d{1,19}$/;

/**
 * Empty for nearly all messages.
 * @type {(message: Message, reading: Reading) => FormerKey[]}
 */
function formerKeys({ raw: record, item, key, found }, { attribute, find }) {
  // Only the packages have stored ids that are poison now, and they had only the default key and attributes.
  if (!found || (!key && find && found.source !== attribute)) return [];
  const given = givenIds({ raw: record, record, item });
  const stamped = given.filter(({ source, problem }) => source === 'sqs' && !problem).map(({ id }) => storedId(id));
  const wasReplaced = NIL.test(found.id);
  const known = [...new Set([String(record.messageId), ...stamped])];
  // No release has stored such an id for a source other than SQS, where a MessageId is ASCII.
  const deliveries = known.filter(wasReplaced ? (id) => !item && isPlain(id) : isStorable);
  // Each locale trims the white space of ASCII.
  /** @param {Found} former */
  const isTheKey = ({ source, id }) => source === key?.source && (/^[\t-~]*$/.test(id) ? storedId(id) : id) === key?.id;
  return (attribute && wasReplaced ? [found, ...replacements(record, given)] : [found])
    .filter((it) => it.id && fitsAColumn(it.source) && fitsAColumn(it.id) && !isTheKey(it))
    .map(({ source, id, isWeak }) => ({ source, id, deliveries: isWeak || isNil(id) || isBlank(id) ? deliveries : undefined }))
    .filter((it) => !it.deliveries || it.deliveries.length);
}

/**
 * What the last release took in place of an all-zero attribute: the earliest id, or the MessageId if it refused that. A redrive
 * changes the MessageId of SQS, and the stamp has the one from before.
 * @type {(record: SqsRecord, given: Found[]) => Found[]}
 */
function replacements({ messageAttributes }, given) {
  const [name, rule] = messageAttributes?.['inbox-id'] === undefined ? ['inbox-redrive', STAMP] : ['inbox-id', OUTBOX_ID];
  const wasTaken = rule.test(messageAttributes?.[name]?.stringValue ?? '') && !NIL.test(given[0].id);
  if (wasTaken) return [given[0]];
  const last = given[given.length - 1];
  return last.source === 'sqs' ? given.filter(({ source }) => source === 'sqs') : [last];
}

module.exports = { formerKeys };
