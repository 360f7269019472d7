// Helps somebody who does not know how keys are spelt.

import { ask } from './api.mjs';
import { addressOf, h, later, link, p } from './dom.mjs';
import { grouped } from './words.mjs';

/** @import {Key} from './api.mjs' */

/** For a key that was opened in the place of another spelling: that spelling. @type {Map<string, string>} */
export const askedInstead = new Map();

/** Each number that was typed, in the form of a real key: `order 7` and `ORD-0123` give `ORD-7` and `ORD-0007`. @param {string} typed @param {string} key */
function guesses(typed, key) {
  const [, before, digits, after] = key.match(/^(.*?)(\d+)(\D*)$/s) ?? [];
  const numbers = (digits && typed.match(/\d+/g)?.slice(0, 5)) || [];
  return numbers.flatMap((it) => [it, it.padStart(digits.length, '0')]).map((it) => before + it + after);
}

/** Without capitals, signs and leading zeros. @param {string} text */
const bare = (text) => text.toLowerCase().match(/\p{L}+|\d+/gu)?.map((it) => it.replace(/^0+(?=\d)/, '')).join(' ');

/** Whether the consumer has chosen it, and not SQS or an outbox. @param {Key} key */
const isOwn = (key) => key.message_id !== key.transport_message_id && key.source !== 'outbox' && key.source !== 'sqs';

/** One key of the form that most have. @param {Key[]} keys */
const typical = (keys) => grouped(keys, (key) => key.message_id.replace(/[\w-]*\d[\w-]*/g, '#')).sort((a, b) => b.length - a.length)[0][0];

/** Opens a key that differs from what was typed only in its spelling. Otherwise it names similar ones, and examples. @param {string} asked */
export function examples(asked) {
  /** @type {HTMLElement} */
  const box = later('', 'Example keys could not be loaded', async () => {
    /** @type {Key[]} */
    const keys = await ask({ overview: 'newest_keys' });
    const typed = asked.normalize('NFKC');
    const guessed = (/** @type {Key[]} */ like) => like.filter(isOwn).flatMap((key) => guesses(typed, key.message_id));
    /** @type {string[]} */
    const known = await ask({ overview: { known_keys: guessed(keys) } });
    const same = known.filter((id) => id !== asked && bare(id) === bare(typed));
    if (same.length === 1 && box.isConnected) {
      askedInstead.set(same[0], asked);
      location.replace(addressOf(same[0]));
    }
    // No index tells if the time-ordered table has a key.
    const similar = [...new Set([...known, ...guessed(keys.filter((key) => key.layout !== 'keyed'))])].filter((id) => id !== asked);
    const isNamed = (/** @type {string} */ id) => Number(bare(typed)?.includes(bare(id)?.split(' ')[0] ?? '') ?? false);
    similar.sort((a, b) => isNamed(b) - isNamed(a));
    const line = (/** @type {Key} */ key) =>
      h('li', {}, `${key.consumer}: `, link(key.message_id),
        !isOwn(key) && h('span', { class: 'quiet' }, ' This is a technical id. An order number is found only if the consumer uses it as its key.'));
    return [
      similar.length > 0 && p(h('strong', {}, 'Did you mean '), similar.slice(0, 5).map((id, at) => [at > 0 && ' or ', link(id)]), '?'),
      keys.length > 0 && [p('Keys look like this:'), h('ul', {}, grouped(keys, (key) => key.consumer).map(typical).map(line))],
    ];
  });
  return box;
}
