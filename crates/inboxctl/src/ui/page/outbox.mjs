// The view "Outbox": messages for other services that wait, and why.

import { actionButton, outboxButtons } from './action.mjs';
import { ask } from './api.mjs';
import { card, code, details, draw, h, link, p, problem, quiet, repeat, row, sign, table } from './dom.mjs';
import { ago, common, counted, figure, grouped, isStuck, nameOf, number, reasonOf } from './words.mjs';

/** @import {Destination, Status, Unsent} from './api.mjs' */

export function outbox() {
  const box = h('div', { 'aria-busy': 'true' }, quiet('Loading…'));
  repeat(box, 5, async () => {
    draw(box, await content().catch((error) => problem('The outbox could not be read', error)));
    box.removeAttribute('aria-busy');
  });
  return [h('h1', {}, 'Outbox'), quiet('Handlers put messages for other services here. Most are sent within seconds.'), box];
}

async function content() {
  /** @type {[Status, {unsent: Unsent[], destinations: Destination[]}]} */
  const [{ outbox }, { unsent, destinations }] = await Promise.all([ask('status'), ask('outbox')]);
  const tone = isStuck(outbox) || unsent.length ? 'bad' : 'good';
  const summary = outbox.oldest_at
    ? `Not sent yet: ${figure(outbox.waiting)} waiting and ${figure(outbox.parked)} parked. The oldest is from ${ago(outbox.oldest_at)}.`
    : 'No messages are waiting.';
  return [
    card(tone, sign(tone), h('strong', {}, summary)),
    unsent.length > 0 && h('h2', {}, 'Messages that could not be sent'),
    grouped(unsent, (it) => JSON.stringify([it.destination, it.status, reasonOf(it.error)])).map(reason),
    unsent.length >= 100 && quiet('Only 100 messages are listed.'),
    destinations.length > 0 && [h('h2', {}, 'Unsent messages'), card('', byDestination(destinations))],
  ];
}

/** @param {Unsent[]} same */
function reason(same) {
  const [{ destination, status, error }] = same;
  const isParked = status === 'parked';
  const behind = (/** @type {Unsent} */ it) => number(it.behind) + (it.behind === 1000 ? '+' : '');
  const rows = same.map((it) => [link(it.id), it.group !== null && code(it.group), behind(it), row(outboxButtons(it.id))]);
  return card(
    'bad',
    row(
      h('h3', {}, sign('bad'), `${counted(same.length, isParked ? 'parked message' : 'message')} for `, code(nameOf(destination))),
      actionButton(`Send ${number(same.length)} again`, 'Send again?', { retry: { ids: same.map((it) => it.id) } }),
    ),
    p(code(common(same.map((it) => it.error)))),
    quiet(
      isParked ? 'Parked messages were rejected too often, and need manual action.' : 'The outbox retries automatically.',
      same.some((it) => it.behind > 0) && ' Later messages of the same group wait behind it.',
    ),
    details(`${destination} ${status} ${reasonOf(error)}`, 'Which ones', table(['Message', 'Group', 'Waiting behind it', ''], rows)),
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
