'use strict';

// Finds a block of the manual by its marker, like the finder for Python.

const { execFileSync } = require('node:child_process');
const { readFileSync } = require('node:fs');
const { join } = require('node:path');

const ROOT = join(__dirname, '../..');

/** Returns the code of the block below the marker. @param {string} name */
exports.marked = (name) => {
  const marker = `<!-- test: ${name} -->`;
  const page = execFileSync('git', ['grep', '--untracked', '-lF', marker, '--', '*.md'], { cwd: ROOT, encoding: 'utf8' }).trim();
  const block = readFileSync(join(ROOT, page), 'utf8').split(marker)[1].split('```')[1];
  return block.slice(block.indexOf('\n') + 1);
};
