'use strict';

// Node's own modules. In a bundle in the ES format, `require` fails unless the user adds a banner. Node has getBuiltinModule
// from 20.16 on.

/** @type {typeof import('node:crypto')} */
const crypto = process.getBuiltinModule?.('node:crypto') ?? require('node:crypto');

module.exports = { crypto };
