'use strict';

// Finds the Postgres settings that a statement changes with SET, RESET or set_config.

const { withoutQuotedText } = require('../statement');

/** @import { Statement } from '../statement.js' */

/**
 * @typedef {object} SettingChange
 * @property {string} [name] Missing if the server computes the name, or if the statement changes several settings.
 * @property {boolean} isLocal Whether the change ends with its transaction.
 * @property {boolean} [isReset]
 */

/** @typedef {{ changes: SettingChange[], args: any[] }} SettingQuery A statement that changes settings of the session. */

const SET = /^(set|reset)\s+(?:(local|session)\s+)?([\w."]+)/i;

/** The settings for which SET has a special syntax, by its first keyword. @type {Record<string, string | undefined>} */
const KEYWORDS = {
  time: 'timezone',
  schema: 'search_path',
  session: 'session_authorization',
  authorization: 'session_authorization',
  names: 'client_encoding',
  xml: 'xmloption',
  characteristics: undefined,
  all: undefined,
};

/** A parameter, a string or a boolean, with an optional cast. */
const CONSTANT = /^(?:cast\s*\(\s*)?(?:\$(\d+)|e?'([^']*)'|(true|false))\s*(?:::[\w ]+|as\s[\w ]+\))?$/i;

/** Limits the size of our queries if the values of a statement are large. */
const CANDIDATES_MAX = 200;

/**
 * If the name of a local setting cannot be read from the SQL, `unreadable` lists the names that it might have.
 * @type {(statements: Statement[], values?: unknown[]) => { localNames: string[], unreadable?: string[], settingQueries: SettingQuery[] }}
 */
function settingsChangedBy(statements, values) {
  /** @type {ReturnType<typeof settingsChangedBy>} */
  const found = { localNames: [], settingQueries: [] };
  for (const statement of statements) {
    const changes = settingChanges(statement, values);
    for (const { name } of changes.filter(({ isLocal }) => isLocal)) {
      if (name) found.localNames.push(name);
      else found.unreadable = [...(found.unreadable ?? []), ...possibleNames(statement, values)];
    }
    const lasting = changes.filter(({ isLocal }) => !isLocal);
    if (lasting.length) found.settingQueries.push({ changes: lasting, args: [statement.sql, values] });
  }
  return found;
}

/** @type {(change: SettingChange) => boolean} */
const mayAffectRows = ({ name = '', isReset }) => !isReset && !/^(\w+_timeout|application_name)$/.test(name);

/** @type {(statement: Statement, values?: unknown[]) => SettingChange[]} */
function settingChanges({ sql, words }, values = []) {
  if (!/^(re)?set\b|\bset_config\b/i.test(words) || /^set\s+(transaction|constraints)\b/i.test(words)) return [];
  const masked = withoutQuotedText(sql);
  const set = SET.exec(sql.slice(masked.search(/\S/)));
  if (set) {
    const word = set[3].replaceAll('"', '').toLowerCase();
    const name = Object.hasOwn(KEYWORDS, word) ? KEYWORDS[word] : word;
    const isLocal = set[2]?.toLowerCase() === 'local';
    return word === 'transaction' ? [] : [{ name, isLocal, isReset: set[1].toLowerCase() === 'reset' }];
  }
  return [...masked.matchAll(/\bset_config"?\s*\(/gi)].map((call) => {
    const [name, , isLocal] = argumentsAt(sql, masked, call.index + call[0].length).map((text) => constantOf(text, values));
    return { name: name?.toLowerCase(), isLocal: !/^(f|false|off|no|0)$/i.test(isLocal ?? '') };
  });
}

/** The arguments of a call, which begin at `start`. @type {(sql: string, masked: string, start: number) => string[]} */
function argumentsAt(sql, masked, start) {
  const found = [];
  let depth = 0;
  let argumentStart = start;
  for (let index = start; depth >= 0 && index < masked.length; index += 1) {
    if (masked[index] === '(') depth += 1;
    if (masked[index] === ')') depth -= 1;
    if (depth < 0 || (depth === 0 && masked[index] === ',')) {
      found.push(sql.slice(argumentStart, index).trim());
      argumentStart = index + 1;
    }
  }
  return found;
}

/** Returns undefined for an expression that only the server can evaluate. @type {(text: string, values: unknown[]) => string | undefined} */
function constantOf(text, values) {
  const [, position, string, keyword] = CONSTANT.exec(text) ?? [];
  return position ? String(values[Number(position) - 1]) : (string ?? keyword);
}

/**
 * For a set_config whose name the server computes, as from the keys of a JSON object or from `'app.' || $1`. Returns each word of the
 * statement and its values that looks like the name of a setting.
 * @type {(statement: Statement, values?: unknown[]) => string[]}
 */
function possibleNames({ sql }, values = []) {
  const words = `${sql} ${values.flat()}`.toLowerCase().match(/\b[a-z_][\w.]*/g) ?? [];
  const prefixes = words.filter((word) => word.endsWith('.'));
  const candidates = ['', ...new Set(prefixes)].slice(0, CANDIDATES_MAX).flatMap((prefix) => words.map((word) => prefix + word));
  const names = candidates.filter((word) => /^(\w+(\.[a-z_]\w*)+|role|search_path|timezone|(lock|statement)_timeout)$/.test(word));
  return [...new Set(names)].slice(0, CANDIDATES_MAX);
}

module.exports = { mayAffectRows, settingChanges, settingsChangedBy };
