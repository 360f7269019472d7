'use strict';

// Compares the process before and after a message, and fails for a patch that the manual does not list. test_transactions.py runs this file.

const assert = require('node:assert/strict');
const { readFileSync, readdirSync } = require('node:fs');
const { join } = require('node:path');
const { test } = require('node:test');
const { isProxy } = require('node:util').types;
const { deliver } = require('lambda-inbox/testing');
const { shop } = require('./forms');
const { inboxOn, insert, open, orders } = require('./opened');
const { WATCHED } = require('./services');

const ROOT = join(__dirname, '../../..');
const CORE = join(ROOT, 'packages/node/core');
const SOURCE = readdirSync(CORE, { recursive: true })
  .filter((file) => file.endsWith('.js'))
  .map((file) => readFileSync(join(CORE, file), 'utf8'))
  .join();
const TABLE = readFileSync(join(ROOT, 'docs/reference/clients.md'), 'utf8').split('## What the package patches')[1].split('\n#')[0];
const ROWS = TABLE.split('\n').filter((row) => row.startsWith('| Node'));

/** The rows of the table that apply to each client. */
const LIBRARIES = {
  pg: ['node-postgres'],
  'pg-promise': ['node-postgres'],
  'drizzle on pg': ['node-postgres'],
  typeorm: ['node-postgres'],
  knex: ['node-postgres', 'Knex'],
  sequelize: ['node-postgres', 'Sequelize'],
  postgres: ['postgres.js'],
  'drizzle on postgres': ['postgres.js'],
  prisma: ['Prisma'],
  kysely: ['Kysely'],
};

const isObject = (value) => Object(value) === value;
const isOurs = (fn) => isProxy(fn) || (!String(fn).includes('[native code]') && String(fn).length > 12 && SOURCE.includes(String(fn)));

/** For each object that can be reached from the roots, its own functions by name. A listener has the name of its event. */
function functionsIn(roots) {
  const found = new Map();
  const queue = [...roots];
  for (const object of queue) {
    if (!isObject(object) || found.has(object) || ArrayBuffer.isView(object)) continue;
    const members = Object.getOwnPropertyNames(object).map((name) => [name, Object.getOwnPropertyDescriptor(object, name)?.value]);
    const flat = members.flatMap(([name, value]) => (Array.isArray(value) ? value.map((item) => [name, item]) : [[name, value]]));
    found.set(object, Array.isArray(object) ? [] : flat.filter(([, value]) => typeof value === 'function'));
    queue.push(Object.getPrototypeOf(object), ...flat.map(([, value]) => value));
  }
  return found;
}

/** The names of the methods that were replaced, and of our functions that were added. */
function patchesBetween(before, after) {
  const names = new Set();
  for (const [object, functions] of after) {
    const earlier = before.get(object) ?? [];
    for (const [name, fn] of functions) {
      if (earlier.some(([, other]) => other === fn)) continue;
      const isMethodOfClass = Object.hasOwn(object, 'constructor') && earlier.some(([other]) => other === name);
      if (isMethodOfClass || isOurs(fn)) names.add(name);
    }
  }
  return [...names];
}

const BUILT_IN = ['events', 'net', 'tls', 'timers', 'async_hooks', 'http'].map((name) => require(`node:${name}`));

for (const name of WATCHED) {
  test(`${name}: the manual lists each patch`, async (t) => {
    const { db, run } = await open(t, name);
    await run(db, 'SELECT 1');
    // The prototypes of these objects cannot be reached from their clients.
    const roots = [globalThis, process._events, ...BUILT_IN, db, (db.$client ?? db).unsafe?.(''), db.getExecutor?.(), db._requestHandler];
    const before = functionsIn(roots);
    const handler = inboxOn(db).handler(async (_, tx) => {
      await run(tx, insert('a'));
      await run(db, 'SELECT 1');
      tx.afterCommit?.(() => {});
    });
    await deliver(handler, orders('a'));
    assert.deepEqual(await shop.booked(), ['a']);

    const patches = patchesBetween(before, functionsIn(roots));
    const rows = ROWS.filter((row) => LIBRARIES[name].some((library) => row.split('|')[2].includes(library))).join();
    assert.deepEqual(
      patches.filter((patch) => !rows.includes(`\`${patch}\``)),
      [],
    );
    assert.ok(patches.length > 0, 'the comparison has found no patch at all');
  });
}
