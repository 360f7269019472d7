/**
 * Creates or upgrades the inbox's tables, and returns their version before and after. It is safe to run at any time, even from several
 * processes at once. It opens and closes its own connection, using your installed pg or postgres.js. LAMBDA_INBOX_SCHEMA sets the schema,
 * which defaults to `lambda_inbox`.
 *
 * @param url Defaults to DATABASE_URL. The role must own the tables.
 */
export function migrate(url?: string): Promise<{ before: number; after: number }>;

/** Returns the SQL of `migrate` as a script for psql. It contains BEGIN and COMMIT, so do not pass it to a migration tool. */
export function migrationScript(): string;

/**
 * Returns the SQL of `migrate` as a single statement for your migration tool. It contains no BEGIN, COMMIT or placeholders, and leaves the
 * transaction's settings unchanged. After you upgrade this package, run it again in a new migration.
 */
export function migrationStatement(): string;
