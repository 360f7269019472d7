'use strict';

// Load this with --require. Node's generator then returns the same values in every process, as it does in the execution environments that
// Lambda restores from one snapshot.

const crypto = require('node:crypto');

let calls = 0;

/** @param {number} size */
const nextBytes = (size) => crypto.createHash('shake256', { outputLength: size }).update(String(calls++)).digest();

Object.assign(crypto, {
  randomBytes: nextBytes,
  randomUUID: () => `00000000-0000-4000-8000-${nextBytes(6).toString('hex')}`,
});
