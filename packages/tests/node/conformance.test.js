'use strict';

// Runs the cases of tests/conformance through the Node package. It needs no database, and nothing installed.

const assert = require('node:assert/strict');
const { readFileSync, readdirSync } = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { isDeepStrictEqual } = require('node:util');
const { detectsResends, idempotencyKey } = require('../../node/core/key/key');
const { read, readingOf } = require('../../node/core/record/messages');
const { rowId } = require('../../node/core/streams/parking/table');

const FOLDER = join(__dirname, '../../../tests/conformance');
const load = (name) => JSON.parse(readFileSync(join(FOLDER, name), 'utf8'));
const CASES = readdirSync(FOLDER).filter((name) => name.endsWith('.json')).flatMap(load);
const GAPS = load('gaps/node.json');

const PARTS = ['name', 'about', 'settings', 'event', 'records', 'refused'];
const SETTINGS = [
  'attribute', 'scope', 'json_pointer', 'scope_at', 'sns_id', 'event_bridge_id', 'replays_run_again', 'deduplication_id', 'asserted_unique',
  'edi', 'within', 'base64', 'with_date_time', 'unwrap', 'may_differ', 'handles_s3_test_events', 'ignoring_attributes', 'with_content',
  'partition_order',
];
const FIELDS = [
  'key', 'poison', 'ignored', 'group', 'id', 'body', 'attributes', 'sent_at', 'json', 'idempotency_key', 'fingerprint', 'row_id', 'parked',
  'reason', 'kafka_key', 'schemas', 'detects_resends',
];

/** What is wrong with how a case is written. No gap excuses it. */
function mistakes(it) {
  const { settings = {}, records = [] } = it;
  const unknown = (kind, object, known) => Object.keys(object).filter((name) => !known.includes(name)).map((name) => `unknown ${kind} "${name}"`);
  return [
    ...unknown('part', it, PARTS),
    ...unknown('setting', settings, SETTINGS),
    ...records.flatMap((record) => unknown('field', record, FIELDS)),
    ...records.flatMap((record, position) => ('key' in record === 'poison' in record ? `record ${position} needs exactly one of key and poison` : [])),
  ];
}

/** All that a case can expect of a record. */
function observe(message) {
  const { record, raw, item, key, group } = message;
  const seen = { poison: !key, key: key ? [key.source, key.id] : null, group: group ?? null, row_id: rowId('payments', message) ?? null };
  Object.assign(seen, { ignored: Boolean(message.isIgnored), fingerprint: message.fingerprint, reason: message.state.error?.message });
  seen.parked = JSON.parse(JSON.stringify(item ?? null));
  if (!key) return seen;
  const body = record.bytes === null ? null : orElse(() => record.body ?? null, { base64: record.bytes?.toString('base64') });
  const attributes = Object.entries(raw.messageAttributes ?? {}).map(([name, it]) => [name, valueOf(it)]);
  return {
    ...seen,
    id: record.messageId,
    body,
    json: orElse(() => JSON.parse(body), null),
    attributes: Object.fromEntries(attributes),
    sent_at: Number(record.attributes?.SentTimestamp) || null,
    kafka_key: orElse(() => Buffer.from(record.attributes.KafkaKey, 'base64').toString('hex'), null),
    schemas: ['KeySchemaId', 'KeyDataFormat', 'ValueSchemaId', 'ValueDataFormat'].map((name) => record.attributes?.[name] ?? null),
    detects_resends: detectsResends(message),
    idempotency_key: idempotencyKey('payments', key),
  };
}

const valueOf = (attribute) => attribute?.stringValue ?? (attribute?.binaryValue == null ? null : { base64: attribute.binaryValue });

function orElse(get, otherwise) {
  try {
    return get();
  } catch {
    return otherwise;
  }
}

/** The options that a case's settings stand for. */
function optionsOf(it) {
  const keys = {
    attribute: { attribute: it.attribute, scope: it.scope },
    json_pointer: { pointer: it.json_pointer, scope: it.scope, scopeAt: it.scope_at },
    sns_id: { id: 'sns' },
    event_bridge_id: { id: 'eventBridge', replaysRunAgain: it.replays_run_again },
    deduplication_id: { id: 'deduplication', assertedUnique: it.asserted_unique },
    with_content: { id: 'message', withContent: true, ignoringAttributes: it.ignoring_attributes },
    ignoring_attributes: { id: 'message', ignoringAttributes: true },
  };
  const key = keys[Object.keys(keys).find((name) => name in it)];
  const unwrap = it.unwrap?.map((name) => name.replace('_b', 'B'));
  return { key, unwrap, mayDiffer: it.may_differ, handlesS3TestEvents: it.handles_s3_test_events, partitionOrder: it.partition_order };
}

/** Each field that is not as expected, with a text that says how. */
function differences({ settings = {}, event, records = [], refused }) {
  if (settings.edi) return ['records', ...records.flatMap(Object.keys)].map((field) => [field, 'the package lacks a setting']);
  const reading = readingOf(optionsOf(settings), { needsText: true });
  let messages;
  try {
    ({ messages } = read(event, reading));
  } catch (error) {
    return refused === true || (refused && error.message.includes(refused)) ? [] : [['refused', error.message]];
  }
  if (refused || messages.length !== records.length) return [['records', `the event has ${messages.length}, the case expects ${refused ? 'a refusal' : records.length}`]];
  return messages.map(observe).flatMap((seen, position) =>
    Object.entries(records[position])
      .filter(([field, value]) => !(field === 'reason' ? seen.reason?.includes(value) : isDeepStrictEqual(seen[field], value)))
      .map(([field, value]) => [field, `record ${position} has ${JSON.stringify(seen[field])}, expected ${JSON.stringify(value)}`]),
  );
}

function covers(gap, { name, settings = {}, records = [] }) {
  return (gap.case ?? name) === name && (!gap.setting || gap.setting in settings) && (!gap.field || records.some((it) => gap.field in it));
}

const excuses = (gap, [field]) => (gap.field ?? field) === field;

test('each case passes, or fails as its gaps say', () => {
  assert.ok(CASES.length);
  const problems = CASES.flatMap((it) => {
    if (mistakes(it).length) return mistakes(it).map((text) => `${it.name}: ${text}`);
    const [found, gaps] = [differences(it), GAPS.filter((gap) => covers(gap, it))];
    const open = found.filter((difference) => !gaps.some((gap) => excuses(gap, difference)));
    const closed = gaps.filter((gap) => !found.some((difference) => excuses(gap, difference)));
    const texts = [...open.map((difference) => difference.join(': ')), ...closed.map(({ reason }) => `it passes, so remove or narrow the gap "${reason}"`)];
    return texts.map((text) => `${it.name}: ${text}`);
  });
  assert.deepEqual(problems, []);
});

test('each gap has a reason and a case', () => {
  assert.deepEqual(GAPS.filter((gap) => !gap.reason).map((gap) => `give this gap a reason: ${JSON.stringify(gap)}`), []);
  const idle = GAPS.filter((gap) => !CASES.some((it) => covers(gap, it)));
  assert.deepEqual(idle.map((gap) => `this gap covers no case, so correct its names or remove it: ${JSON.stringify(gap)}`), []);
});

test('a mistake in a case is named', () => {
  assert.deepEqual(mistakes({ options: {} }), ['unknown part "options"']);
  assert.deepEqual(mistakes({ settings: { edi: true, header: 'ref' }, refused: true }), ['unknown setting "header"']);
  assert.deepEqual(mistakes({ records: [{ poison: true, lane: null }] }), ['unknown field "lane"']);
  const neitherAndBoth = mistakes({ records: [{}, { key: ['sqs', 'm'], poison: false }] });
  assert.deepEqual(neitherAndBoth, [0, 1].map((position) => `record ${position} needs exactly one of key and poison`));
});

test('a case may expect that a record is not ignored, and must expect each record', () => {
  const event = { Records: [{ messageId: 'm' }] };
  assert.deepEqual(differences({ event, records: [{ key: ['sqs', 'm'], ignored: false }] }), []);
  assert.deepEqual(differences({ event, records: [] }), [['records', 'the event has 1, the case expects 0']]);
});
