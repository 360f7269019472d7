'use strict';

// Sets the environment variables of the consumer that follow from what the construct deploys.

const { Aspects, CfnResource } = require('aws-cdk-lib');
const { CfnEventSourceMapping, CfnFunction, FunctionBase } = require('aws-cdk-lib/aws-lambda');
const { propertyOf, resourceOf, unqualified, variablesOf } = require('./resource');

/** @import { IFunction } from 'aws-cdk-lib/aws-lambda' */

const REPORTS_FAILURES = 'LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES';

/**
 * Enables a setting when the app is complete, unless the function is imported or has its own value.
 * @type {(target: IFunction, name: string, applies?: () => boolean) => void}
 */
function enable(target, name, applies = () => true) {
  const consumer = /** @type {import('aws-cdk-lib/aws-lambda').Function} */ (unqualified(target));
  if (!resourceOf(consumer)) return;
  Aspects.of(consumer).add({
    visit(it) {
      if (it === consumer && !variablesOf(consumer)[name] && applies()) consumer.addEnvironment(name, 'on');
    },
  });
}

/**
 * The variable applies to all of a function's queues, so a mapping of the app's own without the flag would lose failed messages.
 * @param {IFunction} target
 */
function declareBatchItemFailures(target) {
  enable(target, REPORTS_FAILURES, () => mappingsWithoutTheFlag(target).length === 0);
}

/**
 * The app's SQS mappings that lack the flag and may invoke the function. There are many ways to name a function, so this excludes
 * only the mappings of the app's other functions.
 * @type {(target: IFunction) => CfnResource[]}
 */
function mappingsWithoutTheFlag(target) {
  return target.node.root.node
    .findAll()
    .filter((it) => CfnResource.isCfnResource(it))
    .filter((it) => it.cfnResourceType === CfnEventSourceMapping.CFN_RESOURCE_TYPE_NAME)
    .filter((it) => !alwaysHas(it, 'StartingPosition') && !alwaysHas(it, 'Queues'))
    .filter((it) => ![it.stack.resolve(propertyOf(it, 'FunctionResponseTypes'))].flat().includes('ReportBatchItemFailures'))
    .filter((it) => [resourceOf(unqualified(target)), undefined].includes(functionOf(it)));
}

/** @type {(mapping: CfnResource, name: string) => boolean} */
function alwaysHas(mapping, name) {
  const value = mapping.stack.resolve(propertyOf(mapping, name));
  return Boolean(value) && !JSON.stringify(value).includes('AWS::NoValue');
}

/**
 * The function that a mapping invokes. Undefined unless the mapping refers to one that the app creates.
 * @type {(mapping: CfnResource) => CfnResource | undefined}
 */
function functionOf(mapping) {
  const name = String(propertyOf(mapping, 'FunctionName'));
  for (const it of mapping.node.root.node.findAll()) {
    if (it instanceof CfnFunction && [it.ref, it.attrArn].includes(name)) return it;
    const resource = it instanceof FunctionBase && [it.functionName, it.functionArn].includes(name) && resourceOf(unqualified(it));
    if (resource) return resource;
  }
  return undefined;
}

/** @type {import('./checks.js').Rule} */
function* batchItemFailures({ props }) {
  if (!props.queue) return;
  const consumer = unqualified(props.function);
  if (!resourceOf(consumer)) return yield { unknown: `whether the function has ${REPORTS_FAILURES}=on` };
  const value = variablesOf(consumer)[REPORTS_FAILURES];
  if (/^(off|false|no|0)$/i.test(value ?? '')) {
    return yield { error: `The function has ${REPORTS_FAILURES}=${value}, so it would process no message. Remove that variable.` };
  }
  for (const mapping of mappingsWithoutTheFlag(props.function)) {
    if (!value) {
      const error =
        `${mapping.node.path} lacks ReportBatchItemFailures and may invoke the function, which would then process no message. ` +
        `Set reportBatchItemFailures on that mapping. If it invokes another function, set ${REPORTS_FAILURES} to "on" for this one instead.`;
      yield { error };
    } else if (/^(on|true|yes|1)$/i.test(value) && functionOf(mapping)) {
      const error =
        `${mapping.node.path} lacks ReportBatchItemFailures, but the function has ${REPORTS_FAILURES}=on, so Lambda would delete that ` +
        `queue's failed messages. Set reportBatchItemFailures on that mapping.`;
      yield { error };
    }
  }
}

module.exports = { batchItemFailures, declareBatchItemFailures, enable };
