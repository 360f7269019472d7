'use strict';

// What the tests of `once` share: a card provider that keeps its own books, and a function that charges through it.

const { beforeEach } = require('node:test');
const { NotDone } = require('lambda-inbox');
const { shop } = require('./forms');
const { inboxOn, insert } = require('./opened');

const cards = {
  /** The order of each charge. */
  charged: [],
  async charge(id) {
    cards.charged.push(id);
    return `${id}-${cards.charged.filter((other) => other === id).length}`;
  },
  async find(id) {
    if (!cards.charged.includes(id)) throw new NotDone('the order has no charge');
    return `${id}-1`;
  },
};

beforeEach(async () => {
  cards.charged = [];
  await shop.pool.query('TRUNCATE lambda_inbox.inbox_call');
});

/** The stored result of each call by its ID, which is null while the outcome is unknown. */
async function stored() {
  const { rows } = await shop.pool.query("SELECT id, result FROM lambda_inbox.inbox_call WHERE name <> ''");
  return Object.fromEntries(rows.map(({ id, result }) => [id, result]));
}

/** A function that makes one call for each order, and books its result. */
function charging({ call = cards.charge, check, checkAfterSeconds } = {}, inbox = inboxOn(shop.pool)) {
  return inbox.handler(async ({ body: { id } }, tx) => {
    const result = await inbox.once('charge', { id }, () => call(id), { id, check: check && (() => check(id)), checkAfterSeconds });
    await tx.query(insert(result));
  });
}

module.exports = { cards, charging, stored };
