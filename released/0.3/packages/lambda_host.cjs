// Calls a module's functions as Lambda does. Each line of the input has a name and an event. An error ends the process.

const { createInterface } = require('node:readline');
const { lambdaContext } = require('lambda-inbox/testing');

const functions = require(process.argv[2]);

createInterface({ input: process.stdin }).on('line', async (line) => {
  const [name, event] = JSON.parse(line);
  try {
    const answer = await functions[name](event, lambdaContext({ timeoutMs: 120_000 }));
    console.log(`\nanswer ${JSON.stringify(answer ?? null)}`);
  } catch (error) {
    console.error(error);
    process.exit(1);
  }
});
