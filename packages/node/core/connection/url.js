'use strict';

// Reads a database's URL as people paste it. tests/conformance/urls holds the three languages to the same rules.

const { jsonLog } = require('../ground/log');

/** @typedef {{ url: string, host: string, parameters: URLSearchParams }} Url `url` is for a driver. */

const EXAMPLE = 'postgres://user:password@host:5432/database';

/** Prisma, SQLAlchemy and Supabase read these themselves. postgres.js would send them to the server, which refuses them. */
const OF_OTHER_TOOLS = `schema pgbouncer connection_limit pool_timeout socket_timeout statement_cache_size max_connection_lifetime
  max_idle_connection_lifetime prepared_statement_cache_size supa`.split(/\s+/);

let hasWarned = false;

/**
 * No error quotes the text, because it holds the password.
 * @type {(text: string, name?: string) => Url}
 */
function readUrl(text, name = 'DATABASE_URL') {
  const [, scheme, rest] = /^(postgres(?:ql)?)(?:\+\w+)?:\/\/(.*)$/is.exec(unquoted(text)) ?? [];
  if (!scheme) throw new Error(`${name} does not begin with postgres://; expected only a URL like ${EXAMPLE}`);
  // With a bare @, / or # in the password, drivers take a part of it for the host, and quote it in their errors.
  const [, address, servers, query = ''] = /^((?:[^@/?#]*@)?([^@/?#]*)(?:\/[^@?#]*)?)(\?[^@#]*)?(?:#[^@]*)?$/.exec(rest) ?? [];
  if (address === undefined) {
    throw new Error(`${name} is not a URL like ${EXAMPLE}; write # / ? @ and % of the password as %23 %2F %3F %40 and %25`);
  }
  if (!servers.split(',').every((it) => Number(/^(?:\[.*\]|[^:]*)(?::|$)(\d*)$/.exec(it)?.[1]) <= 65_535)) {
    throw new Error(`${name} has no valid host and port; use the format ${EXAMPLE}`);
  }
  const parameters = new URLSearchParams(query);
  if ((parameters.get('schema') || 'public') !== 'public' && !hasWarned) {
    hasWarned = true;
    jsonLog()('warn', "the URL's schema parameter does not set search_path; to set the inbox's schema, use LAMBDA_INBOX_SCHEMA");
  }
  const url = without(`${scheme.toLowerCase()}://${address}${query}`, OF_OTHER_TOOLS);
  if (/[?&]sslrootcert=system(&|$)/.test(query)) {
    // This is libpq's word for verify-full with the public authorities. pg would look for a file of that name.
    const plain = without(url, ['sslmode', 'sslrootcert']);
    return readUrl(`${plain}${plain.includes('?') ? '&' : '?'}sslmode=verify-full`, name);
  }
  return { url, host: servers.replace(/^\[|\]?(:\d*)?$/g, '').replace(/%2F/gi, '/'), parameters };
}

/**
 * `docker run --env-file` keeps the quotes of a .env file. `trim` also removes a byte order mark.
 * @type {(text: string) => string}
 */
function unquoted(text) {
  return text.trim().replace(/^(["'])\s*(.*?)\s*\1$/s, '$2');
}

/**
 * The other parameters keep their spelling, because drivers differ in how they decode it.
 * @type {(url: string, names: string[]) => string}
 */
function without(url, names) {
  const [address, query = ''] = url.split(/\?(.*)/s);
  const kept = query.split('&').filter((pair) => pair && !names.includes(pair.split('=')[0]));
  return kept.length ? `${address}?${kept.join('&')}` : address;
}

/**
 * Whether the URL asks the server to prove its identity, by a parameter that pg ignores.
 * @type {(read: Url) => boolean}
 */
function requiresServerVerification({ parameters }) {
  return parameters.get('channel_binding') === 'require' || parameters.get('sslaccept') === 'strict';
}

module.exports = { requiresServerVerification, readUrl, unquoted, without };
