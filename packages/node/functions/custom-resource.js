'use strict';

// Answers CloudFormation, which otherwise waits for an hour before it gives a stack up.
// Source: AWS CloudFormation User Guide, "Custom resource request and response reference".

const { builtin } = require('../core/ground/builtin');

/** The whole answer may have 4,096 bytes. */
const REASON_CHARACTERS_MAX = 900;

/** The pauses before the second and the third attempt. */
const PAUSES_MS = [200, 400];

const ATTEMPT_MAX_MS = 5000;

/** @type {(event: any) => boolean} */
const isCustomResource = (event) => typeof event?.RequestType === 'string' && typeof event.ResponseURL === 'string';

/**
 * Rejects if CloudFormation did not get the answer, so that Lambda runs the function again. No error quotes the URL, because its
 * signature lets anyone answer.
 * @type {(request: any, result: { data?: object, reason?: string }, until: number) => Promise<void>}
 */
async function answer(request, { data = {}, reason }, until) {
  // Plain HTTP is for tests on this machine.
  if (!/^(https:\/\/[\w.-]+|http:\/\/(127\.0\.0\.1|localhost|\[::1\]))(:\d+)?(\/|$)/.test(request.ResponseURL)) {
    throw new Error('ResponseURL is not an HTTPS URL');
  }
  const url = new URL(request.ResponseURL);
  const body = JSON.stringify({
    Status: reason === undefined ? 'SUCCESS' : 'FAILED',
    Reason: [...(reason ?? 'done')].slice(0, REASON_CHARACTERS_MAX).join(''),
    // With another id, CloudFormation would take an update for a replacement.
    PhysicalResourceId: request.PhysicalResourceId ?? 'lambda-inbox-tables',
    StackId: request.StackId,
    RequestId: request.RequestId,
    LogicalResourceId: request.LogicalResourceId,
    Data: data,
  });
  for (let attempt = 0; ; attempt += 1) {
    const status = await put(url, body, Math.min(ATTEMPT_MAX_MS, until - Date.now()));
    if (status && status < 300) return;
    if ((status && status < 500) || attempt === PAUSES_MS.length || Date.now() >= until) {
      const problem = status ? `answered with status ${status}` : 'cannot be reached; a private subnet needs a VPC endpoint for s3, or a NAT gateway';
      throw new Error(`${url.hostname} ${problem}`);
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSES_MS[attempt]));
  }
}

/**
 * Returns the status, if one comes in time. It sends no content type, because the URL's signature covers its absence.
 * @type {(url: URL, body: string, ms: number) => Promise<number | undefined>}
 */
function put(url, body, ms) {
  /** @type {typeof import('node:http')} */
  const { request } = builtin(url.protocol === 'https:' ? 'node:https' : 'node:http');
  const options = { method: 'PUT', agent: false, signal: AbortSignal.timeout(Math.max(Math.round(ms), 500)) };
  return new Promise((resolve) => {
    request(url, options, (response) => resolve(response.resume().statusCode)).on('error', () => resolve(undefined)).end(body);
  });
}

module.exports = { answer, isCustomResource };
