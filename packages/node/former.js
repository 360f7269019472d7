'use strict';

// Earlier releases took a few ids as keys that we now replace, trim or refuse. Such a message may be delivered again after an
// upgrade, so we look for its former key before it runs.

const { idsOf, isBlank, isNil, isStorable, storedId } = require('./key');

/** @import { Message } from './messages.js' */

/**
 * @typedef {object} FormerKey
 * @property {string} source
 * @property {string} id As the message has it. The SQL function stored_id has trimmed it by the database's locale.
 * @property {string[]} [deliveries] If different messages shared the key: the MessageIds of this one.
 */

/**
 * Empty for nearly all messages.
 * @type {(message: Message, attribute?: string) => FormerKey[]}
 */
function formerKeys({ record, item, key }, attribute) {
  const [found, ...given] = idsOf(record, attribute, item);
  const stamped = given.filter(({ source, problem }) => source === 'sqs' && !problem).map(({ id }) => storedId(id));
  const deliveries = [...new Set([String(record.messageId), ...stamped])].filter(isStorable);
  // Each locale trims the white space of ASCII.
  const isTheKey = ({ source, id }) => source === key?.source && (/^[\t-~]*$/.test(id) ? storedId(id) : id) === key?.id;
  return (isNil(found.id) ? [found, ...given] : [found])
    .filter((it) => it.id && isStorable(it.id) && deliveries.length && !isTheKey(it))
    .map(({ source, id }) => ({ source, id, deliveries: isNil(id) || isBlank(id) ? deliveries : undefined }));
}

module.exports = { formerKeys };
