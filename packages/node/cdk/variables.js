'use strict';

// Sets the environment variables of the consumer that follow from what the construct deploys.

const { Aspects } = require('aws-cdk-lib');
const { CfnEventSourceMapping, FunctionBase } = require('aws-cdk-lib/aws-lambda');
const { resourceOf, unqualified, variablesOf } = require('./resource');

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
  enable(target, REPORTS_FAILURES, () => mappingsOf(target).every((it) => it.functionResponseTypes || it.startingPosition || it.queues));
}

/**
 * The app's mappings that may invoke the function. There are many ways to name it, so this excludes only those of the app's other functions.
 * @type {(target: IFunction) => CfnEventSourceMapping[]}
 */
function mappingsOf(target) {
  const constructs = target.node.root.node.findAll();
  const otherNames = constructs
    .filter((it) => it instanceof FunctionBase)
    .filter((it) => unqualified(it) !== unqualified(target) && resourceOf(unqualified(it)))
    .flatMap((it) => [it.functionName, it.functionArn]);
  return constructs.filter((it) => it instanceof CfnEventSourceMapping).filter((it) => !otherNames.includes(String(it.functionName)));
}

/** @type {import('./checks.js').Rule} */
function* importedVariables({ props }) {
  if (props.queue && !resourceOf(unqualified(props.function))) yield { unknown: `whether the function has ${REPORTS_FAILURES}=on` };
}

module.exports = { declareBatchItemFailures, enable, importedVariables };
