'use strict';

// Prisma's query compiler is WebAssembly. In a short process, optimizing that code takes as much CPU time as everything else together.
require('node:v8').setFlagsFromString('--no-wasm-tier-up --no-wasm-dynamic-tiering');

const { PrismaClient } = require('@prisma/client');
const { PrismaPg } = require('@prisma/adapter-pg');

module.exports = { PrismaClient, PrismaPg };
