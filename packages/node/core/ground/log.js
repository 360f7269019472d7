'use strict';

// The two forms of the log: JSON lines as Rust writes them, and the user's logger.

/** @import { Logger } from '../../index.js' */

/** @typedef {'debug' | 'info' | 'warn' | 'error'} Level */
/** @typedef {(level: Level, message: string, fields?: Record<string, unknown>) => void} Log */

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error'];

/** @type {(consumer?: string) => Log} */
function jsonLog(consumer) {
  const chosen = process.env.AWS_LAMBDA_LOG_LEVEL?.trim().toLowerCase().replace('fatal', 'error') ?? '';
  const least = LEVELS.indexOf(LEVELS.includes(chosen) ? chosen : 'info');
  return (level, message, fields) => {
    if (LEVELS.indexOf(level) < least) return;
    const line = { timestamp: new Date().toISOString(), level: level.toUpperCase(), fields: { message, consumer, ...fields }, target: 'lambda_inbox' };
    // Some viewers begin a new line at these characters, which a producer may have put into an ID.
    const text = JSON.stringify(line).replace(/[\x85\u2028\u2029]/g, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, '0')}`);
    // Lambda would put a prefix before a line of console.log.
    process.stdout.write(`${text}\n`);
  };
}

/** @type {(consumer: string, logger: Logger) => Log} */
function usersLog(consumer, logger) {
  if (!LEVELS.slice(1).every((level) => typeof logger?.[/** @type {Level} */ (level)] === 'function')) {
    throw new TypeError('logger needs the methods debug, info, warn and error, like console, Powertools, pino or winston');
  }
  // pino takes the fields first.
  const isPino = 'bindings' in logger;
  return (level, message, fields) => {
    try {
      if (isPino) logger[level]({ consumer, ...fields }, message);
      else logger[level](message, { consumer, ...fields });
    } catch {
      // The response must not depend on the log.
    }
  };
}

module.exports = { jsonLog, usersLog };
