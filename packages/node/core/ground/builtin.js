'use strict';

// Node's own modules. In a bundle in the ES format, `require` fails unless the user adds a banner. Node has getBuiltinModule
// from 20.16 on.

/** @type {typeof import('node:crypto')} */
const crypto = process.getBuiltinModule?.('node:crypto') ?? require('node:crypto');

/** @type {typeof import('node:async_hooks')} */
const asyncHooks = process.getBuiltinModule?.('node:async_hooks') ?? require('node:async_hooks');

/**
 * A `require` that looks for packages from the working directory, and that no bundler changes.
 * @returns {NodeJS.Require}
 */
function requireFromHere() {
  const { createRequire } = process.getBuiltinModule?.('node:module') ?? require('node:module');
  return createRequire(`${process.cwd()}/`);
}

/**
 * Loads one of Node's modules that only some functions need.
 * @type {(name: `node:${string}`) => any}
 */
const builtin = (name) => process.getBuiltinModule?.(name) ?? requireFromHere()(name);

module.exports = { asyncHooks, builtin, crypto, requireFromHere };
