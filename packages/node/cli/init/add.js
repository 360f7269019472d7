'use strict';

// The command `add`. inboxctl and the Python package have it too, with the same results.

const { existsSync, readFileSync, statSync } = require('node:fs');
const { dirname, join } = require('node:path');
const { parseArgs } = require('node:util');
const { describeConsumer } = require('./consumer');
const { findOrigin } = require('./origin');
const { renderTemplates } = require('./render');
const { write } = require('./write');

const TEMPLATES = ['sam/inbox.yaml', 'sam/alarms.yaml', 'sam/operate/', 'add/'];

/**
 * Returns the exit code.
 * @type {(args: string[], usage: (problem: string) => number) => number}
 */
function add(args, usage) {
  const text = /** @type {const} */ ({ type: 'string', multiple: false });
  const options = { template: text, function: text, 'publish-to': /** @type {const} */ ({ type: 'string', multiple: true }), from: text };
  const { values: given, positionals } = parseArgs({ args, options, allowPositionals: true });
  const [name] = positionals;
  if (positionals.length !== 1) return usage('add takes the name that your handler passes to its inbox');
  if (!/^[\w.:/-]{1,128}$/.test(name)) return usage("a consumer's name has up to 128 letters, digits and - _ . : /");
  const template = given.template ?? ['template.yaml', 'template.yml', 'template.json'].find(existsSync) ?? 'template.yaml';
  if (!statSync(template, { throwIfNoEntry: false })?.isFile()) {
    throw new Error(`${template} was not found: run this in your SAM project's folder, or give --template`);
  }
  const content = new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(template));
  const { words, values } = describeConsumer(content, given.function, given['publish-to'] ?? []);
  const origin = findOrigin(given.from);
  const { files, vendor, next } = renderTemplates(TEMPLATES, words, { ...values, name, template }, origin);
  const folder = join(dirname(template), 'inbox');
  if (existsSync(join(folder, 'inbox.yaml'))) console.log(`Kept the existing files in ${folder}.`);
  else console.log([`Wrote ${folder}:`, ...write(folder, files, origin.dist ?? '', vendor, 'rename or remove them')].join('\n  '));
  process.stdout.write(`\n${next}`);
  return 0;
}

module.exports = { add };
