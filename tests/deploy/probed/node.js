'use strict';

// Functions for test_verify.py. Each notes in the table `seen` what has reached the user's code.

const { createInbox, exactlyOnce } = require('lambda-inbox');
const { pruneHandler } = require('lambda-inbox/functions');
const { Pool } = require('pg');

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const note = (what) => pool.query('INSERT INTO seen VALUES ($1)', [what]);
const inbox = createInbox('payments', pool, { json: false });
const middyPart = async (name) => (await import(`${process.env.MODULES}/@middy/${name}/index.js`)).default;

exports.consumer = inbox.handler(() => note('a message'));
exports.bulk = inbox.bulkHandler(() => note('messages'));
exports.own_transaction = exactlyOnce(
  'payments',
  (sql) => pool.query(sql),
  () => note('a message'),
);
exports.prune = pruneHandler();

exports.drops_the_response = async (event, context) => {
  await exports.consumer(event, context);
};

exports.swallows_errors = (event, context) => exports.consumer(event, context).catch(() => ({ batchItemFailures: [] }));

exports.short_prune = pruneHandler({ retention: '1d', sourceRetention: '1d' });

exports.passes_on_one_record = (event, context) => exports.consumer({ ...event, Records: event.Records.slice(0, 1) }, context);

exports.returns_one_failure = async (event, context) => {
  const response = await exports.consumer(event, context);
  return { batchItemFailures: response.batchItemFailures.slice(0, 1) };
};

exports.passes_on_25_records = (event, context) => exports.consumer({ ...event, Records: event.Records.slice(0, 25) }, context);

exports.gives_up_on_redeliveries = async (event, context) => {
  const response = await exports.consumer(event, context);
  const isOld = event.Records.some((record) => Number(record.attributes.ApproximateReceiveCount) >= 20);
  return isOld ? { ...response, batchItemFailures: [] } : response;
};

exports.parses_what_it_gives_up = async (event, context) => {
  const response = await exports.gives_up_on_redeliveries(event, context);
  for (const record of event.Records) if (Number(record.attributes.ApproximateReceiveCount) >= 20) JSON.parse(record.body);
  return response;
};

exports.fails_all = async (event, context) => {
  const response = await exports.consumer(event, context);
  return { ...response, batchItemFailures: event.Records.map(({ messageId }) => ({ itemIdentifier: messageId })) };
};

exports.throws_if_all_fail = async (event, context) => {
  const response = await exports.consumer(event, context);
  if (event.Records.length && response.batchItemFailures.length === event.Records.length) throw new Error('all records failed');
  return response;
};

exports.returns_early = async (event, context) => (event.Records.length ? exports.consumer(event, context) : undefined);

exports.reads_the_first_record = async (event, context) => {
  console.log(event.Records[0].awsRegion);
  return exports.consumer(event, context);
};

exports.parses_first = async (event, context) => {
  for (const record of event.Records) JSON.parse(record.body);
  return exports.consumer(event, context);
};

exports.middy = async (event, context) => {
  const [middy, partialBatchFailure] = await Promise.all(['core', 'sqs-partial-batch-failure'].map(middyPart));
  return middy(exports.consumer).use(partialBatchFailure({ logger: false }))(event, context);
};
