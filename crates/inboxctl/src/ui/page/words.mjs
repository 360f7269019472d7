// Numbers, times and reasons, as people say them.

/** @import {Count} from './api.mjs' */

/** `12,345`. The first use of Intl would delay the page. @param {number} value */
export const number = (value) => String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',');

/** `1 message`, `2 messages`. @param {number} count @param {string} one */
export const counted = (count, one, many = `${one}s`) => `${number(count)} ${count === 1 ? one : many}`;

/** @param {Count} count */
export const amount = (count) => count.exactly ?? count.at_least ?? count.about ?? 0;

/** `10,000+` if there may be more. @param {Count} count */
export const figure = (count) => number(amount(count)) + (count.exactly === undefined ? '+' : '');

/** In the reader's time zone. @param {string | number} time */
export function when(time) {
  const [, month, day, year, hour] = new Date(time).toString().split(' ');
  return `${Number(day)} ${month} ${year}, ${hour}`;
}

/** @param {number} milliseconds */
export const clock = (milliseconds) => new Date(milliseconds).toTimeString().slice(0, 5);

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return counted(Math.max(0, Math.round(seconds)), 'second');
  if (seconds < 7200) return counted(Math.round(seconds / 60), 'minute');
  return seconds < 172_800 ? counted(Math.round(seconds / 3600), 'hour') : counted(Math.round(seconds / 86_400), 'day');
}

/** @param {string} time */
export const ago = (time) => `${duration((Date.now() - Date.parse(time)) / 1000)} ago`;

/** The name at the end of an ARN. @param {string} arn */
export const nameOf = (arn) => arn.slice(arn.lastIndexOf(':') + 1);

/** What the outcomes of the failure log mean. @type {Record<string, string>} */
export const OUTCOMES = {
  poison: 'It cannot succeed as it is: the message or the handler must change, unless the error names a call to resolve.',
  mismatch: 'Another message with the same key and different content was processed, so this one is refused.',
  unknown: 'The connection was lost during the commit. The message may still have been processed; if so, it is not processed again.',
};

export const WHO_LOGS = 'Consumers write the failure log if they have LAMBDA_INBOX_FAILURE_LOG=on, but not while the database is down.';

export const NO_LOG = `No failure reasons are available, because the failure log is empty. ${WHO_LOGS} The consumer's own log has all reasons.`;

/** The outbox's alarm rings after as long. @param {import('./api.mjs').Status['outbox']} outbox */
export const isStuck = ({ parked, oldest_at }) => amount(parked) > 0 || (oldest_at !== null && Date.now() - Date.parse(oldest_at) > 600_000);

/** In the order of their first items. @template T @param {T[]} items @param {(item: T) => string} name @returns {T[][]} */
export function grouped(items, name) {
  const groups = new Map();
  for (const item of items) {
    const key = name(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return [...groups.values()];
}
