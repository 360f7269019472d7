/** Options for a node-postgres `Pool`. */
export interface DatabaseConfig {
  connectionString?: string;
  host?: string;
  port?: number;
  database?: string;
  user?: string;
  password?: () => Promise<string>;
  ssl?: false | object;
  max?: number;
  idleTimeoutMillis?: number;
  allowExitOnIdle?: boolean;
  Client?: new () => any;
}

/**
 * Returns the options for a node-postgres `Pool`, without connecting. It throws unless the environment configures one of these logins:
 * - A URL: DATABASE_URL.
 * - A Secrets Manager secret: LAMBDA_INBOX_DB_SECRET_ARN, plus LAMBDA_INBOX_DB_HOST and LAMBDA_INBOX_DB_NAME if the secret lacks them.
 * - IAM authentication: LAMBDA_INBOX_DB_AUTH=iam, LAMBDA_INBOX_DB_HOST, LAMBDA_INBOX_DB_NAME and LAMBDA_INBOX_DB_USER.
 *
 * Each new connection reads the secret or signs a new token, so the pool survives a password rotation. Connections to a remote server use
 * TLS and verify its certificate, unless `sslmode` or LAMBDA_INBOX_DB_TLS specifies a weaker mode. LAMBDA_INBOX_DB_CA is the path of a CA
 * bundle that replaces the RDS authorities, or with `verify-ca`, all others. LAMBDA_INBOX_CONNECTIONS sets the pool size.
 *
 * If the URL has `channel_binding=require` or `sslaccept=strict`, the certificate is verified even with `sslmode=require`. node-postgres
 * itself ignores the former, and postgres.js 3 rejects it, so use `sslmode=verify-full` with those. With `ssl`, `sslcert`, `sslkey` or
 * `uselibpqcompat`, TLS is left to the driver without a warning. Prisma's `schema` and `pgbouncer` are ignored, and unknown parameters are
 * passed on. If you set DATABASE_URL for another driver, set it on the consumer only, because a URL and a secret conflict.
 *
 * Call it outside the handler, so that the AWS SDK is loaded while the function starts. That sends no request and reads no credentials.
 *
 * On Lambda, the pool keeps an idle connection for five minutes, so that a quiet function doesn't log in for every batch. To change that,
 * set `idleTimeoutMillis` after `...databaseConfig()`, and stay below 350 seconds, after which a NAT gateway drops the connection. If an
 * idle connection dies, the next batch replaces it within ten seconds. With `exactlyOnce` or a client that runs its own transactions, it
 * can fail one batch instead, which is then retried.
 *
 * On Lambda Managed Instances, a worker thread's invocations share its pool. With `once`, the pool must therefore be larger than
 * `concurrency` times the number of those invocations, which can be 64. A worker that exits is not replaced, so avoid the forms that exit
 * after an outage or a stuck handler: `exactlyOnce`, the Redis inbox, `once` without timeouts, custom adapters, and clients that run their
 * own transactions.
 *
 * @example
 * import { databaseConfig } from 'lambda-inbox/connect';
 * import { Pool } from 'pg';
 *
 * export const pool = new Pool(databaseConfig());
 */
export function databaseConfig(): DatabaseConfig;
