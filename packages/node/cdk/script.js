'use strict';

// Passes the prop sql to the migrate function, without letting that function run a script that someone else sends.

const { CfnParameter, Stack, Token } = require('aws-cdk-lib');

/** How CDK encodes a string token, and a number token, in a string. */
const TOKEN = /(\$\{Token\[[^\]]+\]\}|-1\.\d{10,16}e\+289)/;

/**
 * Returns the source code of migrateHandler's options, the function's variables, and the custom resource's properties.
 * @type {(props: import('./index.js').InboxConsumerProps) => { options: string, variables?: Record<string, string>, properties?: object }}
 */
function scriptOf({ sql, sqlFromEvent = false }) {
  if (typeof sqlFromEvent !== 'boolean') throw new TypeError('sqlFromEvent must be true or false');
  if (!sql || !Token.isUnresolved(sql)) return { options: JSON.stringify({ sql, sqlFromEvent }) };
  if (sqlFromEvent) return { options: JSON.stringify({ sqlFromEvent }), properties: { Sql: sql } };

  // Only CloudFormation knows the values of tokens, so the function reads them from its environment.
  /** @type {Record<string, string>} */
  const variables = {};
  const pieces = sql.split(TOKEN);
  const parts = pieces.map((part, index) => {
    if (index % 2 === 0) return JSON.stringify(part);
    const name = `SQL_VALUE_${pieces.indexOf(part)}`;
    variables[name] = part;
    return `process.env.${name}`;
  });
  return { options: `{ sql: [${parts.join(', ')}].join('') }`, variables, properties: { SqlValues: Object.values(variables) } };
}

/**
 * Refuses a script with a secret, which anyone who may read the function's configuration would see. A token's value is final only at synthesis.
 * @type {(scope: import('constructs').Construct, sql: string | undefined) => void}
 */
function refuseSecrets(scope, sql = '') {
  const stack = Stack.of(scope);
  const textOf = (/** @type {unknown} */ value) => JSON.stringify(stack.resolve(value));
  const validate = () => {
    const parameters = stack.node.root.node.findAll().filter((child) => child instanceof CfnParameter);
    // A nested stack can use its parents' parameters.
    const hidden = parameters.filter((parameter) => parameter.noEcho && stack.node.scopes.includes(parameter.stack));
    const secrets = ['{{resolve:secretsmanager', '{{resolve:ssm-secure', ...hidden.map(({ value }) => textOf(value))];
    if (!secrets.some((it) => textOf(sql).includes(it))) return [];
    return [
      'sql contains a secret, which would be stored as plain text: write role names literally, and set passwords outside the deployment',
    ];
  };
  scope.node.addValidation({ validate });
}

module.exports = { refuseSecrets, scriptOf };
