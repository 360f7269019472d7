'use strict';

// Runs the cases of tests/conformance/time through the Node package. It needs no database, and nothing installed.

const assert = require('node:assert/strict');
const { readFileSync, readdirSync } = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { atOnce, messagesToPostpone, isPatient, lanesOf, mayPostpone, mayStartCall, turnOf } = require('../../node/core/batch/turns');
const { State } = require('../../node/core/record/state');

const FOLDER = join(__dirname, '../../../tests/conformance/time');

function only(object, ...known) {
  assert.deepEqual(Object.keys(object).filter((name) => !known.includes(name)), [], 'unknown fields');
  return object;
}

function messageOf(given) {
  const { id, receives, group, found } = only(given, 'id', 'receives', 'group', 'found');
  assert.ok([undefined, 'duplicate', 'mismatch'].includes(found), `unknown finding "${found}"`);
  const record = { messageId: id, attributes: { ApproximateReceiveCount: String(receives) } };
  const state = new State();
  if (found === 'duplicate') state.noteKeyFound();
  if (found === 'mismatch') state.noteMismatch('another body', 'report');
  return { record, group, state };
}

const RUNNERS = {
  'turns.json'(it) {
    const { given, turn } = only(it, 'name', 'given', 'turn');
    only(given, 'time', 'elapsed', 'waiting', 'workers', 'longest_success', 'has_any_started', 'was_any_stopped', 'receives', 'is_patient');
    const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    const found = turnOf(Object.fromEntries(Object.entries(given).map(([name, value]) => [camel(name), value ?? undefined])));
    assert.equal(found === undefined ? null : Math.round(found), turn);
  },
  'calls.json'(it) {
    const { given, starts } = only(it, 'name', 'given', 'starts');
    const { time, elapsed } = only(given, 'time', 'elapsed', 'handler_started', 'longest_call');
    assert.equal(mayStartCall({ time, elapsed, handlerStarted: given.handler_started, longestCall: given.longest_call ?? undefined }), starts);
  },
  'patience.json'(it) {
    const { given } = only(it, 'name', 'given', 'is_patient', 'at_once');
    const { engine, source, concurrency, receives } = only(given, 'engine', 'source', 'concurrency', 'receives');
    const messages = receives.map((count) => ({ ...messageOf({ receives: count }), item: source === 'sqs' ? undefined : {} }));
    assert.deepEqual([isPatient(engine, messages), atOnce(messages, concurrency)], [it.is_patient, it.at_once]);
  },
  'order.json'(it) {
    const messages = only(it, 'name', 'messages', 'order').messages.map(messageOf);
    assert.deepEqual(lanesOf(messages).flat().map((message) => messages.indexOf(message)), it.order);
  },
  'hold.json'(it) {
    const messages = only(it, 'name', 'messages', 'held').messages.map(messageOf);
    assert.deepEqual(messagesToPostpone(messages).map((message) => messages.indexOf(message)), it.held);
    assert.ok(mayPostpone(messages) || !it.held.length);
  },
};

test('each file has a runner', () => {
  assert.deepEqual(readdirSync(FOLDER).sort(), Object.keys(RUNNERS).sort());
});

for (const [file, run] of Object.entries(RUNNERS)) {
  for (const it of JSON.parse(readFileSync(join(FOLDER, file), 'utf8'))) test(`${file}: ${it.name}`, () => run(it));
}

test('from the fourth receive on, each message gets to be the first', () => {
  const messages = [4, 5, 20].map((receives) => messageOf({ receives }));
  assert.equal(new Set(Array.from({ length: 200 }, () => lanesOf(messages)[0][0])).size, 3);
});
