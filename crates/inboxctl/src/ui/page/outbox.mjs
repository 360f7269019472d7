// The view "Outbox": messages for other services that wait, and why.

import { actionButton, outboxButtons } from './action.mjs';
import { ask, byReason, setup } from './api.mjs';
import { card, code, details, draw, h, link, p, problem, quiet, repeat, row, sign, table } from './dom.mjs';
import { ago, counted, figure, isStuck, nameOf, number } from './words.mjs';

/** @import {Destination, Fate, Status, Unsent} from './api.mjs' */

export function outbox() {
  const box = h('div', { 'aria-busy': 'true' }, quiet('Loading…'));
  repeat(box, 5, async () => {
    draw(box, await content().catch((error) => problem('The outbox could not be read', error)));
    box.removeAttribute('aria-busy');
  });
  return [h('h1', {}, 'Outbox'), quiet('Handlers put messages for other services here. Most are sent within seconds.'), box];
}

async function content() {
  /** @type {[Status, {unsent: Unsent[], untried: Fate[], destinations: Destination[]}]} */
  const [{ outbox }, { unsent, untried, destinations }] = await Promise.all([ask('status'), ask('outbox')]);
  const tone = isStuck(outbox) || unsent.length ? 'bad' : outbox.oldest_at ? 'unknown' : 'good';
  const summary = outbox.oldest_at
    ? `Not sent yet: ${figure(outbox.waiting)} waiting and ${figure(outbox.parked)} parked. The oldest is from ${ago(outbox.oldest_at)}.`
    : 'No messages are waiting.';
  return [
    card(tone, sign(tone), h('strong', {}, summary)),
    unsent.length > 0 && h('h2', {}, 'Messages that could not be sent'),
    (
      await byReason(
        unsent,
        (it) => [it.destination, it.status],
        (it) => it.error,
      )
    ).map(reason),
    unsent.length >= 100 && quiet('Only 100 messages are listed.'),
    untried.length > 0 && [h('h2', {}, 'Messages that are waiting to be sent'), untriedCard(untried)],
    destinations.length > 0 && [h('h2', {}, 'Unsent messages'), card('', byDestination(destinations))],
  ];
}

/** @param {Fate[]} untried */
function untriedCard(untried) {
  const rows = untried.map((it) => [link(it.id), code(nameOf(it.destination)), ago(it.published_at)]);
  return card(
    'unknown',
    p(
      'If they stay here, run ',
      code(setup.commands.relay),
      ", and check that the outbox's schedule is enabled. A message also waits for earlier ones of its group.",
    ),
    details('untried', untried.length < 100 ? 'Their IDs' : 'The oldest 100', table(['Message', 'Queue or topic', 'Published'], rows)),
  );
}

/** @param {[string, Unsent[]]} group */
function reason([error, same]) {
  const [{ id, destination, status }] = same;
  const isParked = status === 'parked';
  const behind = (/** @type {Unsent} */ it) => number(it.behind) + (it.behind === 1000 ? '+' : '');
  const rows = same.map((it) => [link(it.id), it.group !== null && code(it.group), behind(it), row(outboxButtons(it.id))]);
  return card(
    'bad',
    row(
      h('h3', {}, sign('bad'), `${counted(same.length, isParked ? 'parked message' : 'message')} for `, code(nameOf(destination))),
      actionButton(`Send ${number(same.length)} again`, 'Send again?', { retry: { ids: same.map((it) => it.id) } }),
    ),
    p(code(error)),
    quiet(
      isParked ? 'Parked messages were rejected too often, and need manual action.' : 'The outbox retries automatically.',
      same.some((it) => it.behind > 0) && ' Later messages of the same group wait behind it.',
    ),
    details(id, 'Which ones', table(['Message', 'Group', 'Waiting behind it', ''], rows)),
  );
}

/** @param {Destination[]} destinations */
function byDestination(destinations) {
  const isCut = destinations.reduce((sum, it) => sum + it.waiting + it.parked, 0) > 10_000;
  const count = (/** @type {number} */ it) => number(it) + (isCut ? '+' : '');
  const rows = destinations.map((it) => [
    h('span', { title: it.destination }, code(nameOf(it.destination))),
    count(it.waiting),
    count(it.parked),
    ago(it.oldest_at),
  ]);
  return table(['Queue or topic', 'Waiting', 'Parked', 'Oldest'], rows);
}
