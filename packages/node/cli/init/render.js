'use strict';

// Turns the templates into a project's texts. scripts/dev/bundle-init explains the templates.

const { existsSync, readFileSync } = require('node:fs');
const { basename, dirname, resolve } = require('node:path');

/** @import { Origin } from './origin.js' */
/** @typedef {{ name: string, language: string, tool: string, source: string, store: string }} Choices */

/**
 * The text of each file by its path, the paths that files of `make dist` get in the project, and the next commands.
 * @typedef {{ files: Map<string, string>, vendor: string[], next: string }} Project
 */

/** @type {(choices: Choices, origin: Origin, destination: string) => Project} */
function render({ name, language, tool, source, store }, origin, destination) {
  const words = [language, tool, source, `on-${store}`];
  const cargoConfig = `${destination}/.cargo/config.toml`;
  if (existsSync(cargoConfig) && !readFileSync(cargoConfig).includes('test-stack')) words.push('own-cargo-config');
  if (origin.url?.startsWith('file:')) words.push('local-clone');
  if (language === 'rust' && isInWorkspace(resolve(destination))) words.push('in-workspace');
  const values = { name, Name: name.replace(/(?:^|-)(.)/g, (_, letter) => letter.toUpperCase()) };
  return renderTemplates(['common/', `${language}/`, `${tool}/`], words, values, origin);
}

/**
 * Renders the templates whose paths start with one of `prefixes`.
 * @type {(prefixes: string[], words: string[], values: Record<string, string>, origin: Origin) => Project}
 */
function renderTemplates(prefixes, words, values, { dist, url = '', commit = '' }) {
  const templates = JSON.parse(readFileSync(`${__dirname}/templates.json`, 'utf8'));
  words = [...words, dist ? 'dist' : 'git', commit && 'pinned'];
  values = { ...values, url, commit };
  const settings = [...fill(templates.values, words, values).matchAll(/^(\w+)=(.*)/gm)].map(([, key, value]) => [key, value]);
  values = { ...Object.fromEntries(settings), ...values };

  const files = new Map();
  for (const prefix of prefixes) {
    for (const key of Object.keys(templates).filter((key) => key.startsWith(prefix))) {
      const [path, text] = [key.slice(key.indexOf('/') + 1), fill(templates[key], words, values)];
      if (text.trim()) files.set(path, (files.get(path) ?? '') + text);
    }
  }
  const next = files.get('NEXT');
  files.delete('NEXT');
  const vendor = settings.filter(
    ([key, file]) => key === 'vendor' || (key === 'vendor_if_present' && existsSync(`${dist}/${basename(file)}`)),
  );
  return { files, vendor: vendor.map(([, file]) => file), next };
}

/** @type {(folder: string) => boolean} */
function isInWorkspace(folder) {
  const parent = dirname(folder);
  if (parent === folder) return false;
  const manifest = `${parent}/Cargo.toml`;
  return (existsSync(manifest) && readFileSync(manifest).includes('[workspace]')) || isInWorkspace(parent);
}

/** @type {(template: string, words: string[], values: Record<string, string>) => string} */
function fill(template, words, values) {
  /** @type {boolean[]} */
  const conditions = [];
  let text = '';
  for (const line of template.split(/(?<=\n)/)) {
    const [mark, keyword, ...wanted] = line.trim().split(/\s+/);
    if (mark !== '%%') text += conditions.every(Boolean) ? line : '';
    else if (keyword === 'if') conditions.push(wanted.some((word) => words.includes(word)));
    else if (keyword === 'else') conditions.push(!conditions.pop());
    else conditions.pop();
  }
  return text.replace(/@@(\w+)@@/g, (whole, key) => values[key] ?? whole);
}

module.exports = { render, renderTemplates };
