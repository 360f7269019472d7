'use strict';

// OpenTelemetry's context, without an import that a bundler would have to resolve. All copies of its API 1 in a process share these symbols.

const API = Symbol.for('opentelemetry.js.api.1');
const SPAN = Symbol.for('OpenTelemetry Context Key SPAN');
const SUPPRESS = Symbol.for('OpenTelemetry SDK Context Key SUPPRESS_TRACING');

/** See "traceparent Header" in W3C Trace Context. Only a later version than 00 may have more fields. */
const TRACEPARENT = /^(?!ff|00.{54})[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(-|$)/;

const manager = () => /** @type {any} */ (globalThis)[API]?.context;

/** @type {<T>(key: symbol, value: unknown, work: () => T) => T} */
const withValue = (key, value, work) => (value && manager() ? manager().with(manager().active().setValue(key, value), work) : work());

/** @type {<T>(span: unknown, work: () => T) => T} */
const inSpan = (span, work) => withValue(SPAN, span, work);

/**
 * For a query with a body in its text, which a driver's span would quote. A lazy query runs only when it is awaited.
 * @type {(query: () => unknown) => Promise<unknown>}
 */
const untraced = (query) => withValue(SUPPRESS, true, async () => await query());

/** That of the active span, if there is a valid one. */
function activeTraceparent() {
  try {
    const { traceId, spanId, traceFlags } = manager().active().getValue(SPAN).spanContext();
    return TRACEPARENT.exec(`00-${traceId}-${spanId}-0${traceFlags & 1}`)?.[0];
  } catch {
    return undefined;
  }
}

module.exports = { TRACEPARENT, activeTraceparent, inSpan, untraced };
