'use strict';

// Runs the cases of tests/conformance/handlers through the Node package. It needs no database, and nothing installed.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { writeIn } = require('../../node/core/clients/statement');
const { failureIn } = require('../../node/core/outcome/returned');

test('which query writes', () => {
  for (const { sql, write } of require('../../../tests/conformance/handlers/writes.json')) assert.equal(writeIn(sql) ?? null, write, sql);
});

test('which result is a failure', () => {
  for (const { result, is_failure } of require('../../../tests/conformance/handlers/results.json')) {
    assert.equal(Boolean(failureIn(result)), is_failure, JSON.stringify(result));
  }
});
