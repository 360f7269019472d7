'use strict';

// Writes each message's outcome to the log, and counts the outcomes for CloudWatch.

const { Duplicate } = require('./handler');
const { printable, reason } = require('./setup');

/** @import { Message } from './messages.js' */

/**
 * Names the outcome of a message, and logs what a person should know.
 * @type {(consumer: string, message: Message, logsDuplicates: boolean) => void}
 */
function explain(consumer, message, logsDuplicates) {
  const { record, done, claimed, error, outcome } = message;
  const id = printable(record.messageId);
  /** @param {string} text */
  const log = (text) => console.error(`lambda-inbox: ${consumer}, message ${id} ${text}`);
  if (done && (outcome !== 'ignored' || claimed !== 'no')) {
    const isDuplicate = outcome === 'not_started' || message.isDuplicate;
    message.outcome = isDuplicate ? 'duplicates' : 'processed';
    if (!isDuplicate) {
      if (error) log(`has committed, and failed afterwards: ${reason(error)}`);
    } else if (outcome === 'not_started' || error instanceof Duplicate) {
      if (logsDuplicates) console.info(`lambda-inbox: ${consumer}, message ${id} was processed before, and is skipped`);
    } else {
      log('was processed before, and is skipped, but the handler went on after claim: await it, and do not catch its error');
    }
  } else if (outcome === 'poison') {
    log(`can never be processed: ${error.message}`);
  } else if (error) {
    message.outcome = 'failed';
    const before = claimed !== 'yes' && ' before it was claimed; if the handler had committed anything by then, IT HAPPENS AGAIN';
    log(`failed${message.isParked ? '' : ' and comes back'}${before || ''}: ${reason(error)}`);
  } else if (outcome === 'processed' || (outcome === 'ignored' && !done)) {
    message.outcome = 'boundary_violations';
    log(
      claimed !== 'yes'
        ? 'comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: await it first in the ' +
            'transaction, or call claim.nothing() if there is nothing to do'
        : 'comes back, because its claim has not committed although the handler returned: is a COMMIT or an await missing, ' +
            'or was an SQL error ignored? If the work ran on another connection than the claim, IT HAPPENS AGAIN',
    );
  }
  if (!message.isParked) return;
  if (message.isNoted) console.error(`lambda-inbox: ${consumer}, ${id}: record parked: see \`inboxctl parked\``);
  else log('is skipped, because an earlier delivery has parked it');
}

/** @type {(consumer: string, messages: Message[]) => void} */
function warnOfNil(consumer, messages) {
  if (messages.some(({ key }) => key?.isWeak)) {
    console.warn(
      `lambda-inbox: ${consumer}: the id is an all-zero UUID, which does not tell messages apart; such messages are keyed by the ` +
        "id that AWS gave them, so a producer's retry is booked again: let the producer set a new id for each event",
    );
  }
}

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

module.exports = { count, explain, warnOfNil };
