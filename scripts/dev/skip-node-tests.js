'use strict';

// test-last-release preloads this file to skip single tests of Node's test files, because Node 20 has no --test-skip-pattern.

const { appendFileSync } = require('node:fs');

/** @type {{ file: string, test?: string }[]} */
const entries = require('../../released/skipped-tests.json');
const skips = entries.filter(({ file }) => process.argv[1]?.endsWith(`/${file}`));

if (skips.length > 0) {
  const runner = require('node:test');
  const { test } = runner;

  /** @type {(name: string, ...rest: any[]) => Promise<void>} */
  const testUnlessSkipped = (name, ...rest) => {
    const skip = skips.find((entry) => entry.test === name);
    if (!skip) return test(name, ...rest);
    // The script reads this file to find entries that match no test.
    appendFileSync(String(process.env.SKIPPED_IN_NODE), `${skip.file} ${name}\n`);
    return test.skip(name);
  };
  Object.assign(runner, { test: testUnlessSkipped });
}
