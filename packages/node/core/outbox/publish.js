'use strict';

// Stores a message by the SQL function publish, which has the rules for its id and refuses what could never be sent.

const { addressOf } = require('../ground/address');
const { attributesText, bodyText } = require('./outgoing');
const { chain } = require('../ground/errors');
const { literal, schema } = require('../ground/sql');
const { activeTraceparent, untraced } = require('../ground/trace-context');

/** @import { First, Published } from './outbox.js' */
/** @import { PublishOptions } from '../../types/outbox.js' */

const MIGRATE = "run the migrations (`npx --no-install lambda-inbox migrate`), and check the schema's name";
const GRANT = "grant the current role USAGE on the inbox's schema, INSERT on its table outbox and USAGE on its sequence outbox_position";

/** The SQLSTATEs of a missing schema, table, function or column. */
const MISSING_OBJECT = ['3F000', '42P01', '42883', '42703'];

/** Not Prisma's P2010, nor Node's EPIPE. */
const SQLSTATE = /^([0-9][0-9A-Z]|F0|HV|P0|XX)[0-9A-Z]{3}$/;

const INTEGER_MAX = 2 ** 31 - 1;

const REJECTED_PREFIX = 'refused ';

/** No queue or topic accepts a larger message. */
const MESSAGE_BYTES_MAX = 1024 * 1024;

/**
 * @type {(run: First, destination: string, body: unknown, options: PublishOptions, trace?: string, isTraced?: boolean)
 *   => Promise<Published & { id: string }>}
 */
async function publish(run, destination, body, options, trace, isTraced) {
  const { group, delaySeconds, attributes, maximumMessageSize, freshId, causedBy, ...unknown } = options ?? {};
  for (const name in unknown) {
    throw new TypeError(`publish has no option "${name}"; the valid options are group, delaySeconds, attributes, maximumMessageSize, freshId and causedBy`);
  }
  const address = addressOf(destination);
  if (!destination) throw new TypeError('the destination is empty or undefined: check that its environment variable is set');
  // The error does not quote it, because it is the body if the arguments were swapped.
  if (!address) {
    throw new TypeError(
      'the destination must be the URL or the ARN of an SQS queue, or the ARN of an SNS topic (a URL without a region needs AWS_REGION)',
    );
  }
  if (group != null && !['string', 'number', 'bigint'].includes(typeof group)) throw new TypeError('group must be a string or a number');
  const origin = causedBy == null ? undefined : require('../record/inbox-message').originOf(causedBy);
  const call = origin && !freshId ? `publish_for(${origin.count(address.arn)}, ` : 'publish(';
  trace = origin?.trace || trace;
  const text = bodyText(body);
  const attributesJson = attributesText(attributes ?? {});
  const bytes = Buffer.byteLength(text) + Buffer.byteLength(attributesJson);
  if (bytes > MESSAGE_BYTES_MAX) await runStatement(run, oversizeSql(bytes));
  const values = [
    literal(address.arn),
    compact(text),
    `CAST(${compact(attributesJson)} AS jsonb)`,
    group == null ? 'NULL' : compact(bodyText(String(group))),
    integer(delaySeconds, 'delaySeconds'),
    trace ? compact(bodyText(trace)) : 'NULL',
    Boolean(freshId),
    integer(maximumMessageSize, 'maximumMessageSize'),
  ];
  const traceparent = isTraced && activeTraceparent();
  if (traceparent) values[2] = attributesWith(traceparent, Buffer.byteLength(text), values);
  let answer = await runStatement(run, storeSql(call, values));
  if (typeof answer === 'string' && answer.startsWith(REJECTED_PREFIX)) {
    answer = await runStatement(run, abortSql(answer.slice(REJECTED_PREFIX.length)));
  }
  if (typeof answer !== 'string') throw new TypeError("the function that you pass to publish must return the query's result");
  const [id, rowId, transactionId] = answer.split(' ');
  return { id, rowId, transactionId, address };
}

/** @type {(run: First, sql: string) => Promise<unknown>} */
async function runStatement(run, sql) {
  try {
    return await untraced(() => run(sql));
  } catch (error) {
    throw withoutStatement('the message was not stored in the outbox', error, GRANT);
  }
}

/**
 * This statement returns a validation error instead of raising it, because Postgres logs a failed statement, including the body.
 * @type {(call: string, values: unknown[]) => string}
 */
function storeSql(call, [destination, body, attributes, group, delay, trace, freshId, maximumSize]) {
  const message = `${destination}, body, attributes, nullif(group_id, ''), ${delay}`;
  const refusal = `${schema()}.why_unsendable(${message}, ${maximumSize})`;
  const published = `${schema()}.${call}${message}, ${trace}, ${freshId}, ${maximumSize})`;
  const stored = `SELECT concat_ws(' ', id, row_id, pg_current_xact_id()) FROM ${published}`;
  // OFFSET 0 makes Postgres decode each value only once.
  const source = `(SELECT ${body}, ${attributes}, ${group} OFFSET 0) AS message (body, attributes, group_id)`;
  return `SELECT coalesce('${REJECTED_PREFIX}' || ${refusal}, (${stored})) FROM ${source}`;
}

/**
 * Fails as the SQL function would have, so that a caller who catches the error cannot commit without the message.
 * @type {(reason: string) => string}
 */
function abortSql(reason) {
  return `DO ${literal(`BEGIN RAISE invalid_parameter_value USING MESSAGE = ${literal(reason)}; END`)}`;
}

/**
 * Refuses a message without sending it to Postgres, which would take several times its size in memory.
 * @type {(bytes: number) => string}
 */
function oversizeSql(bytes) {
  return abortSql(
    `the body and the attributes have ${bytes} bytes, but a message can have at most ${MESSAGE_BYTES_MAX} bytes in all: ` +
      'put large content into S3 and send its address',
  );
}

/**
 * The user's own traceparent wins. Ours is left out if the message would be too large with it, or have too many attributes.
 * @type {(traceparent: string, bodyBytes: number, values: unknown[]) => string}
 */
function attributesWith(traceparent, bodyBytes, [destination, , attributes, group, delay, , , maximumSize]) {
  const traced = `jsonb_build_object('traceparent', '${traceparent}') || ${attributes}`;
  const refusal = `${schema()}.why_unsendable(${destination}, repeat('x', ${bodyBytes}), ${traced}, ${group}, ${delay}, ${maximumSize})`;
  return `CASE WHEN ${refusal} IS NULL THEN ${traced} ELSE ${attributes} END`;
}

/**
 * A text for SQL. Base64 has no character that a client takes for a placeholder, and is far shorter than `literal` for JSON.
 * @type {(text: string) => string}
 */
function compact(text) {
  return `convert_from(decode('${Buffer.from(text).toString('base64')}', 'base64'), 'UTF8')`;
}

/** @type {(value: number | undefined, name: string) => string} */
function integer(value, name) {
  if (value == null) return 'NULL';
  if (!Number.isInteger(value) || value < 0) throw new TypeError(`${name} must be a whole number, 0 or more`);
  return String(Math.min(value, INTEGER_MAX));
}

/**
 * A new error with the SQLSTATE as its `code`, and without a cause. Clients put the statement into their errors, and so the body.
 * `grant` is the remedy for a missing privilege.
 * @type {(what: string, error: any, grant: string) => Error}
 */
function withoutStatement(what, error, grant) {
  const errors = chain(error).reverse();
  const found = errors.find((it) => SQLSTATE.test(it.originalCode ?? it.code));
  const code = found && (found.originalCode ?? found.code);
  const cause = found ?? errors.find((it) => it.message);
  // Knex writes the statement and " - " in front of the driver's text.
  const [line] = String(cause?.originalMessage ?? cause?.message ?? error).replace(/^(SELECT .*?\)|DO .*?') - /, '').trim().split('\n');
  const reason = /base64|[A-Za-z0-9+/]{100}/.test(line) ? 'the query failed' : line;
  const fix = code === '42501' ? grant : MISSING_OBJECT.includes(code) && MIGRATE;
  const message = `${what}: ${reason}${fix ? `; ${fix}` : ''}`;
  return Object.assign(new Error(message), { name: 'LambdaInbox.OutboxError', code });
}

module.exports = { publish, withoutStatement };
