'use strict';

// What follows an error of Postgres. tests/conformance/errors has the cases, and explains each action.

const { sqlstate } = require('../ground/errors');

/** @type {(stage: 'claim' | 'handler' | 'commit', error: unknown) => 'reconnect' | 'outage' | 'busy' | 'again' | 'fail'} */
function actionOf(stage, error) {
  const code = sqlstate(error);
  if (code === '40001' || code === '40P01' || (stage === 'commit' && code === '55P03')) return 'again';
  if (stage !== 'claim' || error instanceof TypeError) return 'fail';
  // A short statement_timeout can end the wait for another delivery before the claim's lock_timeout does.
  if (code === '55P03' || code === '57014') return 'busy';
  // Drivers have no common code for a lost connection.
  if (!code || /^(08|28|53|57|2500[016]|25P0[23]|55000|26000|42P05)/.test(code)) return 'reconnect';
  return /^(3D000|3F000|42P01|42703|42883|42501|42P10)$/.test(code) ? 'outage' : 'fail';
}

/** Whether one of our statements may lack a privilege only because a handler's `SET ROLE` has stayed in effect. @param {unknown} error */
const mayBeLeftoverRole = (error) => sqlstate(error) === '42501';

module.exports = { actionOf, mayBeLeftoverRole };
