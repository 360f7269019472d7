// The login and the work of a generated function, without lambda-inbox.

import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { SecretsManager } from '@aws-sdk/client-secrets-manager';
import { Pool } from 'pg';
import * as z from 'zod';

const { env } = process;
const secrets = new SecretsManager();

export const Payment = z.object({ id: z.string(), account: z.string(), amount: z.int().positive() });

export const INSERT = 'INSERT INTO payment (id, account, amount) VALUES ($1, $2, $3)';

export const pool = new Pool({
  host: env.LAMBDA_INBOX_DB_HOST,
  port: Number(env.LAMBDA_INBOX_DB_PORT),
  database: env.LAMBDA_INBOX_DB_NAME,
  user: 'postgres',
  password: async () => {
    const { SecretString = '' } = await secrets.getSecretValue({ SecretId: env.LAMBDA_INBOX_DB_SECRET_ARN });
    return JSON.parse(SecretString).password;
  },
  // With the option `ca`, the certificates would be parsed in the first invocation.
  ssl: { secureContext: createSecureContext({ ca: readFileSync(String(env.LAMBDA_INBOX_DB_CA)) }) },
  idleTimeoutMillis: 300_000,
});
