'use strict';

// Gets the password for one new connection: from Secrets Manager, or as an IAM token. We keep none, because they change.
//
// The SDK is loaded at the start, so that it does not use up the first batch's time. Reading the secret without it would save a third of a
// cold start, but we would have to maintain our own request signing.

const { textOf } = require('../ground/aws');
const { builtin } = require('../ground/builtin');
const { Late, within } = require('../ground/deadline');
const { variable } = require('../settings');

/** @import { DatabaseSettings } from './variables.js' */

/**
 * Options that pg and postgres.js both understand.
 * @typedef {{ connectionString?: string, host?: string, port?: number, database?: string, user?: string, password?: string, ssl?: false | object }} Login
 */

/** How long we wait for Secrets Manager. */
const SECRET_MS = 5000;

/** @type {(settings: DatabaseSettings, stage?: string) => Promise<Login>} */
async function loginOf(settings, stage) {
  const { connectionString, secretArn, region, host, port, database, user, tlsFor } = settings;
  if (connectionString) return { connectionString, ssl: tlsFor(host) };
  if (secretArn) return withSecret(settings, parseSecret(await readSecret(secretArn, region, stage), secretArn));
  const { Signer } = await loadSigner();
  const password = await new Signer({ hostname: host, port, username: user, region }).getAuthToken();
  return { host, port, database, user, password, ssl: tlsFor(host) };
}

/**
 * Parses the certificate authorities and loads the AWS SDK, so that the first invocation doesn't have to. It sends no request and reads
 * no credentials, so it is safe before a snapshot.
 * @type {(settings: DatabaseSettings) => Promise<void>}
 */
async function prepareLogin({ connectionString, secretArn, host, tlsFor }) {
  if (connectionString) return;
  // A host that only the secret contains is presumably remote. If DB_TLS is set, its warning would name this placeholder.
  if (host || !variable('DB_TLS')) tlsFor(host ?? 'remote');
  // Node parses its default authorities, which verify Secrets Manager, when they are first used.
  if (secretArn) builtin('node:tls').createSecureContext();
  await (secretArn ? loadSecretsManager() : loadSigner());
}

/**
 * A variable wins over the secret. The secrets that RDS manages itself have only a user and a password.
 * @type {(settings: DatabaseSettings, secret: Record<string, any>) => Login}
 */
function withSecret(settings, secret) {
  const { secretArn, tlsFor } = settings;
  const host = settings.host ?? secret.host;
  const database = settings.database ?? (secret.dbname || secret.dbName || secret.database);
  const user = secret.username || settings.user;
  for (const [name, value] of Object.entries({ HOST: host, NAME: database, USER: user })) {
    if (!value) throw new Error(`a setting is missing: neither LAMBDA_INBOX_DB_${name} nor the secret ${secretArn} contains it; set the variable`);
  }
  // A secret that alternates users names USER and USER_clone in turn.
  if (settings.user && settings.user.replace(/_clone$/, '') !== user.replace(/_clone$/, '')) {
    throw new Error(`LAMBDA_INBOX_DB_USER is "${settings.user}", but the secret ${secretArn} is for "${user}"; unset the variable, or use the matching secret`);
  }
  return { host, port: settings.port ?? Number(secret.port || 5432), database, user, password: secret.password, ssl: tlsFor(host) };
}

/** @type {(text: string, arn: string) => Record<string, any>} */
function parseSecret(text, arn) {
  try {
    const secret = JSON.parse(text);
    if (typeof secret.password === 'string' && /^ *\d{1,5} *$/.test(secret.port || 5432)) return secret;
  } catch {
    // The parser's error quotes the secret.
  }
  throw new Error(`there is no JSON object with a password in the secret ${arn}; use the format {"username":"app","password":"..."}`);
}

/** @type {(arn: string, region?: string, stage?: string) => Promise<string>} */
async function readSecret(arn, region, stage) {
  const { GetSecretValueCommand, SecretsManagerClient } = await loadSecretsManager();
  const client = new SecretsManagerClient({ region });
  const asked = client.send(new GetSecretValueCommand({ SecretId: arn, VersionStage: stage }));
  // The stub that MiniStack has in place of the SDK cannot be destroyed.
  const answer = within(SECRET_MS, asked).finally(() => client.destroy?.());
  // The SDK's error may hold the whole response, so it is not kept as the cause.
  return answer.then(({ SecretString }) => SecretString, (error) => Promise.reject(new Error(whyNoSecret(error, arn))));
}

/** @type {(error: any, arn: string) => string} */
function whyNoSecret(error, arn) {
  const reason = error instanceof Late ? 'the request timed out' : textOf(error);
  if (error.name === 'CredentialsProviderError') return `no AWS credentials; check the function's role, or AWS_ACCESS_KEY_ID and the related variables: ${reason}`;
  if (error.$fault === 'server' || /Throttl/.test(error.name)) return `Secrets Manager is temporarily unable to return the secret ${arn}: ${reason}`;
  if (error.$fault) {
    return (
      `Secrets Manager refused to return the secret ${arn}; grant the function's role secretsmanager:GetSecretValue on it and ` +
      `kms:Decrypt on its key, and check that it exists: ${reason}`
    );
  }
  return (
    'Secrets Manager did not answer; a function in a private subnet needs a VPC endpoint for secretsmanager (or a NAT gateway), and ' +
    `security groups that allow traffic to it on port 443: ${reason}`
  );
}

// Lambda's runtime has both packages. ../aws.js says why they are loaded this way.

/** @type {() => Promise<any>} */
async function loadSecretsManager() {
  try {
    // @ts-ignore: the SDK is optional.
    return require('@aws-sdk/client-secrets-manager');
  } catch {
    // @ts-ignore: the SDK is optional.
    return import('@aws-sdk/client-secrets-manager').catch(() => notInstalled('DB_SECRET_ARN', 'client-secrets-manager'));
  }
}

/** @type {() => Promise<any>} */
async function loadSigner() {
  try {
    // @ts-ignore: the SDK is optional.
    return require('@aws-sdk/rds-signer');
  } catch {
    // @ts-ignore: the SDK is optional.
    return import('@aws-sdk/rds-signer').catch(() => notInstalled('DB_AUTH', 'rds-signer'));
  }
}

/** @type {(variable: string, name: string) => never} */
function notInstalled(variable, name) {
  throw new Error(`LAMBDA_INBOX_${variable} requires the AWS SDK: run \`npm install @aws-sdk/${name}\``);
}

module.exports = { loginOf, prepareLogin };
