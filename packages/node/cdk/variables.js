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
  const constructs = target.node.root.node.findAll();
  const own = resourceOf(unqualified(target));
  const otherNames = constructs.flatMap((it) => {
    if (it instanceof CfnFunction) return it === own ? [] : [it.ref, it.attrArn];
    if (!(it instanceof FunctionBase) || [own, undefined].includes(resourceOf(unqualified(it)))) return [];
    return [it.functionName, it.functionArn];
  });
  return constructs
    .filter((it) => CfnResource.isCfnResource(it))
    .filter((it) => it.cfnResourceType === CfnEventSourceMapping.CFN_RESOURCE_TYPE_NAME)
    .filter((it) => !propertyOf(it, 'StartingPosition') && !propertyOf(it, 'Queues'))
    .filter((it) => ![propertyOf(it, 'FunctionResponseTypes')].flat().includes('ReportBatchItemFailures'))
    .filter((it) => !otherNames.includes(String(propertyOf(it, 'FunctionName'))));
}

/** @type {import('./checks.js').Rule} */
function* batchItemFailures({ props }) {
  if (!props.queue) return;
  const consumer = unqualified(props.function);
  if (!resourceOf(consumer)) return yield { unknown: `whether the function has ${REPORTS_FAILURES}=on` };
  if (variablesOf(consumer)[REPORTS_FAILURES]) return;
  for (const mapping of mappingsWithoutTheFlag(props.function)) {
    const warning =
      `${mapping.node.path} lacks ReportBatchItemFailures and may invoke the function, so one failed message will retry its whole batch. ` +
      `Set reportBatchItemFailures on that mapping. If it invokes another function, set ${REPORTS_FAILURES} to "on" for this one instead.`;
    yield { code: 'whole-batch-retried', warning };
  }
}

module.exports = { batchItemFailures, declareBatchItemFailures, enable };
