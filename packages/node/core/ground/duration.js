'use strict';

// Reads durations such as `14d` and `1d 12h`.

/** @type {Record<string, number>} */
const UNIT_SECONDS = { d: 86_400, h: 3600, m: 60, s: 1 };

/**
 * Returns at most 100 years. `name` is the setting's name for the error.
 * @type {(text: unknown, name: string) => number}
 */
function secondsOf(text, name) {
  if (typeof text !== 'string' || !/^ *(\d+[dhms] *)+$/.test(text)) {
    throw new TypeError(`${name} must be a text such as 14d, 36h or 1d 12h; the units are d, h, m and s`);
  }
  const sum = [...text.matchAll(/(\d+)([dhms])/g)].reduce((sum, [, number, unit]) => sum + Number(number) * UNIT_SECONDS[unit], 0);
  return Math.min(sum, 36_500 * UNIT_SECONDS.d);
}

module.exports = { secondsOf };
