'use strict';

/**
 * Writes a line from which CloudWatch counts outcomes, for the alarms of lambda-inbox's template.
 * @type {(consumer: string, outcomes: string[]) => void}
 */
function count(consumer, outcomes) {
  const function_name = process.env.AWS_LAMBDA_FUNCTION_NAME;
  if (!function_name) return;
  /** @type {Record<string, number>} */
  const counts = {};
  for (const outcome of outcomes) {
    const name = `lambda_inbox.inbox.${outcome}`;
    counts[name] = (counts[name] ?? 0) + 1;
  }
  const Metrics = Object.keys(counts).map((Name) => ({ Name, Unit: 'Count' }));
  const CloudWatchMetrics = [{ Namespace: 'lambda-inbox', Dimensions: [['function_name']], Metrics }];
  const line = { _aws: { Timestamp: Date.now(), CloudWatchMetrics }, function_name, consumer, ...counts };
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

module.exports = { count };
