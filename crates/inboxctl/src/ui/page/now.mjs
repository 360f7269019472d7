// The view "Now": what each consumer did lately, and what needs somebody.

import { setup, tryToAsk } from './api.mjs';
import { chart } from './chart.mjs';
import { doctor, isIncomplete } from './doctor.mjs';
import { button, card, code, draw, h, p, problem, quiet, repeat, row, sign, visible } from './dom.mjs';
import { WHO_LOGS, ago, amount, clock, counted, duration, figure, isStuck, number, when } from './words.mjs';

/**
 * @import {Activity, Bars, Count, Metrics, Parked, Queue, Report, Status} from './api.mjs'
 * @import {Child, Tone} from './dom.mjs'
 * @import {Bar, Missing, Series} from './chart.mjs'
 * @typedef {{bars: Bars, status: Status, activity: Activity | Error, queues: Map<string, Queue | Error>,
 *   metrics: Map<string, Metrics | Error>, parked?: Parked | Error, report?: Report | Error, checkedAt?: number}} Known
 */

const SPANS = {
  '30 minutes': { seconds: 60, count: 30 },
  '6 hours': { seconds: 600, count: 36 },
  '24 hours': { seconds: 3600, count: 24 },
};

/** Pauses in seconds. CloudWatch has one value a minute and charges for each request, and the doctor takes a while. */
const [DATABASE, CLOUDWATCH, DOCTOR, DOCTOR_RETRY] = [5, 60, 300, 60];

/** @param {string} chosen */
export function now(chosen) {
  const span = /** @type {keyof typeof SPANS} */ (Object.hasOwn(SPANS, chosen) ? chosen : '30 minutes');
  const { seconds, count } = SPANS[span];
  const [box, trouble] = [h('div', { 'aria-busy': 'true' }, quiet('Loading…')), h('div')];
  /** @type {Omit<Known, 'status' | 'activity'> & Partial<Known>} */
  const known = { bars: { first: 0, seconds, count }, queues: new Map(), metrics: new Map() };
  const show = () => {
    const { status, activity } = known;
    if (!status || !activity) return;
    draw(box, everything({ ...known, status, activity }));
    box.removeAttribute('aria-busy');
  };
  const lastBars = () => ({ first: (Math.floor(Date.now() / 1000 / seconds) - count + 1) * seconds, seconds, count });
  /** CloudWatch's answers with the time of their first bar. @type {Map<string, [number, Metrics | Error]>} */
  const fetched = new Map();
  const align = () => fetched.forEach(([first, it], name) => known.metrics.set(name, shifted(it, (known.bars.first - first) / seconds)));
  /** The requests that have failed last time, and when one of them last succeeded again. */
  const failing = new Set();
  let recoveredAt = 0;
  /** @param {string | object} question */
  const poll = async (question) => {
    const answer = await tryToAsk(question);
    if (answer instanceof Error) failing.add(JSON.stringify(question));
    else if (failing.delete(JSON.stringify(question))) recoveredAt = Date.now();
    return answer;
  };

  repeat(box, DATABASE, async () => {
    const bars = lastBars();
    const [status, activity] = await Promise.all([poll('status'), tryToAsk({ overview: { activity: bars } })]);
    if (status instanceof Error) {
      if (!known.status) draw(box);
      box.removeAttribute('aria-busy');
      const queues = [...known.queues.values()].map((queue) => queueLine(queue, undefined));
      return draw(trouble, card('bad', problem('The status could not be loaded', status), queues, known.status && quiet('The data below is out of date.')));
    }
    draw(trouble);
    Object.assign(known, { bars, status, activity });
    align();
    show();
    known.parked = await tryToAsk({ glance: {} });
    show();
  });
  for (const consumer of setup.with_queue) {
    repeat(box, DATABASE, async () => {
      known.queues.set(consumer, await poll({ queue: { consumer } }));
      show();
    });
  }
  for (const consumer of new Set([...setup.with_queue, ...setup.with_function])) {
    repeat(box, CLOUDWATCH, async () => {
      const bars = lastBars();
      fetched.set(consumer, [bars.first, await tryToAsk({ metrics: { consumer, bars } })]);
      align();
      show();
    });
  }
  const checkIfDue = async () => {
    const { report, checkedAt = 0 } = known;
    const age = (Date.now() - checkedAt) / 1000;
    const isDue = isIncomplete(report) ? age > DOCTOR_RETRY || recoveredAt > checkedAt : age > DOCTOR;
    if (!isDue || !box.isConnected) return;
    Object.assign(known, { checkedAt: Date.now(), report: await tryToAsk('doctor') });
    show();
  };
  // The doctor makes many requests, so it lets the others go first.
  setTimeout(repeat, 500, box, 1, checkIfDue, DOCTOR);
  const choose = (/** @type {string} */ name) =>
    button(name, () => (location.hash = `#/now/${encodeURIComponent(name)}`), { 'aria-pressed': String(name === span) });
  return [row(h('h1', {}, 'Now'), Object.keys(SPANS).map(choose)), trouble, box];
}

/** @param {Metrics | Error} metrics @param {number} by @returns {Metrics | Error} */
function shifted(metrics, by) {
  if (metrics instanceof Error) return metrics;
  return Object.fromEntries(Object.entries(metrics).map(([name, values]) => [name, values.map((_, at) => values[at + by] ?? null)]));
}

/** @param {Known} known */
function everything(known) {
  const { status, activity } = known;
  const failing = activity instanceof Error ? status.failures.map((it) => it.consumer) : Object.keys(activity.failed);
  const names = [...new Set([...status.consumers.map((it) => it.consumer), ...failing, ...setup.with_queue, ...setup.with_function])].sort();
  names.sort((a, b) => compareUrgency(b, a, known));
  return [
    h('div', { class: 'tiles' }, tiles(known)),
    activity instanceof Error && problem('The chart could not be loaded from the database', activity),
    known.parked instanceof Error && problem('Parked records could not be counted', known.parked),
    names.map((name) => consumerCard(name, known)),
    names.length === 0 && card('unknown', 'No consumer has processed a message yet.'),
    quiet(`Updated ${when(status.now)}, and every few seconds.`),
    known.report && doctor(known.report, known.checkedAt ?? 0),
  ];
}

/**
 * Messages that wait for an operator count most, and then a queue that cannot be read. Failed attempts count least,
 * because they may have succeeded since, and because a timeout or a crash is not logged as one.
 * @param {string} a @param {string} b @param {Known} known
 */
function compareUrgency(a, b, { status, queues, parked }) {
  const records = parked instanceof Error ? [] : (parked?.counts.filter((it) => ['parked', 'stored'].includes(it.status)) ?? []);
  const [first, second] = [a, b].map((name) => {
    const queue = queues.get(name);
    const dead = queue instanceof Error ? 0 : (queue?.dead?.count ?? 0);
    const stuck = dead + sum(records.filter((it) => it.consumer === name).map((it) => amount(it.count)));
    return [stuck, Number(queue instanceof Error), sum(status.failures.filter((it) => it.consumer === name).map((it) => it.count))];
  });
  return first.map((value, at) => value - second[at]).find(Boolean) ?? 0;
}

/** @param {string} name @param {Tone} tone @param {string} value @param {string} note @param {string} view */
function tile(name, tone, value, note, view = '') {
  const content = [h('span', {}, name), h('strong', {}, sign(tone), value), h('span', { class: 'quiet' }, note)];
  return view ? h('a', { class: 'tile', href: `#/${view}` }, content) : h('div', { class: 'tile' }, content);
}

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** @param {Known} known */
function tiles({ status, queues, parked, report, checkedAt = 0 }) {
  const failed = sum(status.failures.map((it) => it.count));
  const answered = [...queues.values()].flatMap((it) => (it instanceof Error ? [] : [it]));
  // Several queues may share a dead-letter queue.
  const dead = new Map(answered.flatMap((it) => (it.dead ? [[it.dead.name, it.dead.count]] : [])));
  const letters = sum([...dead.values()]);
  const isDeadKnown = dead.size > 0 && answered.length === setup.with_queue.length;
  const isDeadPartial = letters === 0 && (setup.may_have_other_queues || status.consumers.some((it) => !setup.with_queue.includes(it.consumer)));
  /** @type {(name: string, kind: string, meaning: string) => HTMLElement | false} */
  const records = (name, kind, meaning) => {
    const counts = parked instanceof Error ? [] : (parked?.counts.filter((it) => it.status === kind) ?? []);
    return counts.length > 0 && tile(name, 'bad', number(sum(counts.map((it) => amount(it.count)))), meaning, 'failures');
  };
  const { outbox } = status;
  const findings = report instanceof Error ? undefined : report?.findings.filter((it) => it.severity !== 'note');
  return [
    status.is_failure_log_used
      ? tile('Failed attempts', failed ? 'bad' : 'unknown', failed > 10_000 ? '10,000+' : number(failed), 'recorded in the last hour', 'failures')
      : tile('Failed attempts', 'unknown', 'unknown', 'the failure log is empty or off', 'failures'),
    isDeadKnown || letters
      ? tile('DLQ messages', letters ? 'bad' : isDeadPartial ? 'unknown' : 'good', number(letters), isDeadPartial ? "some consumers' queues are not known" : 'no longer retried by SQS', 'failures/letters')
      : tile('DLQ messages', 'unknown', 'unknown', setup.with_queue.length ? 'see the queue below' : 'start the page with --queue', 'failures'),
    records('Parked records', 'parked', 'they need manual action'),
    records('Stored records', 'stored', 'they are retried automatically'),
    tile(
      'Outbox',
      isStuck(outbox) ? 'bad' : outbox.oldest_at ? 'unknown' : 'good',
      amount(outbox.parked) ? `${figure(outbox.parked)} parked` : `${figure(outbox.waiting)} waiting`,
      outbox.oldest_at ? `oldest: ${ago(outbox.oldest_at)}` : 'all messages were sent',
      'outbox',
    ),
    findings && (findings.length > 0 || !isIncomplete(report))
      ? tile('Settings', findings.length ? 'bad' : 'good', counted(findings.length, 'problem'), `as of ${clock(checkedAt)}, see below`)
      : tile('Settings', 'unknown', 'unknown', report ? 'see below' : 'checking…'),
  ];
}

/** @param {string} name @param {Known} known */
function consumerCard(name, known) {
  const newest = known.status.consumers.filter((it) => it.consumer === name).map((it) => it.newest_at).sort().pop();
  const metrics = known.metrics.get(name);
  const oldest = metrics instanceof Error ? undefined : metrics?.oldest?.slice(-5).filter((it) => it !== null).pop();
  return card(
    '',
    row(h('h2', {}, visible(name)), h('span', { class: 'quiet' }, newest ? `last message processed ${ago(newest)}` : 'no processed message is known under this name')),
    queueLine(known.queues.get(name), oldest),
    chart(name, known.bars, series(name, known)),
    metrics instanceof Error && problem('CloudWatch could not be queried', metrics),
  );
}

/** @param {Queue | Error | undefined} queue @param {number | undefined} oldest @returns {Child} */
function queueLine(queue, oldest) {
  if (!queue) return null;
  if (queue instanceof Error) return problem('SQS could not be queried', queue);
  return p(
    'Queue ', code(queue.name), ': ', h('strong', {}, `${number(queue.waiting)} waiting`), `, ${number(queue.hidden)} in flight or waiting for a retry. `,
    oldest !== undefined && queue.waiting + queue.hidden > 0 && ['The oldest message is ', h('strong', {}, duration(oldest)), ' old. '],
    // Other queues may share the DLQ, and SQS counts only its total.
    queue.dead ? ['The DLQ ', code(queue.dead.name), ` has ${counted(queue.dead.count, 'message')} in total.`] : 'It has no dead-letter queue.',
  );
}

/**
 * The database stops counting in a busy bar, and CloudWatch lags by minutes. Neither counts too much, so the higher figure is nearer.
 * @param {Count[] | undefined} counts @param {(number | null)[] | undefined} metric @param {Bars} bars @returns {Bar[]}
 */
function higher(counts, metric, bars) {
  return Array.from({ length: bars.count }, (_, at) => {
    const [count, other] = [counts?.[at] ?? { exactly: 0 }, metric?.[at] ?? 0];
    return { value: Math.max(amount(count), other), is_cut: count.exactly === undefined && other <= amount(count) };
  });
}

/** A consumer has keys in both tables while it moves from one to the other. @param {(Count[] | undefined)[]} both @returns {Count[] | undefined} */
function added([a, b]) {
  if (!a || !b) return a ?? b;
  return a.map((it, at) => ({ [it.exactly === undefined || b[at].exactly === undefined ? 'at_least' : 'exactly']: amount(it) + amount(b[at]) }));
}

/** @param {string} name @param {Known} known @returns {(Series | Missing)[]} */
function series(name, { bars, activity, metrics: all }) {
  const answer = all.get(name);
  const metrics = answer instanceof Error ? undefined : answer;
  const has = (/** @type {string} */ what) => metrics?.[what]?.some((it) => it !== null) ?? false;
  const isCounted = ['booked', 'duplicates', 'failed'].some(has);
  /** @param {keyof Activity} what */
  const own = (what) => (activity instanceof Error || !Object.hasOwn(activity[what], name) ? undefined : activity[what][name]);
  const hasCounts = !(activity instanceof Error);
  const booked = higher(added([own('booked'), own('booked_by_time')]), metrics?.booked, bars);
  const noCounts = metrics ? 'CloudWatch has no counts for this period.' : 'CloudWatch has not responded.';
  const noFunction = setup.with_function.includes(name) ? noCounts : `CloudWatch counts them: start the page with --consumer-function ${name}=FUNCTION.`;
  /** @type {(Series | Missing)[]} */
  const rows = [];
  if (hasCounts || isCounted) rows.push({ name: 'Processed', tone: 'good', bars: booked });
  if (booked.some((bar) => bar.is_cut)) rows.push({ name: 'Exact counts', missing: `pale bars may be higher, because the database counts 2,000 at most. ${noFunction}` });
  rows.push(
    isCounted
      ? { name: 'Duplicates skipped', tone: 'unknown', bars: higher(undefined, metrics?.duplicates, bars) }
      : { name: 'Duplicates', missing: `they are not recorded in the database. ${noFunction}` },
    own('failed') || isCounted
      ? { name: 'Failed attempts', tone: 'bad', bars: higher(own('failed'), metrics?.failed, bars) }
      : { name: 'Failures', missing: `none were recorded in this period. ${WHO_LOGS}` },
  );
  const level = (/** @type {string} */ what) => (metrics?.[what] ?? []).map((value) => ({ value }));
  if (has('waiting')) rows.push({ name: 'Waiting in the queue', tone: 'unknown', bars: level('waiting'), is_level: true });
  if (has('oldest')) rows.push({ name: 'Age of the oldest', tone: 'unknown', bars: level('oldest'), is_level: true, format: duration });
  else if (!setup.with_queue.includes(name)) rows.push({ name: 'Queue and oldest message', missing: `start the page with --queue ${name}=QUEUE.` });
  else if (metrics) rows.push({ name: 'Oldest message', missing: 'CloudWatch has no data for this period.' });
  return rows;
}
