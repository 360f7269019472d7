'use strict';

// Says where a body does not fit its schema, without a value from it. An issue's message may quote a value, so we never use it. A path
// may have the keys of a map, so we show only the names that the schema itself has.

const ISSUES_SHOWN = 3;

/** A recursive schema may make new objects without end. */
const OBJECTS_MAX = 20_000;

/** @type {WeakMap<object, Set<unknown>>} */
const namesBySchema = new WeakMap();

/** @type {(issues: any[], schema: object) => string} */
function misfit(issues, schema) {
  const names = namesBySchema.get(schema) ?? namesIn(schema);
  namesBySchema.set(schema, names);
  const places = issues.slice(0, ISSUES_SHOWN).map(({ path = [], code, type }) => {
    const keys = Array.from(path, (/** @type {any} */ step) => step?.key ?? step);
    const place = keys.map((key) => `/${typeof key === 'number' || names.has(key) ? key : '*'}`).join('');
    // zod names the rule in `code`, and valibot in `type`.
    const rule = code ?? type;
    return (place || 'the whole body') + (typeof rule === 'string' && /^[a-z_]{1,40}$/.test(rule) ? ` (${rule})` : '');
  });
  return places.join(', ') + (issues.length > ISSUES_SHOWN ? `, and ${issues.length - ISSUES_SHOWN} more` : '');
}

/**
 * The standard has no way to list a schema's fields. But each library keeps them as properties somewhere within the schema.
 * @type {(schema: object) => Set<unknown>}
 */
function namesIn(schema) {
  const [names, objects] = [new Set(), new Set([schema])];
  for (const object of objects) {
    // In zod, `shape` is a getter that is not listed.
    for (const name of [...Object.keys(object), 'shape']) {
      names.add(name);
      try {
        const value = Reflect.get(object, name);
        if (Object(value) === value && objects.size < OBJECTS_MAX) objects.add(value);
      } catch {
        // The fields behind a getter that throws are shown as *.
      }
    }
  }
  return names;
}

module.exports = { misfit };
