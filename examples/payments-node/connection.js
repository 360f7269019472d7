'use strict';

const { readFileSync } = require('node:fs');
const { join } = require('node:path');

/** DATABASE_URL, or else what the template sets: an RDS database, to which the function logs in by IAM. */
module.exports = () => {
  if (process.env.DATABASE_URL) return { connectionString: process.env.DATABASE_URL };
  const [host, port, database, user, pooled] = ['HOST', 'PORT', 'NAME', 'USER', 'POOLED'].map(
    (name) => process.env[`LAMBDA_INBOX_DB_${name}`] ?? '',
  );
  const { Signer } = require('@aws-sdk/rds-signer');
  const signer = new Signer({ hostname: host, port: Number(port), username: user });
  return {
    host,
    port: Number(port),
    database,
    user,
    // A token is valid for 15 minutes, so each connection gets its own.
    password: () => signer.getAuthToken(),
    // RDS has authorities of its own, which scripts/package adds. RDS Proxy has a public one.
    ssl: pooled === 'on' || { ca: readFileSync(join(__dirname, 'rds-ca-bundle.pem')) },
  };
};
