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
 * bundle, and LAMBDA_INBOX_CONNECTIONS sets the pool size.
 *
 * If the URL has `channel_binding=require` or `sslaccept=strict`, the certificate is verified even with `sslmode=require`.
 *
 * @example
 * import { databaseConfig } from 'lambda-inbox/connect';
 * import { Pool } from 'pg';
 *
 * export const pool = new Pool({ ...databaseConfig(), idleTimeoutMillis: 300_000, allowExitOnIdle: true });
 */
export function databaseConfig(): DatabaseConfig;
