'use strict';

// Answers the direct invocations of `inboxctl verify`. tests/conformance/README.md has their form.

const { judge } = require('../outcome/verdict');
const { withoutStack } = require('./report');
const { responseOf } = require('./response');

/**
 * The answer is one more item of the response's list, as in Rust. It is also printed, because a wrapper may replace the response.
 * @param {import('./invocation.js').Invocation} invocation
 * @param {import('../record/messages.js').Message[]} messages
 */
function answerVerify({ consumer, form }, messages) {
  const judged = messages.map((message) => ({ message, verdict: judge(message, form.judgeAttempt) }));
  const verdict = judged[0]?.verdict ?? { outcome: 'not_started' };
  const answer = JSON.stringify({
    lambdaInbox: { consumer, engine: form.engine, outcome: verdict.outcome, reason: withoutStack(verdict) },
  });
  process.stdout.write(`${answer}\n`);
  const response = responseOf(judged);
  response.batchItemFailures.push({ itemIdentifier: answer });
  return response;
}

module.exports = { answerVerify };
