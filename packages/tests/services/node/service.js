'use strict';

// Carries out the steps of one message. It knows nothing of the inbox.

const { setTimeout: sleep } = require('node:timers/promises');
const { inspect } = require('node:util');
const { caches, events, limiters, tracked } = require('./background');
const { TABLES, bySql } = require('./clients');

const PLANNED = /planned (rollback|error)|(unique|foreign key) ?constraint|was aborted/i;

/** The owners whose message has met an error that happens only once. */
const hasMetError = new Set();

class Service {
  /** A hash of all that it has read and caught. */
  seen = 0;

  constructor(message) {
    this.message = message;
  }

  async run(steps, handles = { db: this.message.client.db }) {
    for (const step of steps) {
      await this.#perform(step, handles);
      if (await this.message.after(step)) throw (this.message.fault = new Error('the planned fault'));
    }
  }

  #see(value) {
    this.seen = (31 * this.seen + Number(value) + 1) % 997;
  }

  /** It catches the inbox's errors too, as careless code does. Alone, an unplanned error is a mistake of the generator. */
  async #catching(work) {
    try {
      await work();
    } catch (error) {
      if (this.message.fault || (this.message.mode === 'alone' && !PLANNED.test(inspect(error)))) throw error;
      this.#see(1);
    }
  }

  /** Whether the server must raise the step's error now. */
  #raises({ when }) {
    const { mode, owner } = this.message;
    if (when === 'always') return true;
    if (mode !== 'joined' || (when === 'once if joined' && hasMetError.has(owner))) return false;
    if (when === 'once if joined') hasMetError.add(owner);
    return true;
  }

  /** Runs steps beside the caller's. They have their own hash, because the order in which they end varies. */
  #fork(steps, handles) {
    return new Service(this.message).run(steps, handles);
  }

  async #runLimited(job, limit) {
    if (job.queued_after_ms) await sleep(job.queued_after_ms);
    await limit(() => this.#fork([job]));
  }

  async #listen({ sleeps_ms, steps }) {
    if (sleeps_ms) await sleep(sleeps_ms);
    await this.#fork(steps);
  }

  #cached(step) {
    const { cache } = this.message;
    if (!caches.has(cache)) caches.set(cache, tracked(this.#loadRate(step)));
    return caches.get(cache);
  }

  async #loadRate({ sleeps_ms, in_transaction }) {
    const { client } = this.message;
    let rows;
    const read = async (on) => void (rows = await client.sql(on, 'SELECT amount FROM rate'));
    if (sleeps_ms) await sleep(sleeps_ms);
    await (in_transaction ? client.transaction(client.db, read) : read(client.db));
    return rows[0].amount;
  }

  #perform(step, handles) {
    const { client, owner } = this.message;
    const [{ number }, on, id] = [step, handles[step.on], 10 * owner + step.row];
    const model = (handle, name) => ((step.by !== 'sql' && client.model) || bySql(client))(handle, name);
    const table = step.table && model(on, step.table);
    const acts = {
      read: async () => this.#see((await table.find(id)).amount),
      count: async () => this.#see(await table.count(owner)),
      insert: () => table.insert({ owner, amount: 1000 * number + this.seen }),
      add: async () => await table.add(id, number),
      async edit(locks = false) {
        const row = await table.find(id, locks);
        row.amount += number;
        await table.save(row);
      },
      lock: () => acts.edit(true),
      violate: () => table.insert({ id, owner, amount: number }),
      duplicate: () => this.#catching(acts.violate),
      raise: () => {
        const sqlstate = this.#raises(step) ? step.sqlstate : '';
        return client.sql(on, `UPDATE ${step.table} SET amount = amount + ${number} + fail_with('${sqlstate}') WHERE id = ${id}`);
      },
      catch: () => this.#catching(acts.raise),
      sql: () => client.sql(on, step.text.replaceAll('$owner', owner)),
      set_local: () => client.sql(on, `SET LOCAL app.tenant = '${number}'`),
      set_config: () => client.sql(on, `SELECT set_config('app.tenant', '${number}', true)`),
      setting: async () => this.#see((await client.sql(on, "SELECT current_setting('app.tenant', true) AS tenant"))[0].tenant),
      unawaited: () => void tracked(acts.add()),
      all: () => Promise.all(step.steps.map((inner) => tracked(this.#fork([inner], handles)))),
      limited: () => Promise.all(step.steps.map((job) => tracked(this.#runLimited(job, limiters[step.concurrency])))),
      emit: () => events.emit('placed', () => this.#listen(step)),
      sleep: () => sleep(step.sleeps_ms),
      prefetch: () => void this.#cached(step),
      cached: async () => this.#see(await this.#cached(step)),
      branch: () => sleep(step.sleeps_ms).then(() => this.run(step.steps, handles)),
      batch() {
        const writes = (handle) => TABLES.map((name) => model(handle, name).add(id, number));
        return client.batch ? client.batch(writes(on)) : client.transaction(on, (own) => Promise.all(writes(own)));
      },
      transaction: () =>
        this.#catching(() =>
          ((step.on !== 'db' && client.nested) || client.transaction)(on, async (own) => {
            await this.run(step.steps, { ...handles, [step.name]: own });
            if (step.ends === 'rollback') throw new Error('the planned rollback');
          }),
        ),
    };
    return acts[step.do]();
  }
}

module.exports = { Service };
