'use strict';

// Fails a deployment whose network has no route to the outbox's destinations. The migrate function runs in the consumer's network.

const { call, clientOf, textOf } = require('../core/ground/aws');

const WAIT_MS = 10_000;

/**
 * Any response proves a route, including AccessDenied, so the function needs no permission.
 * @param {import('../core/ground/address.js').Address[]} destinations
 */
async function checkRoutes(destinations) {
  for (const address of destinations) {
    const operation = address.service === 'sqs' ? 'GetQueueAttributes' : 'GetTopicAttributes';
    await call(await clientOf(address), address, operation, {}, Date.now() + WAIT_MS).catch((error) => {
      if (error?.$metadata?.httpStatusCode) return;
      throw new Error(
        `the network has no route to ${address.arn}; add a VPC endpoint for its service, or a NAT gateway (${textOf(error)})`,
      );
    });
  }
}

module.exports = { checkRoutes };
