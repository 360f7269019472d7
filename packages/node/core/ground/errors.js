'use strict';

// Reads errors. Recognises that the inbox's tables are missing, or that the role may not use them.

const FIX =
  "the inbox cannot be used: run the migrations (`npx --no-install lambda-inbox migrate`), check the schema's name and grant the role " +
  'USAGE on the schema, SELECT and INSERT on its inbox table and EXECUTE on its functions';

const AUTHORITY_FIX =
  "the database's certificate authority is unknown: name its PEM file in LAMBDA_INBOX_DB_CA if you use lambda-inbox/connect, or else " +
  'in NODE_EXTRA_CA_CERTS';

/** No such schema, table, function or column; no right. */
const SQLSTATES = ['3F000', '42P01', '42883', '42703', '42501'];

/** What follows a scheme. JSON may escape the slashes. */
const SLASHES = String.raw`:(?://|\\/\\/)`;

/** The start of a URL, unless it names a source file in a stack trace. */
const REMOTE = String.raw`(?<!\bfile|\bwebpack)${SLASHES}`;

/** It ends at the path or query, or at the next URL of a list. */
const AUTHORITY = String.raw`(?:(?!${SLASHES})[^\s/?])*`;

/** The rest of the word, without closing punctuation. */
const REST = String.raw`\S*[^\s.,:;'")\]}>]`;

/** If a colon isn't followed by a port, the next `/` or `?` may be inside a password, so the host is hidden too. */
const BEFORE_POSSIBLE_PASSWORD = String.raw`${REMOTE}(?=[^\s/?:[]*(?!${SLASHES}):(?!\d+\\?[/?])${AUTHORITY}[/?])`;

/** requests and urllib3 quote a path without its host, after `url: `. */
const BEFORE_BARE_PATH = String.raw`url(?:['"]?: | (?=['"]))${AUTHORITY}/`;

const URL_LOGIN = new RegExp(String.raw`(${SLASHES})[^\s/?]*@`, 'g');
const URL_PATH = new RegExp(`(${BEFORE_POSSIBLE_PASSWORD}|${REMOTE}${AUTHORITY}/|${BEFORE_BARE_PATH})${REST}`, 'gi');
const URL_QUERY = new RegExp(String.raw`([?&#](?=[^\s,?&#=]+=)|\?(?=[A-Za-z\d]))${REST}`, 'g');

/** A claim throws it, so that the transaction of a duplicate is rolled back. */
class Duplicate extends Error {}

/** A handler has done something that would store only a part of its work, or store it twice. */
class Violation extends Error {}

/** See types/inbox.d.ts. */
class NotDone extends Error {
  name = 'NotDone';
}

/**
 * The error, and those within it. Prisma, Drizzle and Sequelize each wrap the driver's error in their own way.
 * @type {(error: any) => any[]}
 */
function chain(error) {
  const errors = new Set();
  for (let it = error; it && !errors.has(it); it = it.cause ?? it.original ?? it.meta ?? it.driverAdapterError) errors.add(it);
  return [...errors];
}

/**
 * For the errors of our own queries. The error keeps its type and code, because callers may catch it.
 * @type {(error: any, fix?: string) => any}
 */
function withFix(error, fix = FIX) {
  const errors = chain(error);
  const found = errors.find((it) => SQLSTATES.includes(it.originalCode ?? it.code) || isUnknownAuthority(it));
  if (!found) return error;
  const message = `${isUnknownAuthority(found) ? AUTHORITY_FIX : fix}: ${found.originalMessage ?? found.message}`;
  for (const it of errors.filter((it) => it instanceof Error)) {
    Object.assign(it, { stack: it.stack?.replace(it.message, () => message), message });
  }
  return error;
}

/** @type {(error: any) => boolean} */
function isUnknownAuthority(error) {
  return /SELF_SIGNED|UNABLE_TO_(GET_ISSUER|VERIFY)/.test(error.code);
}

/** @type {(error: any, sqlstate: RegExp) => boolean} */
function hasState(error, sqlstate) {
  return chain(error).some((it) => sqlstate.test(it.originalCode ?? it.code));
}

/** @type {(error: any) => string | undefined} */
function sqlstate(error) {
  // Prisma has codes of its own that look like these.
  return chain(error).map((it) => it.originalCode ?? it.code).find((code) => /^(?!P[1-9]|EPIPE|EPERM)[\dA-Z]{5}$/.test(code));
}

/**
 * Whether one of our own queries has failed because it had no connection. Drivers have no common code for that.
 * @type {(error: any) => boolean}
 */
function isDisconnect(error) {
  return !(error instanceof TypeError) && /^(08...|25P03|57P..)$/.test(sqlstate(error) ?? '08000');
}

/** After a failover, the writer's name may lead to a reader for a while. @type {(error: any) => boolean} */
const isReadOnly = (error) => hasState(error, /^25006$/);

/**
 * Whether the database has refused a value, such as a character that its encoding lacks.
 * @type {(error: any) => boolean}
 */
function isUnstorable(error) {
  return hasState(error, /^(22...|0A000)$/);
}

/**
 * The first of the errors that this one stands for. Powertools' batch processor and Promise.any throw such lists.
 * @type {(error: any) => any}
 */
function unlisted(error) {
  const [inner] = [error?.recordErrors, error instanceof AggregateError && error.errors].find(Array.isArray) ?? [];
  return inner instanceof Error ? inner : error;
}

/**
 * The text of an error and its causes, and where it was thrown. An ORM's frames come before the handler's, so a few are not enough.
 * @type {(error: any, depth?: number) => string}
 */
function reason(thrown, depth = 20) {
  try {
    const error = unlisted(thrown);
    const errors = chain(error);
    const cause = unlisted(errors.filter((link) => link instanceof Error).at(-1) ?? error);
    const text = errors.at(-1).originalMessage ?? messageOf(cause);
    const texts = [...outerTexts(errors), `${cause.name ?? 'Error'}: ${withoutValue(error, `${text}`)}`];
    // The stack begins with the message, in which a line of a query's value can look like a frame.
    const frames = String(error.stack).replace(String(error.message), '').match(/^ +at .*$/gm) ?? [];
    return redactUrls([texts.join('; caused by '), ...frames.slice(0, depth)].join('\n'));
  } catch {
    // A handler can throw anything, and its record must still be parked.
    return 'Error: (no message)';
  }
}

/**
 * The texts of the errors around the innermost cause. They end at an ORM's wrapper, because its text can have the values of a query.
 * @type {(errors: any[]) => string[]}
 */
function outerTexts(errors) {
  const texts = [];
  const causes = errors.filter((error) => error instanceof Error);
  while (causes.length > 1) {
    const outer = causes[0];
    if (isOrmWrapper(outer)) break;
    causes.shift();
    // The text may quote a cause, with the values that we would hide.
    let text = String(messageOf(outer));
    for (const { message } of causes.filter(mayQuoteValues)) text = text.replaceAll(message, '...');
    texts.push(`${outer.name}: ${text}`);
  }
  return texts;
}

/** Drizzle, Sequelize and Prisma add these fields to the error with which they wrap the driver's. @type {(error: Error) => boolean} */
const isOrmWrapper = (error) => ('query' in error && 'params' in error) || 'sql' in error || 'original' in error || 'clientVersion' in error;

/** @type {(error: Error) => boolean} */
const mayQuoteValues = (error) => Boolean(error.message) && (isOrmWrapper(error) || error instanceof SyntaxError || hasState(error, /^22/));

/** JSON.parse, BigInt and RegExp quote their input, which may be the body. @type {(error: any) => unknown} */
function messageOf(error) {
  if (!(error instanceof SyntaxError)) return error.message ?? error;
  if (/is not valid JSON|JSON at position|end of JSON input/.test(error.message)) return 'a string is not valid JSON';
  return error.message.replace(/^Cannot convert .* to a BigInt$/s, 'Cannot convert ... to a BigInt').replace(/^(Invalid regular expression): .*: /s, '$1: ');
}

/**
 * Postgres also quotes an invalid parameter, such as a time zone or a text search query. The outbox's refusals have the same
 * SQLSTATE 22023, but come from RAISE, and quote no body.
 * @type {(error: unknown, text: string) => boolean}
 */
function quotesParameter(error, text) {
  if (hasState(error, /^42601$/)) return text.includes(': "');
  return hasState(error, /^22023$/) && chain(error).some((link) => link.routine && link.routine !== 'exec_stmt_raise');
}

/**
 * Postgres quotes a value that does not fit its type.
 * @type {(error: unknown, text: string) => string}
 */
function withoutValue(error, text) {
  if (!hasState(error, /^22(?!023)...$/) && !quotesParameter(error, text)) return text;
  // Knex puts its statement first.
  return text.replace(/^\s*(select|insert|update|delete|with)\b.*? - /is, '').replace(/[:"'].*/s, '...');
}

/**
 * Replaces the login, the path and the query of each URL with `...`, because HTTP clients quote the URL in their errors, with any password,
 * API key or webhook token. tests/conformance/errors has the rule.
 * @type {(text: string) => string}
 */
function redactUrls(text) {
  return text.replace(URL_LOGIN, '$1...@').replace(URL_PATH, '$1...').replace(URL_QUERY, '$1...');
}

/**
 * An id for the log. On RabbitMQ the producer chooses it, and must not be able to begin a line.
 * @type {(id: string) => string}
 */
function printable(id) {
  return String(id).replace(/[^ -~\xa0-\u2027\u202a-\uffff]/g, '\ufffd');
}

module.exports = { Duplicate, NotDone, Violation, chain, hasState, isDisconnect, isReadOnly, isUnknownAuthority, isUnstorable, printable, reason, redactUrls, sqlstate, unlisted, withFix };
