'use strict';

// Recognises the test message of `inboxctl verify`. It commits a key, and no handler runs for it.

/** The attribute that repeats the probe's id, and the source of its key. */
const NAME = 'inbox-probe';

/**
 * A probe's whole body is fixed by its attribute, so a message with any content of its own is no probe.
 * @type {(subject: import('./key.js').Subject) => import('./key.js').Found | undefined}
 */
function idOfProbe({ raw, item, text }) {
  const id = raw.messageAttributes?.[NAME]?.stringValue;
  if (item || typeof id !== 'string' || text !== `lambda-inbox probe ${id}` || !/^\d{13}-[\da-f]{32}$/i.test(id)) return undefined;
  return { source: NAME, id, sentAt: id.slice(0, 13) };
}

module.exports = { idOfProbe };
