'use strict';

// Reads a handler's SQL before it is sent. The text cannot show what a function, a view or a trigger does.
//
// The server still rejects any COMMIT that we miss. A read-only transaction around each query outside `tx` would cost two round trips.

/** Comments, strings and quoted names. */
const QUOTED = /--[^\n]*|\/\*.*?\*\/|\be'[^'\\]*(?:(?:\\.|'')[^'\\]*)*'|'[^']*'|"[^"]*"|\$([a-z_]\w*|)\$.*?\$\1\$/gis;

const TABLE = String.raw`\s+(?:only\s+)?(?:[^\s(.]+\.)*([^\s(,)]+)`;
const CHANGE = String.raw`insert\s+into|delete\s+from|merge\s+into|update(?=(?:\s+\S+){1,4}\s+set\b)`;
const WRITE = new RegExp(String.raw`^(${CHANGE}|truncate(?:\s+table)?|call|copy(?=\s+[^\s(].*\bfrom\b))${TABLE}`, 'gis');
const WRITE_IN_WITH = new RegExp(String.raw`[()]\s*(${CHANGE})${TABLE}`, 'gi');
const WRITE_IN_BLOCK = new RegExp(String.raw`\b(${CHANGE})${TABLE}`, 'gi');

/** Code that runs at once. Sequelize's findOrCreate has its INSERT in such a function. */
const BLOCK = /^(do\b|create or replace function pg_temp\.)/i;

/**
 * @typedef {object} Statement
 * @property {string} sql
 * @property {string} words The same without comments, strings and quotation marks.
 */

/** Blanks comments and strings, and the punctuation in quoted names. The length stays the same. @type {(sql: string) => string} */
const withoutQuotedText = (sql) =>
  sql.replace(QUOTED, (text) => (text[0] === '"' ? text.replace(/[\s;(),.]/g, '_') : ' '.repeat(text.length)));

/** @type {(sql: string) => Statement[]} */
function statementsOf(sql) {
  return [...withoutQuotedText(sql).matchAll(/[^;]+/g)]
    .map(({ 0: part, index }) => ({ sql: sql.slice(index, index + part.length), words: part.replaceAll('"', '').trim() }))
    .filter(({ words }) => words);
}

/** @type {(statement: Statement) => string} */
const blockBodyOf = ({ sql, words }) => (BLOCK.test(words) && /(\$\w*\$)(.*?)\1/s.exec(sql)?.[2]) || '';

/** The words of all statements, including those in DO blocks. @type {(sql: string) => string} */
const codeIn = (sql) =>
  statementsOf(sql)
    .map((statement) => `${statement.words} ${withoutQuotedText(blockBodyOf(statement))}`)
    .join('; ');

/** @type {(statement: Statement) => { verb: string, table: string }[]} */
function writesOf(statement) {
  const { words } = statement;
  const body = blockBodyOf(statement);
  const found = body
    ? statementsOf(body).flatMap((it) => [...it.words.matchAll(WRITE_IN_BLOCK)])
    : words.matchAll(/^with\b/i.test(words) ? WRITE_IN_WITH : WRITE);
  return [...found].map(([, verb, table]) => ({ verb: verb.split(/\s/)[0].toUpperCase(), table }));
}

/** The names that stand in a table's place, as after FROM or JOIN, in lower case and without a schema. @type {(statement: Statement) => string[]} */
function tablesIn({ words }) {
  const tables = [];
  /** For each level of parentheses, whether it is in a FROM clause, where a table follows each comma. */
  const inFromClause = [false];
  let expectsTable = false;
  for (const token of words.toLowerCase().match(/(?:group|order)\s+by\b|[\p{L}\d_$.-]+|[(),]/gu) ?? []) {
    if (token === '(') inFromClause.push(expectsTable);
    else if (token === ')') inFromClause.pop();
    else if (/^(from|join|table)$/.test(token)) inFromClause.splice(-1, 1, true);
    else if (/^(select|where|having|\w+\s+by)$/.test(token)) inFromClause.splice(-1, 1, false);
    else if (expectsTable) tables.push(token.slice(token.lastIndexOf('.') + 1));
    const tableMayFollow = /^(from|join|table|only|[(,])$/.test(token);
    expectsTable = tableMayFollow && Boolean(inFromClause.at(-1));
  }
  return tables;
}

/** The first write, such as "UPDATE stock". It has no values, so it may be logged. @type {(sql: string) => string | undefined} */
function writeIn(sql) {
  const [write] = statementsOf(sql).flatMap(writesOf);
  return write && `${write.verb} ${write.table}`;
}

/** Also counts a query that only calls a function, as a publication does. @type {(statement: Statement) => boolean} */
const mayWrite = (statement) => writesOf(statement).length > 0 || /^select\b(?!.*\bfrom\b).*\(/is.test(statement.words);

/** The SQL in the arguments of node-postgres's `query`. @type {(args: any[]) => string} */
const sqlIn = ([query]) => String(query?.text ?? query);

module.exports = { codeIn, mayWrite, sqlIn, statementsOf, tablesIn, withoutQuotedText, writeIn, writesOf };
