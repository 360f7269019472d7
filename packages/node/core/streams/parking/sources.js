'use strict';

// A function may have a handler for each of its sources. So a stored record runs only for its own.

const { printable } = require('../../ground/errors');
const { literal, schema } = require('../../ground/sql');
const { queryWithRetry } = require('../../postgres/look-up');

/**
 * The sources whose stored and due records run now: those of the batch, or the one that a person wants.
 * @param {import('../../batch/invocation.js').PostgresInvocation} invocation
 * @param {any} event
 * @param {import('../../record/messages.js').Message[]} messages
 * @returns {Promise<string[]>}
 */
async function sourcesToRun(invocation, event, messages) {
  const wanted = event.lambdaInbox === 'parked' ? String(event.source ?? '').trim() : '';
  if (messages.length) return [...new Set(messages.flatMap(({ item }) => (item ? `${item.source.split(':')[0]}:${item.queue}` : [])))];

  const sql = `SELECT CAST(to_json(ARRAY(SELECT ${schema()}.waiting_sources(${literal(invocation.consumer)}))) AS text)`;
  const waiting = JSON.parse(String(await queryWithRetry(invocation, sql)));
  const sources = printable(waiting.join(', '));
  if (wanted ? !/^(kinesis|dynamodb|kafka|rabbitmq|activemq)(:|$)/.test(wanted) : waiting.length > 1) {
    throw new TypeError(
      `consumer ${invocation.consumer}: nothing was processed, because the event does not specify one of the sources whose records ` +
        `wait: ${sources}; name one, as in {"lambdaInbox": "parked", "source": "SOURCE"}`,
    );
  }
  if (wanted && !waiting.includes(wanted))
    invocation.log('warn', 'the requested source has no waiting records, but other sources do', { sources });
  return wanted ? [wanted] : waiting;
}

module.exports = { sourcesToRun };
