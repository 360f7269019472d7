// Proxies that let a test break the connection from `inboxctl ui` to SQS or the database.

const { once } = require('node:events');
const { createServer } = require('node:http');
const net = require('node:net');

/** Starts a proxy for the emulator, which refuses a send unless `maySend` resolves to true. Its `variables` select it. */
async function sqsProxy(t, maySend) {
  const proxy = createServer(async (request, response) => {
    const { authorization, 'content-type': type, 'x-amz-target': target } = request.headers;
    const body = Buffer.concat(await request.toArray());
    if (target === 'AmazonSQS.SendMessageBatch' && !(await maySend())) {
      return response.writeHead(400).end('{"__type": "AccessDenied", "message": "not today"}');
    }
    const headers = { authorization, 'content-type': type, 'x-amz-target': target };
    // The emulator may have stopped by the time that a page's last request arrives.
    const answer = await fetch(process.env.AWS_ENDPOINT_URL, { method: 'POST', headers, body }).catch(() => null);
    response.end(await answer?.text());
  }).listen(0, '127.0.0.1');
  const stop = () => proxy.close().closeAllConnections();
  t.after(stop);
  await once(proxy, 'listening');
  return { variables: { AWS_ENDPOINT_URL_SQS: `http://127.0.0.1:${proxy.address().port}` }, stop };
}

/** Starts a proxy for the database. Its `state` is `up`, `down` or `hanging`, and its `variables` select it. */
async function databaseProxy(t, databaseUrl) {
  const url = new URL(databaseUrl);
  const server = { host: url.hostname, port: url.port };
  const sockets = [];
  const proxy = net.createServer((client) => {
    if (control.state === 'down') return client.destroy();
    const database = net.connect(server);
    for (const socket of [client, database]) sockets.push(socket.on('error', () => {}));
    // Each command's session begins with this setting, after its login.
    let isStuck = false;
    client.on('data', (bytes) => {
      isStuck ||= control.state === 'hanging' && bytes.includes('SET default_transaction_isolation');
      if (!isStuck) database.write(bytes);
    });
    client.on('close', () => database.destroy());
    database.pipe(client);
  });
  const stop = () => {
    proxy.close();
    for (const socket of sockets) socket.destroy();
  };
  t.after(stop);
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  url.host = `127.0.0.1:${proxy.address().port}`;
  url.searchParams.set('sslmode', 'disable');
  const control = { state: 'up', variables: { DATABASE_URL: url.href }, stop };
  return control;
}

module.exports = { databaseProxy, sqsProxy };
