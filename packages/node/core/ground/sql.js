'use strict';

// SQL for whatever driver the user has. Values are in its text, because each driver has other placeholders.

/** Tells one database from another, also from its clone. It needs no right. */
const WHICH_DATABASE = "concat(extract(epoch FROM pg_postmaster_start_time()), '/', current_database())";

/**
 * The first value of a result, whatever the driver wraps around it: rows, `{ rows }` or `[rows, metadata]`.
 * @type {(result: any) => unknown}
 */
function first(result) {
  const isWrapped = typeof result === 'object' && result !== null;
  return isWrapped ? first(Object.values(result.rows ?? result)[0]) : result;
}

/**
 * A text for SQL. All that a database or a driver could take for something else is an escape.
 * @type {(text: string) => string}
 */
function literal(text) {
  /** @param {string} character */
  const escape = (character) => `\\U${character.codePointAt(0)?.toString(16).padStart(8, '0')}`;
  return `E'${String(text).replace(/[^\w ./-]/gu, escape)}'`;
}

/**
 * The UTF-8 of a text, for a database whose encoding may lack its characters.
 * @type {(text?: string | null) => string}
 */
const bytes = (text) => fromHex(text == null ? undefined : Buffer.from(text).toString('hex'));

/** @type {(hex?: string) => string} */
const fromHex = (hex) => `decode(${hex === undefined ? 'NULL' : `'${hex}'`}, 'hex')`;

/**
 * A value as JSON for SQL. Base64 has no character that a client takes for a placeholder.
 * @type {(value: unknown) => string}
 */
function jsonb(value) {
  // With escapes, a database takes the same characters as in a literal.
  const json = JSON.stringify(value).replace(/[\x80-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
  return `CAST(convert_from(decode('${Buffer.from(json).toString('base64')}', 'base64'), 'UTF8') AS jsonb)`;
}

/** Throws if the migrator would refuse the name. */
function schemaName() {
  const name = process.env.LAMBDA_INBOX_SCHEMA || 'lambda_inbox';
  if (/^(?!pg_)[a-z_][\w$]{0,62}$/i.test(name)) return name;
  throw new Error(
    `LAMBDA_INBOX_SCHEMA: ${JSON.stringify(name)} is not usable: use a letter or underscore, then letters, digits, underscores or ` +
      'dollar signs, at most 63 bytes, not beginning with pg_',
  );
}

function schema() {
  return `"${(process.env.LAMBDA_INBOX_SCHEMA || 'lambda_inbox').replaceAll('"', '""')}"`;
}

module.exports = { WHICH_DATABASE, bytes, first, fromHex, jsonb, literal, schema, schemaName };
