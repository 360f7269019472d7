'use strict';

// Carries out the steps of one message. It knows nothing of the inbox.

const { setTimeout: sleep } = require('node:timers/promises');
const { inspect } = require('node:util');
const { TABLES, bySql } = require('./clients');

const running = [];

/** Waits for the work that has outlived its handler, so that the judge sees what it writes. */
async function settled() {
  while (running.length) await running.pop();
}

function tracked(work) {
  running.push(work.catch(() => {}));
  return work;
}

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
      if (this.message.fault || (this.message.isAlone && !/planned rollback|unique constraint|was aborted/i.test(inspect(error))))
        throw error;
      this.#see(1);
    }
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
      set_local: () => client.sql(on, `SET LOCAL app.tenant = '${number}'`),
      set_config: () => client.sql(on, `SELECT set_config('app.tenant', '${number}', true)`),
      setting: async () => this.#see((await client.sql(on, "SELECT current_setting('app.tenant', true) AS tenant"))[0].tenant),
      unawaited: () => void tracked(acts.add()),
      all: () => Promise.all(step.steps.map((it) => tracked(new Service(this.message).run([it], handles)))),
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

module.exports = { Service, settled };
