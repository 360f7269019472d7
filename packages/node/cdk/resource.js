'use strict';

// Reads what the app says about a function, a queue or a stream.

const { CfnResource, Token } = require('aws-cdk-lib');

/** @import { IFunction } from 'aws-cdk-lib/aws-lambda' */
/** @import { IConstruct } from 'constructs' */

/**
 * Undefined if the construct is imported.
 * @type {(construct: IConstruct | undefined) => CfnResource | undefined}
 */
function resourceOf(construct) {
  const resource = construct?.node.defaultChild;
  return CfnResource.isCfnResource(resource) ? resource : undefined;
}

/**
 * A property by its name in CloudFormation. An override wins, as it does in the template.
 * @type {(construct: IConstruct | undefined, name: string) => any}
 */
function propertyOf(construct, name) {
  const resource = /** @type {any} */ (CfnResource.isCfnResource(construct) ? construct : resourceOf(construct));
  const overrides = resource?.rawOverrides?.Properties ?? {};
  // A plain CfnResource has no field for each property.
  return name in overrides ? overrides[name] : (resource?.[name[0].toLowerCase() + name.slice(1)] ?? resource?.cfnProperties?.[name]);
}

/**
 * `unset` is AWS's default. The result is undefined if the construct is imported, or if only the deployment knows the value.
 * @type {(construct: IConstruct | undefined, name: string, unset?: number) => number | undefined}
 */
function numberOf(construct, name, unset) {
  return resourceOf(construct) && known(propertyOf(construct, name) ?? unset);
}

/**
 * The variables of a function, as the template will have them. Call it only when the app is complete.
 * @type {(consumer: IFunction) => Record<string, any>}
 */
function variablesOf(consumer) {
  return consumer.stack.resolve(/** @type {any} */ (resourceOf(consumer))?.environment)?.variables ?? {};
}

/** @type {(value: unknown) => number | undefined} */
function known(value) {
  return Token.isUnresolved(value) || !/^\d+$/.test(String(value)) ? undefined : Number(value);
}

/**
 * The function behind an alias or a version.
 * @type {(target: IFunction & { lambda?: IFunction }) => IFunction}
 */
function unqualified(target) {
  return target.lambda ?? target;
}

module.exports = { known, numberOf, propertyOf, resourceOf, unqualified, variablesOf };
