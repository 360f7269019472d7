'use strict';

// Recognises that the inbox's tables are missing, or that the role may not use them.

const FIX =
  "the inbox cannot be used: run the migrations (`npx lambda-inbox migrate`), check the schema's name and grant the role USAGE on " +
  'the schema, SELECT and INSERT on its inbox table and EXECUTE on its functions';

/** No such schema, table, function or column; no right. */
const SQLSTATES = ['3F000', '42P01', '42883', '42703', '42501'];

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
 * @type {(error: any) => any}
 */
function withFix(error) {
  const errors = chain(error);
  const found = errors.find((it) => SQLSTATES.includes(it.originalCode ?? it.code));
  if (!found) return error;
  const message = `${FIX}: ${found.originalMessage ?? found.message}`;
  for (const it of errors.filter((it) => it instanceof Error)) {
    Object.assign(it, { stack: it.stack?.replace(it.message, () => message), message });
  }
  return error;
}

module.exports = { withFix };
