'use strict';

// `lambda-inbox/dynamodb`: checks the options, and makes the function. index.d.ts describes it.

const { checkSchema, decode } = require('../core/source/body');
const { messageOf } = require('../core/record/inbox-message');
const { keptMs } = require('../core/key/expiring');
const { READING_OPTIONS } = require('../core/record/messages');
const { RETRY_OPTIONS, RETRY_VARIABLES, sharedSettings, variable, warnOfVariables, whole } = require('../core/settings');
const { Batch } = require('./batch');
const { Table } = require('./table');

const OPTIONS = [
  ...READING_OPTIONS.filter((name) => name !== 'partitionOrder'),
  ...['table', 'retention', 'schema', 'json', 'mismatch', 'concurrency', ...RETRY_OPTIONS, 'sqs', 'logger', 'tracer'],
];

const NO_ONCE = 'once needs an inbox on Postgres, so the call was not made: use createInbox, or pass message.idempotencyKey to the service';

/** @type {typeof import('./index.js').createDynamoDBInbox} */
function createDynamoDBInbox(consumer, client, options = {}) {
  const settings = {
    ...sharedSettings({ name: 'createDynamoDBInbox', known: OPTIONS, decodesBodies: true }, consumer, options),
    concurrency: whole(options.concurrency ?? variable('CONCURRENCY') ?? 1, 'concurrency (or LAMBDA_INBOX_CONCURRENCY)', 1),
    failureLog: false,
    allowsLateLocks: false,
    claimWaitMs: 0,
  };
  checkSchema(options.schema);
  if (variable('RETENTION_PER_CONSUMER')) {
    throw new TypeError('LAMBDA_INBOX_RETENTION_PER_CONSUMER does not work on DynamoDB: set LAMBDA_INBOX_RETENTION for each function');
  }
  const table = new Table(client, options.table ?? variable('DYNAMODB_TABLE'), keptMs(options.retention));
  warnOfVariables(['DYNAMODB_TABLE', 'RETENTION', 'CONCURRENCY', 'MISMATCH_POLICY', ...(options.sqs ? RETRY_VARIABLES : [])], settings.log);

  return {
    handler(handle) {
      if (typeof handle !== 'function') throw new TypeError('inbox.handler takes a function that returns its writes: async (message) => [...]');
      return async (event, context) => {
        /** @param {import('../core/record/messages.js').Message} message */
        const run = async (message) => handle(messageOf(consumer, message, await decode(message, options), context, '(message)'));
        return new Batch(settings, context, table, run).run(event);
      };
    },

    // @ts-expect-error The types omit this method, which only explains the limit to those who use plain JavaScript.
    once: () => Promise.reject(new TypeError(NO_ONCE)),
  };
}

module.exports = { createDynamoDBInbox };
