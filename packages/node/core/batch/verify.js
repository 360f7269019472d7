'use strict';

// Answers the direct invocations of `inboxctl verify`. tests/conformance/README.md has their form.

const { judge } = require('../outcome/verdict');
const { withoutStack } = require('./report');
const { responseOf } = require('./response');

/**
 * The answer is also printed, because a wrapper may replace the response.
 * @param {import('./invocation.js').Invocation} invocation
 * @param {import('../record/messages.js').Message[]} messages
 */
function answerVerify({ consumer, form }, messages) {
  const judged = messages.map((message) => ({ message, verdict: judge(message, form.judgeAttempt) }));
  const verdict = judged[0]?.verdict;
  const answer = { lambdaInbox: { consumer, engine: form.engine, outcome: verdict?.outcome, reason: verdict && withoutStack(verdict) } };
  process.stdout.write(`${JSON.stringify(answer)}\n`);
  return Object.assign(responseOf(judged), answer);
}

module.exports = { answerVerify };
