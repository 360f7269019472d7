'use strict';

// What the cases of tests/conformance cannot say: wrong options, key functions, schemas and middleware. test_reading.py runs this file.

const assert = require('node:assert/strict');
const { createHash } = require('node:crypto');
const { test } = require('node:test');
const { pathToFileURL } = require('node:url');
const { Pool } = require('pg');
const { z } = require('zod');
const { z: z3 } = require('zod/v3');
const { createInbox } = require('../../node');
const { checkSchema, decode } = require('../../node/core/source/body');
const { judge } = require('../../node/core/outcome/verdict');
const { formerKeys } = require('../../node/core/record/released-keys');
const { Permanent } = require('../../node/core/source/item');
const { read, readingOf } = require('../../node/core/record/messages');

const hash = (name, text) => createHash(name).update(text).digest('hex');
const base64 = (data) => Buffer.from(data).toString('base64');
const sqs = (body, rest) => ({ Records: [{ messageId: 'm', eventSource: 'aws:sqs', body, ...rest }] });
const sns = (Message, MessageAttributes) => JSON.stringify({ Type: 'Notification', MessageId: 'n', TopicArn: 't', Message, MessageAttributes });
const kafka = (data) => ({ eventSource: 'aws:kafka', records: { t: [{ topic: 't', partition: 0, offset: 1, timestamp: 1, key: 'AP4=', value: data && base64(data) }] } });
const first = (event, options, form) => read(event, readingOf(options, form)).messages[0];

test('a wrong option is refused at the start', () => {
  const cases = [
    [{ key: 'order.id' }, /looks like \/order\/id/],
    [{ key: () => 'id' }, /\{ scope, from/],
    [{ key: { from: () => 'id' } }, /scope/],
    [{ key: { scope: 's', from: async () => 'id' } }, /not an async one/],
    [{ key: { pointer: '/id', scope: 's', scopeAt: '/type' } }, /either scope or scopeAt/],
    [{ key: { id: 'sns', scope: 's' } }, /no option "scope"/],
    [{ key: '/id', attribute: 'ref' }, /either key or attribute/],
    [{ unwrap: 'sns' }, /\['sns'\]/],
    [{ mayDiffer: ['/items/0/at'] }, /names no field/],
  ];
  for (const [options, text] of cases) assert.throws(() => readingOf(options), text);
  assert.throws(() => checkSchema({ type: 'object' }), /Standard Schema/);
});

test('a key function gets the decoded body and the attributes of SNS', () => {
  const key = { scope: 'orders', from: ({ body, attributes }) => `${attributes.shop}/${body.id}` };
  const event = sqs(sns('{"id":7}', { shop: { Type: 'String', Value: 'north' } }));
  const message = first(event, { key, unwrap: ['sns'] });
  assert.deepEqual([message.key.source, message.key.id, message.record.body], ['orders', 'north/7', '{"id":7}']);
  assert.equal(message.raw, event.Records[0]);
  assert.equal(first(sqs('7;x'), { key: { scope: 's', from: ({ text }) => text.split(';')[0] } }).key.id, '7');
});

test('a key function without a usable result makes poison, and its error is not quoted', () => {
  const key = { scope: 's', from: ({ body }) => (body.big ? BigInt(body.big) : body.id) };
  const cases = [
    ['{"id":9007199254740993}', /not a safe integer/],
    ['{}', /returned nothing/],
    ['{"id":" "}', /white space/],
    ['{"id":["s3cret"]}', /type object/],
    ['{"big":"s3cret"}', /threw SyntaxError/],
    ['s3cret', /not JSON/],
    [sns('{"id":"s3cret"}'), /add 'sns' to the option unwrap/],
  ];
  for (const [body, text] of cases) {
    const message = first(sqs(body), { key });
    const { error } = message.state;
    assert.equal(judge(message).outcome, 'poison');
    assert.match(error.message, text);
    assert.doesNotMatch(error.stack, /s3cret/);
  }
  assert.equal(first(sqs('{"big":"9007199254740993"}'), { key }).key.id, '9007199254740993');
});

test("exactlyOnce's handler still gets S3's test message", () => {
  const event = sqs('{"Service":"Amazon S3","Event":"s3:TestEvent"}');
  const options = [{}, { attribute: 'ref' }, { key: '/id' }, { unwrap: ['sns'] }, { handlesS3TestEvents: false }];
  assert.deepEqual(options.map((it) => first(event, it).isIgnored), [false, false, true, true, true]);
});

test('a hash of the body was a key before, but only for the delivery that stored it', () => {
  const reading = readingOf({ key: { id: 'deduplication' } });
  for (const id of [hash('md5', 'tea'), Buffer.from(hash('sha256', 'tea'), 'hex').toString('base64')]) {
    const event = sqs('tea', { eventSourceARN: 'arn:q.fifo', attributes: { MessageGroupId: 'g', MessageDeduplicationId: id } });
    const [message] = read(event, reading).messages;
    assert.match(message.key.advice, /is a hash of the body/);
    assert.deepEqual(formerKeys(message, reading), [{ source: 'q.fifo/g', id, deliveries: ['m'] }]);
  }
});

test('a former key is one that a release can have stored', () => {
  const formerOf = (id, options) => {
    const [event, reading] = [sqs(JSON.stringify({ id }), { messageAttributes: { ref: { stringValue: id } } }), readingOf(options)];
    return formerKeys(read(event, reading).messages[0], reading).map((it) => it.id);
  };
  assert.deepEqual(['\t', '!'.repeat(513)].map((id) => formerOf(id, { attribute: 'ref' })), [['\t'], []]);
  assert.deepEqual(['\t', '!'.repeat(513)].map((id) => formerOf(id, { key: '/id' })), [[], []]);
});

test('a long or deep body has a key and a fingerprint', () => {
  for (const odd of ['['.repeat(200_000) + ']'.repeat(200_000), JSON.stringify('\\"'.repeat(250_000))]) {
    const { key, fingerprint } = first(sqs(`{"odd":${odd},"id":7}`), { key: '/id', mayDiffer: ['/odd'] });
    assert.deepEqual([key.id, fingerprint.slice(66)], ['7', hash('sha256', '[["odd"]]{"id":7}')]);
  }
});

test('a body that does not fit is named by its fields, and never by its values', async () => {
  const schemas = [
    z.object({ order: z.strictObject({ kind: z.enum(['a']), cards: z.record(z.string(), z.array(z.number())) }) }),
    z3.object({ order: z3.object({ kind: z3.enum(['a']), cards: z3.record(z3.array(z3.number())) }).strict() }),
  ];
  const message = first(sqs('{"order":{"kind":"s3cret","cards":{"s3cret":[1,"s3cret"]},"s3cret":1}}'));
  for (const schema of schemas) {
    await assert.rejects(decode(message, { schema }), (error) => {
      assert.match(error.message, /\/order\/kind \(\w+\), \/order\/cards\/\*\/1 \(\w+\)/);
      return error instanceof Permanent && !error.stack.includes('s3cret');
    });
  }
});

test('a schema may be async or a function, and only a broken Standard Schema is retried', async () => {
  const message = first(sqs('\ufeff{"n":"s3cret"}'));
  const throws = ({ n }) => BigInt(n);
  assert.equal(await decode(message, { schema: z.object({ n: z.string() }).transform(async ({ n }) => n.length) }), 6);
  assert.equal(await decode(message, { schema: (text) => text.length, json: false }), 15);
  for (const [schema, isPoison] of [[throws, true], [z.any().transform(throws), false]]) {
    await assert.rejects(decode(message, { schema }), (error) => error instanceof Permanent === isPoison && !error.stack.includes('s3cret'));
  }
});

test('no key uses a header that was rounded, and other keys do not mind it', () => {
  const event = { eventSource: 'aws:rmq', rmqMessagesByQueue: { q: [{ basicProperties: { headers: { long: -(2 ** 53), short: 7 } } }] } };
  const from = (name) => ({ scope: 's', from: ({ attributes }) => attributes[name] });
  for (const key of [{ attribute: 'long' }, from('long'), { id: 'message', withContent: true }]) {
    assert.match(first(event, { key }).state.error.message, /"long" is a number that Node has rounded/);
  }
  assert.equal(first(event, { key: from('short') }).key.id, '7');
});

test('a tombstone is null, and a binary body is no JSON', async () => {
  assert.equal(await decode(first(kafka(null)), {}), null);
  await assert.rejects(decode(first(kafka(null)), { schema: z.object({}) }), /tombstone/);
  await assert.rejects(decode(first(kafka([0xff])), {}), /read record.bytes, with json: false/);
});

test('without json, the handler can read the bytes of a binary body and of its key', async () => {
  const [pool, seen] = [new Pool({ connectionString: process.env.DATABASE_URL }), []];
  const handler = createInbox('node', pool, { json: false }).handler(async (message) => {
    assert.throws(() => message.body, /not UTF-8/);
    seen.push(...message.record.bytes, ...message.kafkaKey);
  });
  await handler(kafka([0xff]), {}).finally(() => pool.end());
  assert.deepEqual(seen, [0xff, 0, 0xfe]);
});

test("behind Middy's event-normalizer a record is used or refused, and never poison", async () => {
  const load = async (name) => (await import(pathToFileURL(`${process.env.NODE_PATH}/@middy/${name}/index.js`))).default;
  const [middy, normalizer] = await Promise.all(['core', 'event-normalizer'].map(load));
  const behind = (event, form) => middy((it) => first(it, {}, form)).use(normalizer())(event, {});
  const stream = (system, record) => ({ eventSource: `aws:${system}`, eventID: 'e', eventSourceARN: 'arn:stream/s', [system]: record });
  const kinesis = (...bodies) => ({ Records: bodies.map((it) => stream('kinesis', { partitionKey: 'p', data: base64(it) })) });
  const dynamodb = (field) => ({ Records: [stream('dynamodb', { Keys: { id: { S: '7' } }, NewImage: { field } })] });
  const activemq = { eventSource: 'aws:amq', messages: [{ messageID: 'm', data: base64('{}') }] };

  const lost = [kinesis('{"id":7}'), kinesis('1234', 'hello'), kinesis('YWJj', '{}'), kinesis([0xff]), kafka('[1]'), activemq];
  const words = [['hello'], ['USA'], ['no base64'], ['hello', 'ZERO'], ['hello', 'you', 'aGVsbG8gYWxs']].map((it) => kinesis(...it));
  for (const event of [...lost, ...words, dynamodb({ N: '9007199254740993' })]) await assert.rejects(behind(event), /remove that middleware/);
  for (const event of [sqs('{"id":7}'), dynamodb({ S: '' })]) {
    await assert.rejects(behind(event, { needsText: true }), /remove that middleware/);
  }
  const { key, record, fingerprint } = await behind(sqs('{"id":7}'));
  assert.deepEqual([key.id, record.body, fingerprint], ['m', { id: 7 }, undefined]);
  assert.deepEqual(JSON.parse((await behind(dynamodb({ SS: ['a'] }))).record.body).dynamodb.NewImage, { field: ['a'] });
  assert.equal((await behind(sqs('text'), { needsText: true })).fingerprint, `01${hash('sha256', 'text')}`);
});
