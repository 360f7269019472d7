'use strict';

// Runs the user's own script. An error names its line, and quotes none of its strings, which may be passwords.

const { within } = require('../core/ground/deadline');

/** @import { Run } from './connection.js' */

/**
 * A copy of failing_line.sql of the crate lambda-inbox-functions.
 * @type {string}
 */
const SEARCH = require('./failing-line.json');

/** The search for the line ends this long before our time does, so that the error itself is still reported. */
const RESERVE_MS = 1000;

/**
 * Refuses a script that was read from a file in another encoding. Decoders and bundlers replace its invalid bytes with U+FFFD, which would
 * be stored in place of the text, and Postgres takes a NUL for the end of a query.
 * @type {(script: string) => void}
 */
function checkOwnScript(script) {
  const line = 1 + script.split('\n').findIndex((text) => /[\0\uFFFD]/.test(text));
  if (!line) return;
  throw new Error(
    `nothing was migrated, because line ${line} of your own SQL has a NUL or a replacement character; save the file as UTF-8, or if ` +
      "you mean U+FFFD, write U&'\\FFFD'",
  );
}

/**
 * The lock makes two runs wait for each other, because `CREATE TABLE IF NOT EXISTS` fails if both run it at once.
 * @type {(run: Run, file: string, until: number) => Promise<void>}
 */
async function runOwnScript(run, file, until) {
  // Editors on Windows begin a file with a byte order mark.
  const script = file.replace(/^\uFEFF/, '');
  try {
    // The server would go on with a statement after we have left, and keep its locks.
    await run(`BEGIN; SET LOCAL statement_timeout = ${Math.max(0, Math.round(until - Date.now())) + 500}`);
    await run("SELECT pg_advisory_xact_lock(hashtextextended('lambda-inbox own sql', 0))");
    // While an ALTER TABLE waits for a lock, all consumers wait behind it.
    await run("SET LOCAL lock_timeout = '10s'");
    await run(script);
    await run('COMMIT');
  } catch (/** @type {any} */ error) {
    // Postgres quotes the token at a syntax error. That can be a string, or after an open quote the rest of the script.
    const message = error.message.split(/\r?\n/)[0].replace(/ at or near ".*['$ ].*/, '');
    const line = error.position
      ? 1 + [...script].slice(0, error.position - 1).filter((it) => it === '\n').length
      : await within(until - RESERVE_MS - Date.now(), findLine(run, script, message, String(error.code))).catch(() => null);
    // The driver's error may hold the whole script, and that may hold a password.
    // eslint-disable-next-line preserve-caught-error
    throw new Error(`the inbox's tables are ready, but ${line ? `line ${line} of ` : ''}your own SQL failed: ${message}`);
  }
}

/** @type {(run: Run, script: string, message: string, sqlstate: string) => Promise<string | null>} */
async function findLine(run, script, message, sqlstate) {
  const hex = (/** @type {string} */ text) => Buffer.from(text).toString('hex');
  await run(`ROLLBACK; ${SEARCH.replace('{message}', hex(message)).replace('{sqlstate}', sqlstate).replace('{script}', hex(script))}`);
  const [{ line }] = await run("SELECT current_setting('inbox.line', true) AS line");
  await run('ROLLBACK');
  return line;
}

module.exports = { checkOwnScript, runOwnScript };
