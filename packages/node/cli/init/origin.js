'use strict';

// Where a new project gets lambda-inbox from, because it is on no registry.

const { existsSync, readFileSync } = require('node:fs');
const { dirname, join, resolve } = require('node:path');
const { pathToFileURL } = require('node:url');

/** @typedef {{ dist?: string, url?: string, commit?: string }} Origin The folder of `make dist`, or else a git URL. */

/** The groups are the scheme, the login, the host with the path, and the commit. */
const GIT_URL = /^(?:git\+)?(https?|ssh|git|file):\/\/(?:([^/]*)@)?([\w.:~%+/-]+)(?:\?[^#@]*)?(?:#([\w./-]+))?$/;

/** @type {(from?: string) => Origin} */
function findOrigin(from) {
  const place = from ?? installedFrom() ?? process.env.INBOX_REPO;
  if (!place)
    throw new Error(
      'cannot locate lambda-inbox: give --from its git URL or the output folder of `make dist`, or export either as INBOX_REPO',
    );
  if (!existsSync(place)) return fromGit(place);
  const isRepository = ['.git', 'HEAD'].some((name) => existsSync(join(place, name)));
  return isRepository ? fromGit(pathToFileURL(place).href) : { dist: place };
}

/** Percent-encodes the characters of a folder's name that GIT_URL refuses, such as accents and brackets. @type {(url: string) => string} */
function encodeFileUrl(url) {
  return url.replace(/[^\w.:~%+/?#=-]+/g, (text) => Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '%$&'));
}

/**
 * Drops the login, which may be a password or a token. Only SSH keeps its user.
 * @type {(place: string) => Origin}
 */
function fromGit(place) {
  const url = /^(git\+)?file:/.test(place) ? encodeFileUrl(place) : place.replace(/^([\w.-]+@[\w.-]+):/, 'ssh://$1/');
  const match = GIT_URL.exec(url);
  if (!match) throw new Error('--from and INBOX_REPO must be a git URL, with an optional #COMMIT, or an existing folder');
  const [, scheme, login, address, commit] = match;
  const user = scheme === 'ssh' && login ? `${login.split(':')[0]}@` : '';
  if (!/^[\w.~%+@-]*$/.test(user)) throw new Error('the user in an SSH URL may contain only letters, digits and . _ ~ % + @ -');
  return { url: `${scheme}://${user}${address}`, commit };
}

/**
 * npm notes in node_modules where each package has come from, also for npx.
 * @type {() => string | undefined}
 */
function installedFrom() {
  const project = /^(.*)[/\\]node_modules[/\\]lambda-inbox[/\\]/.exec(__dirname)?.[1];
  const lock = project && join(project, 'node_modules/.package-lock.json');
  if (!lock || !existsSync(lock)) return undefined;
  const resolved = JSON.parse(readFileSync(lock, 'utf8')).packages?.['node_modules/lambda-inbox']?.resolved;
  if (resolved?.startsWith('file:')) return dirname(resolve(project, resolved.slice('file:'.length)));
  return resolved?.startsWith('git') ? resolved : undefined;
}

module.exports = { findOrigin };
