'use strict';

// What a service keeps in its modules, and so shares between its messages: limiters, an emitter and caches.

const { EventEmitter } = require('node:events');

const running = [];

/** Waits for the work that has outlived its handler, so that the judge sees what it writes. */
async function settled() {
  while (running.length) await running.pop();
}

function tracked(work) {
  running.push(work.catch(() => {}));
  return work;
}

/** Like p-limit 3 and p-queue, it starts a queued job in the asynchronous context of the job that has just ended. */
function createLimiter(concurrency) {
  const queue = [];
  let active = 0;

  function startNext() {
    if (active === concurrency || !queue.length) return;
    const { job, resolve, reject } = queue.shift();
    active += 1;
    job()
      .then(resolve, reject)
      .then(() => {
        active -= 1;
        startNext();
      });
  }

  return (job) =>
    new Promise((resolve, reject) => {
      queue.push({ job, resolve, reject });
      startNext();
    });
}

/** By their concurrency. */
const limiters = { 1: createLimiter(1), 2: createLimiter(2) };

const events = new EventEmitter({ captureRejections: true }).on('placed', (listener) => tracked(listener()));

/** The promise of each cache's value. A rejected promise stays, as in most code that loads something once. */
const caches = new Map();

module.exports = { caches, events, limiters, settled, tracked };
