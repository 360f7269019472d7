'use strict';

// Builds the response to a direct invocation by `inboxctl verify`, as tests/conformance/README.md specifies it.

const { judgeBatch } = require('../outcome/verdict');
const { withoutStack } = require('../batch/report');
const { partialBatchResponse } = require('../batch/response');

/**
 * Also prints the result, because middleware may replace the response.
 * @param {import('../batch/invocation.js').Invocation} invocation
 * @param {import('../record/messages.js').Message[]} messages
 * @param {object} [warnings] The database's warnings about the deployment. Only a processed probe has them.
 */
function verifyResponse({ consumer, form }, messages, warnings) {
  const judged = judgeBatch(messages, form.judgeAttempt);
  const verdict = judged[0]?.verdict;
  const reason = verdict && withoutStack(verdict);
  const answer = { lambdaInbox: { consumer, engine: form.engine, records: messages.length, outcome: verdict?.outcome, reason, warnings } };
  process.stdout.write(`${JSON.stringify(answer)}\n`);
  return Object.assign(partialBatchResponse(judged), answer);
}

/**
 * The response to a look-up. On request it throws as in an outage, which shows whether a wrapper hides that error from Lambda.
 * @param {import('../batch/invocation.js').Invocation} invocation
 * @param {{ simulate?: unknown }} event
 * @param {import('../record/messages.js').Message[]} messages
 */
function lookUpResponse(invocation, event, messages) {
  if (event.simulate !== 'outage') return verifyResponse(invocation, messages);
  throw new Error(`consumer ${invocation.consumer} cannot use its database: inboxctl verify simulated this outage, and nothing is wrong`);
}

module.exports = { lookUpResponse, verifyResponse };
