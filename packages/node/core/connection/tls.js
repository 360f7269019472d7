'use strict';

// Without verifying the server, we would send the password to whoever answers. So verifying is the default.

const { builtin } = require('../ground/builtin');
const { jsonLog } = require('../ground/log');

/** @typedef {(host?: string) => false | import('node:tls').ConnectionOptions} TlsFor Returns a driver's option `ssl`. */

const MODES = ['verify-full', 'verify-ca', 'require', 'prefer', 'disable'];

/**
 * Lambda's runtimes for Node keep Amazon's authorities here, also those of RDS. From Node 20 on they no longer load them.
 * Source: AWS Lambda Developer Guide, "Building Lambda functions with Node.js", CA certificate loading.
 */
const AMAZON_AUTHORITIES = '/var/runtime/ca-cert.pem';

/**
 * Parsing the authorities takes a processor 0.1 s, and a small function has only a fraction of one. So each list is parsed once.
 * @type {Map<string, import('node:tls').SecureContext>}
 */
const contexts = new Map();

/** @type {(asked?: string, caFile?: string) => TlsFor} */
function tlsOf(asked, caFile) {
  const mode = asked?.toLowerCase();
  if (mode && !MODES.includes(mode)) {
    // After a wrong separator, the value includes the next parameter, which may be the password.
    const shown = JSON.stringify(asked?.replace(/=.*/s, '=...'));
    throw new Error(`LAMBDA_INBOX_DB_TLS (or sslmode) is ${shown}, expected verify-full, verify-ca, require, prefer or disable`);
  }
  const own = caFile && readAuthorities(caFile);
  let hasWarned = false;
  return (host = 'localhost') => {
    const isLocal = /^(\/.*|localhost|127(\.\d+){3}|::1)$/i.test(host);
    if (!isLocal && mode && mode !== 'verify-full' && !hasWarned) {
      hasWarned = true;
      jsonLog()('warn', 'the database connection is not verified, as configured; verify-full is the default', { host, mode });
    }
    // pg cannot try with TLS and then without. So `prefer` means no TLS on this machine, and `require` elsewhere.
    if (mode === 'disable' || (isLocal && (mode ?? 'prefer') === 'prefer')) return false;
    if (mode === 'require' || mode === 'prefer') return { rejectUnauthorized: false };
    // Without `host`, Node would compare the certificate of an IP address with "localhost".
    if (mode !== 'verify-ca') return { host, rejectUnauthorized: true, ...trusting(own) };
    // Anyone can get a certificate from a public authority, so if the name is not checked, only the user's file is trusted, as in psql.
    return { host, rejectUnauthorized: true, ...(own ? { ca: own } : trusting()), checkServerIdentity: () => undefined };
  };
}

/**
 * The option `ca` replaces the public authorities, and RDS Proxy needs one of those.
 * @type {(own?: string) => import('node:tls').ConnectionOptions}
 */
function trusting(own) {
  const { existsSync, readFileSync } = builtin('node:fs');
  const files = new Set([own ? '' : AMAZON_AUTHORITIES, process.env.NODE_EXTRA_CA_CERTS ?? '']);
  const more = [...(own ? [own] : []), ...[...files].filter(existsSync).map((file) => readFileSync(file, 'utf8'))];
  if (!more.length) return {};
  const { createSecureContext, rootCertificates } = builtin('node:tls');
  const key = more.join('\n');
  if (!contexts.has(key)) contexts.set(key, createSecureContext({ ca: [...rootCertificates, ...more] }));
  return { secureContext: contexts.get(key) };
}

/** @type {(file: string) => string} */
function readAuthorities(file) {
  const name = `${JSON.stringify(file)} (LAMBDA_INBOX_DB_CA or sslrootcert)`;
  let text;
  try {
    text = builtin('node:fs').readFileSync(file, 'utf8');
  } catch (/** @type {any} */ error) {
    throw new Error(`the certificates at ${name} cannot be read: ${error.code}`, { cause: error });
  }
  if (text.includes('-----BEGIN CERTIFICATE-----')) return text;
  throw new Error(`there is no certificate in ${name}, or one is invalid; the file must be in PEM format`);
}

module.exports = { tlsOf };
