// Calls the recipes as Lambda does. Each event names its function, as in "from-table.handler". With a queue, it starts the poller instead.

const { readFileSync } = require('node:fs');
const { createInterface } = require('node:readline');
const { transformSync } = require('esbuild');
const { deliverWithFailure, lambdaContext } = require('lambda-inbox/testing');

const options = { loader: 'ts', format: 'cjs', target: 'node20', tsconfigRaw: { compilerOptions: { experimentalDecorators: true } } };
require.extensions['.ts'] = (module, file) => module._compile(transformSync(readFileSync(file, 'utf8'), options).code, file);

const answer = process.stdout.write.bind(process.stdout);
process.stdout.write = process.stderr.write.bind(process.stderr);

const settings = JSON.parse(process.argv[3]);
const folder = settings.folders?.[0] ?? '.';

function find(path) {
  const [file, name] = path.split('.');
  return require(`${folder}/${file.replaceAll('_', '-')}`)[name];
}

async function call({ path, fails, ...event }) {
  if (!fails) return find(path)(event, lambdaContext());
  return { batchItemFailures: [], results: await deliverWithFailure(find(path), event) };
}

async function main({ path, queue, seconds }) {
  if (queue) return find('poller.poll')(find(path), queue, seconds);
  for await (const line of createInterface({ input: process.stdin })) {
    const response = await call(JSON.parse(line).event).catch((error) => ({ error: error.stack }));
    answer(`${JSON.stringify(response)}\n`);
  }
}

main(settings).then(() => process.exit());
