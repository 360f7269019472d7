'use strict';

// Writes a project: all of its files, or none.

const { execFileSync } = require('node:child_process');
const { existsSync, lstatSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } = require('node:fs');
const { basename, dirname, join, resolve } = require('node:path');

/** We unpack these. Each holds one folder, whose name is the archive's without this ending. */
const ARCHIVE = /\.(crate|tar\.gz)$/;

/**
 * Returns the paths of the project's files. `remedy` is the advice if some of them exist.
 * @type {(folder: string, texts: Map<string, string>, dist: string, vendor: string[], remedy: string) => string[]}
 */
function write(folder, texts, dist, vendor, remedy) {
  const files = new Map([...texts].map(([path, text]) => [path, Buffer.from(text)]));
  const archives = new Set();
  for (const target of vendor) {
    const name = basename(target);
    if (!existsSync(join(dist, name))) throw new Error(`${dist} lacks ${name}: give --from a folder with the files of \`make dist\``);
    const path = target.replace(ARCHIVE, '');
    files.set(path, readFileSync(join(dist, name)));
    if (ARCHIVE.test(name)) archives.add(path);
  }
  const paths = [...files.keys()].sort();
  for (const path of paths) checkFolder(dirname(resolve(folder, path)));
  const taken = paths.filter((path) => isTaken(resolve(folder, path), files.get(path)));
  if (taken.length) throw new Error(`this command never overwrites files, and the folder has ${taken.join(', ')}: ${remedy}`);

  const made = [];
  try {
    for (const [path, bytes] of files) {
      const file = resolve(folder, path);
      if (existsSync(file)) continue;
      made.push(mkdirSync(dirname(file), { recursive: true }) ?? file);
      if (archives.has(path)) execFileSync('tar', ['-xzf', '-'], { cwd: dirname(file), input: bytes, stdio: 'pipe' });
      else writeFileSync(file, bytes, { flag: 'wx' });
    }
  } catch (error) {
    for (const path of made) rmSync(path, { recursive: true, force: true });
    throw error;
  }
  return paths;
}

/** @type {(folder: string) => void} */
function checkFolder(folder) {
  if (!existsSync(folder) && dirname(folder) !== folder) checkFolder(dirname(folder));
  else if (!statSync(folder).isDirectory()) throw new Error(`${folder} is a file: name a new folder`);
}

/**
 * A file that has these bytes already is no obstacle.
 * @type {(file: string, bytes?: Buffer) => boolean}
 */
function isTaken(file, bytes) {
  const found = existsSync(dirname(file)) && lstatSync(file, { throwIfNoEntry: false });
  return found ? !(found.isFile() && bytes?.equals(readFileSync(file))) : false;
}

module.exports = { write };
