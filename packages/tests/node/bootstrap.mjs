// Runs the handler of the module that the command line names, as Lambda's runtime for Node does.

const { handler } = await import(process.argv[2]);
const api = `http://${process.env.AWS_LAMBDA_RUNTIME_API}/2018-06-01/runtime/invocation`;

for (;;) {
  const next = await fetch(`${api}/next`);
  const ends = Number(next.headers.get('Lambda-Runtime-Deadline-Ms'));
  const response = await handler(await next.json(), { getRemainingTimeInMillis: () => ends - Date.now() });
  await fetch(`${api}/${next.headers.get('Lambda-Runtime-Aws-Request-Id')}/response`, { method: 'POST', body: JSON.stringify(response) });
}
