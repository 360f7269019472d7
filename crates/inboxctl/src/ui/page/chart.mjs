// A chart with one row of bars for each series. Each row has its name and its own scale, so no colour has to be told from another.

import { details, filled, h, quiet, table } from './dom.mjs';
import { clock, number } from './words.mjs';

/**
 * @import {Bars} from './api.mjs'
 * @typedef {{value: number?, is_cut?: boolean}} Bar `value` is null if it is not known, and `is_cut` if it may be higher.
 * @typedef {{name: string, tone: import('./dom.mjs').Tone, bars: Bar[], format?: (value: number) => string, is_level?: boolean}} Series
 *   The bars of a level, such as a queue's length, make no sum.
 * @typedef {{name: string, missing: string}} Missing
 */

/** @param {string} tag @param {Record<string, string | number>} attributes @param {import('./dom.mjs').Children} children */
const svg = (tag, attributes, ...children) => filled(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

/** @param {Series} series @param {Bar} bar */
const shown = ({ format = number }, { value, is_cut }) => (value === null ? 'unknown' : format(value) + (is_cut ? '+' : ''));

/** @param {Series} series @param {string[]} times */
function line(series, times) {
  const values = series.bars.map((bar) => bar.value ?? 0);
  const [highest, is_cut] = [Math.max(...values), series.bars.some((bar) => bar.is_cut)];
  const sum = values.reduce((a, b) => a + b);
  const peak = shown(series, { value: highest, is_cut });
  const summary = series.is_level ? `at most ${peak}` : `${shown(series, { value: sum, is_cut })} since ${times[0]}${sum ? `, peak ${peak}` : ''}`;
  const shapes = series.bars.map((bar, at) => {
    // A single failure beside thousands must still be seen.
    const height = bar.value ? Math.max(5, (100 * bar.value) / highest) : 0;
    return [
      svg('rect', { x: at + 0.08, width: 0.84, y: 100 - height, height, class: bar.is_cut ? 'cut' : '' }),
      svg('rect', { x: at, width: 1, height: 100, class: 'hover' }, svg('title', {}, `${times[at]}: ${shown(series, bar)}`)),
    ];
  });
  const box = { viewBox: `0 0 ${values.length} 100`, preserveAspectRatio: 'none', role: 'img', 'aria-label': `${series.name}: ${summary}` };
  return [
    h('div', { class: 'label' }, h('strong', {}, series.name), h('span', { class: 'quiet' }, summary)),
    svg('svg', { ...box, class: series.tone }, shapes),
  ];
}

/** @param {string} name @param {Bars} bars @param {(Series | Missing)[]} all */
export function chart(name, bars, all) {
  const times = Array.from({ length: bars.count }, (_, at) => clock((bars.first + at * bars.seconds) * 1000));
  const known = all.filter((it) => 'bars' in it);
  const missing = all.filter((it) => 'missing' in it);
  const why = (/** @type {Missing} */ it) => quiet(h('strong', {}, `${it.name}: `), it.missing);
  const axis = [times[0], times[bars.count / 3], times[(2 * bars.count) / 3], 'now'].map((time) => h('span', {}, time));
  const rows = times.map((time, at) => [time, ...known.map((series) => shown(series, series.bars[at]))]);
  return [
    known.length > 0 && h('div', { class: 'chart' }, known.map((series) => line(series, times)), h('div', { class: 'axis quiet' }, axis)),
    missing.length > 0 && details(`${name} missing`, `Not shown: ${missing.map((it) => it.name.toLowerCase()).join(', ')}`, missing.map(why)),
    known.length > 0 && details(name, 'The numbers', table(['From', ...known.map((it) => it.name)], rows.reverse(), '')),
  ];
}
