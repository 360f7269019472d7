// Collects what the database knows about a message, under all of its IDs.

import { ask, tryToAsk } from './api.mjs';

/**
 * @import {BlockingCall, Call, Explanation, Key, Parked, Published, Try} from './api.mjs'
 * @typedef {Explanation & {seconds: number, searched: Set<string>, published: Map<Key, Published | Error>, parked: Parked | Error,
 *   blocking: {calls: BlockingCall[], has_more: boolean} | Error}} Story `searched` has the IDs that were looked up.
 */

/** One consumer can have the same ID from several sources. Those are different messages. @param {Key | Try | Call} item */
export const placeOf = (item) => JSON.stringify([item.consumer, ('message_source' in item ? item.message_source : item.source) ?? 'sqs']);

/** @param {string} id @param {number} seconds The time limit for each table that must be scanned. @returns {Promise<Story>} */
export async function findStory(id, seconds) {
  const [found, parked, blocking] = await Promise.all([ask({ explain: { id, seconds } }), tryToAsk({ glance: { id } }), tryToAsk('calls')]);
  /** @type {Story} */
  const story = { ...found, seconds, searched: new Set([id]), published: new Map(), parked, blocking };
  await complete(story);
  return story;
}

/** Adds what is stored under further IDs of the same message, which its copy in a DLQ has revealed. @param {Story} story @param {string[]} ids */
export async function extendStory(story, ids) {
  const known = idsOf(story);
  for (const id of new Set(ids.filter((id) => !known.includes(id)))) {
    merge(story, await ask({ explain: { id, seconds: story.seconds } }));
    story.searched.add(id);
  }
  await complete(story);
}

/** Returns all keys and MessageIds that the message is known by. @param {Story} story */
export function idsOf({ searched, keys, failures }) {
  const stored = [...keys, ...failures].flatMap((item) => [item.message_id, item.transport_message_id]);
  return [...new Set([...searched, ...stored])].filter((id) => id !== null);
}

/** @param {Story} story */
async function complete(story) {
  const { keys, failures, calls, seconds, published } = story;
  // The search ends at the first table that has a key. Another consumer may have its key in the other table.
  for (const consumer of new Set([...failures, ...(calls ?? [])].map((item) => item.consumer))) {
    if (keys.length === 0 || story.keys.some((key) => key.consumer === consumer)) continue;
    merge(story, await ask({ explain: { id: keys[0].message_id, consumer, seconds } }));
  }
  for (const key of story.keys.filter((key) => !published.has(key))) published.set(key, await tryToAsk({ overview: { published: key } }));
}

/** @param {Story} story @param {Explanation} more */
function merge(story, more) {
  story.keys = union(story.keys, more.keys, (key) => `${placeOf(key)} ${key.message_id} ${key.processed_at}`);
  story.failures = union(story.failures, more.failures, JSON.stringify).sort((a, b) => b.failed_at.localeCompare(a.failed_at));
  story.calls &&= union(story.calls, more.calls ?? [], (call) => `${call.consumer} ${call.attempt}`);
  story.outbox ??= more.outbox;
  story.keys_searched_back_to ??= more.keys_searched_back_to;
  story.failures_searched_back_to ??= more.failures_searched_back_to;
}

/** @template T @param {T[]} first @param {T[]} second @param {(item: T) => string} identity */
function union(first, second, identity) {
  const known = new Set(first.map((item) => identity(item)));
  return [...first, ...second.filter((item) => !known.has(identity(item)))];
}

/**
 * A key has the time when its transaction began, so it is older than the calls that the transaction has made.
 * @param {Key} key @param {Story} story
 */
export function processedAt(key, { calls }) {
  const own = (calls ?? []).filter((call) => placeOf(call) === placeOf(key));
  return own.reduce((time, call) => (call.started_at > time ? call.started_at : time), key.processed_at);
}
