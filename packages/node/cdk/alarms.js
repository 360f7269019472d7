'use strict';

// Creates those alarms of alarms-and-rights.json that apply to the source.

const { Lazy, Stack, Token, TokenComparison } = require('aws-cdk-lib');
const { CfnAlarm } = require('aws-cdk-lib/aws-cloudwatch');
const { alarms, defaults } = require('./alarms-and-rights.json');
const { known, numberOf, unqualified, variablesOf } = require('./resource');
const { DAY, visibilityTimeout } = require('./source');
const { openToAlarms } = require('./topic');

/** @import { IEventSourceMapping, IFunction } from 'aws-cdk-lib/aws-lambda' */
/** @import { Construct } from 'constructs' */
/** @import { Props, Source } from './source.js' */

// The allowance for the attempt between two retry delays. The doctor and the Terraform module use the same one.
const ATTEMPT_SECONDS = 400;

/**
 * Only an inbox on Postgres has a prune.
 * @type {(scope: Construct, props: Props, source: Source, parts: { prune?: IFunction, mapping: IEventSourceMapping }) => Record<string, CfnAlarm>}
 */
function addAlarms(scope, props, source, { prune, mapping }) {
  const consumer = unqualified(props.function);
  const watchesQueue = !isInAnotherAccount(scope, source);
  /** @type {Record<string, string | false | undefined>} */
  const names = {
    consumer: consumer.functionName,
    prune: prune?.functionName,
    relay: prune?.functionName,
    queue: watchesQueue && source.queue?.queueName,
    deadLetters: watchesQueue && source.deadLetters?.queueName,
    mapping: mapping.eventSourceMappingId,
  };
  const actions = props.alarmTopic && [props.alarmTopic.topicArn];
  if (props.alarmTopic) openToAlarms(scope, props.alarmTopic);

  /** @type {Record<string, CfnAlarm>} */
  const added = {};
  for (const listed of alarms) {
    const alarm = props.publishTo?.length ? listed : { ...listed, ...listed.withoutRelay };
    const value = names[alarm.of];
    if (!value || !alarm.sources.includes(source.kind) || (alarm.onlyWithPostgres && !prune)) continue;
    added[alarm.name] = new CfnAlarm(scope, `${alarm.name}Alarm`, {
      alarmDescription: alarm.description,
      namespace: alarm.namespace,
      metricName: alarm.metric,
      dimensions: [{ name: alarm.dimension, value }],
      statistic: alarm.statistic,
      period: alarm.period,
      evaluationPeriods: Lazy.uncachedNumber({ produce: () => windowOf(alarm, source, consumer).periods }),
      datapointsToAlarm: Lazy.uncachedNumber({ produce: () => windowOf(alarm, source, consumer).datapoints }),
      threshold: alarm.threshold,
      comparisonOperator: alarm.comparison,
      treatMissingData: alarm.treatMissingData,
      alarmActions: actions,
      okActions: alarm.tellsOk ? actions : undefined,
    });
  }
  return added;
}

/**
 * A message that fails alone fails once in each visibility timeout, so some alarms look back on three of those. CloudWatch looks back
 * a day at most.
 * @type {(alarm: (typeof alarms)[number], source: Source, consumer: IFunction) => { periods: number, datapoints: number }}
 */
function windowOf({ name, coversThreeReceives, evaluationPeriods, datapointsToAlarm, period }, { kind, queue }, consumer) {
  if (!coversThreeReceives) return { periods: evaluationPeriods, datapoints: datapointsToAlarm };
  const hidden = visibilityTimeout(queue) ?? 6 * (numberOf(consumer, 'Timeout', 3) ?? defaults.timeout);
  const periods = Math.max(evaluationPeriods, Math.ceil(Math.min(3 * hidden, DAY) / period));
  const delayMax = variablesOf(consumer).LAMBDA_INBOX_RETRY_PAUSE_MAX_S;
  if (name !== 'Failures' || !delayMax) return { periods, datapoints: datapointsToAlarm };
  if (kind === 'fifo') {
    // A blocked group fails once in each retry delay, and the alarm must not clear in between. Assume an hour for an unresolved token.
    const betweenFailures = (known(delayMax) ?? 3600) + ATTEMPT_SECONDS;
    return { periods: Math.max(periods, Math.ceil(Math.min(3 * betweenFailures, DAY) / period)), datapoints: datapointsToAlarm };
  }
  // Each pause is longer than the one before. As in template.yaml, two failures in half an hour are then enough.
  return { periods: Math.max(periods, 1800 / period), datapoints: 2 };
}

/**
 * A queue's metrics are in its own account. An alarm elsewhere would always say OK.
 * @type {(scope: Construct, source: Source) => boolean}
 */
function isInAnotherAccount(scope, { construct }) {
  return Token.compareStrings(construct.env.account, Stack.of(scope).account) === TokenComparison.DIFFERENT;
}

module.exports = { addAlarms, isInAnotherAccount };
