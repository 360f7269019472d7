'use strict';

// `make test` repeats a test only with the representative clients. support/forms.py passes the names of the others.

const leftOut = process.env.LEFT_OUT_CLIENTS?.split(',') ?? [];

/** Those of the clients that this run includes. */
const included = (names) => names.filter((name) => !leftOut.includes(name));

module.exports = { included };
