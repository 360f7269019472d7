'use strict';

// Runs the cases of tests/conformance/errors through the Node package. It needs no database, and nothing installed.

const assert = require('node:assert/strict');
const { test } = require('node:test');
const { actionOf } = require('../../node/core/outcome/actions');

for (const { name, stage, sqlstate, action } of require('../../../tests/conformance/errors/actions.json')) {
  test(name, () => {
    const error = Object.assign(new Error(name), { code: sqlstate ?? 'ECONNRESET' });
    assert.deepEqual([actionOf(stage, error), actionOf(stage, new Error('an ORM wraps it', { cause: error }))], [action, action]);
  });
}
