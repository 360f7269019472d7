'use strict';

// Runs the cases of tests/conformance/errors through the Node package. It needs no database, and nothing installed.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { withoutStack } = require('../../node/core/batch/report');
const { reason } = require('../../node/core/ground/errors');
const { actionOf } = require('../../node/core/outcome/actions');
const { read, readingOf } = require('../../node/core/record/messages');
const { Permanent } = require('../../node/core/source/item');

for (const { name, stage, sqlstate, action } of require('../../../tests/conformance/errors/actions.json')) {
  test(name, () => {
    const error = Object.assign(new Error(name), { code: sqlstate ?? 'ECONNRESET' });
    assert.deepEqual([actionOf(stage, error), actionOf(stage, new Error('an ORM wraps it', { cause: error }))], [action, action]);
  });
}

for (const { name, error, logged } of require('../../../tests/conformance/errors/redaction.json')) {
  test(`redaction: ${name}`, () => assert.equal(reason(new Error(error), 0), `Error: ${logged}`));
}

test("a key function's error is redacted too", () => {
  const from = () => {
    throw new Permanent('no order in /hooks?key=hunter2');
  };
  const { messages } = read({ Records: [{ messageId: 'm', body: '{}' }] }, readingOf({ key: { scope: 'orders', from } }));
  assert.equal(messages[0].state.error.message, 'no order in /hooks?...');
});

function thrownBy(work) {
  try {
    work();
  } catch (error) {
    return error;
  }
}

const refused = Object.assign(new Error('duplicate key'), { code: '23505' });
const wrapped = Object.assign(new Error('Failed query: INSERT\nparams: s3cret', { cause: refused }), { query: 'INSERT', params: [] });
const unparsed = thrownBy(() => JSON.parse('s3cret'));

for (const [error, text] of [
  [new RangeError('seat 1409 is taken', { cause: new Error('409') }), 'RangeError: seat 1409 is taken; caused by Error: 409'],
  [thrownBy(() => new RegExp(`${'s3cret'}(`)), 'SyntaxError: Invalid regular expression: Unterminated group'],
  [new Error('no mail', { cause: new AggregateError([new Error('EHOSTUNREACH')]) }), 'Error: no mail; caused by Error: EHOSTUNREACH'],
  [wrapped, 'Error: duplicate key'],
  [new Error(`not saved: ${wrapped.message}`, { cause: wrapped }), 'Error: not saved: ...; caused by Error: duplicate key'],
  [
    new Error(`bad order: ${unparsed.message}`, { cause: unparsed }),
    'Error: bad order: ...; caused by SyntaxError: a string is not valid JSON',
  ],
  [thrownBy(() => BigInt('s3cret')), 'SyntaxError: Cannot convert ... to a BigInt'],
  [new SyntaxError('the IBAN is too short'), 'SyntaxError: the IBAN is too short'],
]) {
  test(`the reason is "${text}"`, () => assert.equal(reason(error, 0), text));
}

test('removing the stack looks at no more lines than a reason has frames', () => {
  const frame = '\n  at Ledger.post(Ledger.kt:7)';
  const error = new Error(`the upstream job crashed${frame.repeat(300)}`);
  error.stack = `${error}${'\n    at handler (index.js:1:1)'.repeat(50)}`;
  assert.equal(withoutStack({ reason: reason(error) }), String(error));
});
