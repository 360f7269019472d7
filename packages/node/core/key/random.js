'use strict';

// Random IDs that must differ between execution environments.

const { builtin, crypto } = require('../ground/builtin');
const { uuid } = require('./key');

/**
 * Reads an ID from the operating system. Node's generator keeps its state in the process, so environments that are restored from one
 * snapshot would get the same IDs from it.
 * @returns {string}
 */
function randomId() {
  if (process.platform === 'win32') return crypto.randomUUID();
  const { closeSync, openSync, readSync } = builtin('node:fs');
  const bytes = Buffer.alloc(16);
  const file = openSync('/dev/urandom');
  readSync(file, bytes);
  closeSync(file);
  return uuid(bytes);
}

module.exports = { randomId };
