// Runs the handler of the module that the command line names, as Lambda's runtime for Node does.

import { request } from 'node:http';
import { json } from 'node:stream/consumers';

const { handler } = await import(process.argv[2]);
const api = `http://${process.env.AWS_LAMBDA_RUNTIME_API}/2018-06-01/runtime/invocation`;

/** `fetch` takes longer to load than all the rest. The process ends if Lambda is gone. */
function call(path, body) {
  const method = body ? 'POST' : 'GET';
  return new Promise((resolve) => request(`${api}/${path}`, { method }, resolve).on('error', () => process.exit(1)).end(body));
}

for (;;) {
  const next = await call('next');
  const ends = Number(next.headers['lambda-runtime-deadline-ms']);
  const [kind, answer] = await handler(await json(next), { getRemainingTimeInMillis: () => ends - Date.now() }).then(
    (response) => ['response', response],
    (error) => ['error', { errorType: error.name, errorMessage: error.message }],
  );
  (await call(`${next.headers['lambda-runtime-aws-request-id']}/${kind}`, JSON.stringify(answer))).resume();
}
