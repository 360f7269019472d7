// A shop with some trouble: a database, queues on the emulator, a real consumer, and `inboxctl ui` in front of them.

const { execFileSync, spawn } = require('node:child_process');
const { randomUUID } = require('node:crypto');
const { once } = require('node:events');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');
const { Client } = require('pg');

const { AWS_ENDPOINT_URL, PROGRAMS } = process.env;
const ARN = 'arn:aws:sqs:eu-central-1:000000000000';
const SCRIPT = '<script>window.hacked = true</script><img src=x onerror="window.hacked = true">';

/** The emulator reads only the region from it. */
const signed = (service) => `AWS4-HMAC-SHA256 Credential=test/20260101/eu-central-1/${service}/aws4_request, SignedHeaders=host, Signature=0`;

async function aws(service, headers, body) {
  const response = await fetch(AWS_ENDPOINT_URL, { method: 'POST', headers: { authorization: signed(service), ...headers }, body });
  if (!response.ok) throw new Error(await response.text());
  return response;
}

async function sqs(action, input) {
  const headers = { 'x-amz-target': `AmazonSQS.${action}`, 'content-type': 'application/x-amz-json-1.0' };
  return (await aws('sqs', headers, JSON.stringify(input))).json();
}

/** `values` has one for each minute, the last for this one. */
function putMetric(Namespace, name, [dimension, of], values) {
  const form = new URLSearchParams({ Action: 'PutMetricData', Version: '2010-08-01', Namespace });
  values.forEach((Value, at) => {
    const Timestamp = new Date(Date.now() - (values.length - 1 - at) * 60_000).toISOString().replace(/\.\d+/, '');
    const fields = { MetricName: name, Value, Timestamp, 'Dimensions.member.1.Name': dimension, 'Dimensions.member.1.Value': of };
    for (const [field, value] of Object.entries(fields)) form.set(`MetricData.member.${at + 1}.${field}`, value);
  });
  return aws('monitoring', { 'content-type': 'application/x-www-form-urlencoded' }, form.toString());
}

async function until(what, isTrue) {
  for (const end = Date.now() + 120_000; !(await isTrue()); await sleep(200)) {
    if (Date.now() > end) throw new Error(`this never came true: ${what}`);
  }
}

class Shop {
  processes = [];

  /** An empty shop has only its tables. */
  static async open({ isEmpty = false } = {}) {
    const shop = new Shop();
    try {
      await shop.makeTables();
      if (isEmpty) return shop;
      await shop.makeTrouble();
      await shop.makeHistory();
    } catch (error) {
      await shop.close();
      throw error;
    }
    return shop;
  }

  async makeTables() {
    this.server = new Client(process.env.DATABASE_URL);
    await this.server.connect();
    this.name = `shop_${randomUUID().slice(0, 4)}`;
    await this.server.query(`CREATE DATABASE ${this.name}`);
    const url = new URL(process.env.DATABASE_URL);
    url.pathname = this.name;
    this.env = { ...process.env, DATABASE_URL: url.href };
    execFileSync(`${PROGRAMS}/inboxctl`, ['migrate', '--yes'], { env: this.env, stdio: 'pipe' });
    this.database = new Client(url.href);
    await this.database.connect();
    // No unique index, so that a second booking would show.
    await this.sql("CREATE TABLE orders (id text, price int); CREATE TABLE prices (item text, price int); INSERT INTO prices VALUES ('tea', 4)");
    await sqs('CreateQueue', { QueueName: 'parcels' });
  }

  /** Order 6 and the script are booked. The others are dead letters. */
  async makeTrouble() {
    Object.assign(this, await this.makeQueue('orders', 'orders-dead', 2));
    this.deliveries = {};
    for (const [id, item] of [['order-6', 'tea'], ['order-7', 'A-107'], ['order-8', 'A-108'], [SCRIPT, 'tea'], ['order-9', SCRIPT]]) {
      this.deliveries[id] = await this.send(id, item);
    }
    this.startConsumer('orders', this.queue, true);
    await until('there are three dead letters', async () => (await this.count(this.dead)) === 3);
    await until('the outbox is sent', async () => (await this.sql("SELECT FROM lambda_inbox.outbox WHERE status = 'sent'")).length === 2);
  }

  /** What would take half an hour to happen. */
  async makeHistory() {
    await this.sql(`
      INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, processed_at, fingerprint)
      SELECT 'orders', 'shop', 'order-' || 1000 + 100 * minute + n, gen_random_uuid(), now() - minute * interval '1 minute', ''
      FROM generate_series(1, 25) AS minute, generate_series(1, 30 + minute * 7 % 23) AS n;
      INSERT INTO lambda_inbox.outbox (id, destination, group_id, body, attributes, delay_seconds, status, error, due_at) VALUES
        (gen_random_uuid(), '${ARN}:invoices.fifo', 'customer-3', '', '{}', 0, 'parked', 'AccessDenied: not allowed to send', now()),
        (gen_random_uuid(), '${ARN}:invoices.fifo', 'customer-3', '', '{}', 0, 'waiting', NULL, now() + interval '1 day')`);
    await putMetric('lambda-inbox', 'lambda_inbox.inbox.duplicates', ['function_name', 'shop-orders'], [1, 0, 0, 4, 2, 0, 0, 0, 1, 0, 3, 0]);
    await putMetric('AWS/SQS', 'ApproximateNumberOfMessagesVisible', ['QueueName', 'orders'], [0, 40, 310, 520, 480, 390, 300, 210, 130, 60, 10, 0]);
    await putMetric('AWS/SQS', 'ApproximateAgeOfOldestMessage', ['QueueName', 'orders'], [0, 30, 90, 150, 180, 170, 150, 120, 80, 50, 20, 0]);
  }

  /** Returns the URLs of a new queue and its DLQ. */
  async makeQueue(name, dlq, maxReceiveCount) {
    const dead = (await sqs('CreateQueue', { QueueName: dlq, Attributes: { MessageRetentionPeriod: '1209600' } })).QueueUrl;
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: `${ARN}:${dlq}`, maxReceiveCount });
    const queue = (await sqs('CreateQueue', { QueueName: name, Attributes: { RedrivePolicy, VisibilityTimeout: '1' } })).QueueUrl;
    return { queue, dead };
  }

  startConsumer(name, queue, logsFailures) {
    const settings = { LAMBDA_INBOX_QUEUE_URL: queue, LAMBDA_INBOX_FAILURE_LOG: logsFailures ? 'on' : 'off', LAMBDA_INBOX_POISON_RETRY_S: '1' };
    const consumer = spawn(`${PROGRAMS}/examples/ui_shop`, [name], { env: { ...this.env, ...settings }, stdio: 'ignore' });
    this.processes.push(consumer);
    return consumer;
  }

  /** Creates a queue, and lets SQS move one message for each body to the DLQ. Returns their MessageIds. */
  async failingQueue(name, dlq, bodies) {
    const { queue } = await this.makeQueue(name, dlq, 1);
    const ids = [];
    for (const MessageBody of bodies) ids.push((await sqs('SendMessage', { QueueUrl: queue, MessageBody })).MessageId);
    await this.failAll(name);
    return ids;
  }

  /** Receives a queue's messages until they are in its DLQ, as a consumer that crashes would. */
  async failAll(QueueName) {
    const { QueueUrl } = await sqs('GetQueueUrl', { QueueName });
    await until('they are in the DLQ', async () => {
      await sqs('ReceiveMessage', { QueueUrl, MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
      return (await this.count(QueueUrl)) === 0;
    });
  }

  logFailure(consumer, key, messageId, error, minutesAgo = 0) {
    return this.sql(
      `INSERT INTO lambda_inbox.inbox_failure (consumer, source, message_id, transport_message_id, outcome, error, receive_count, failed_at)
       VALUES ($1, $2, $3, $4, 'failed', $5, 1, now() - $6 * interval '1 minute')`,
      [consumer, key && 'shop', key, messageId, error, minutesAgo],
    );
  }

  async send(id, item) {
    return (await sqs('SendMessage', { QueueUrl: this.queue, MessageBody: JSON.stringify({ id, item, card: 'secret-4242' }) })).MessageId;
  }

  async count(QueueUrl) {
    const { Attributes } = await sqs('GetQueueAttributes', { QueueUrl, AttributeNames: ['All'] });
    return Number(Attributes.ApproximateNumberOfMessages) + Number(Attributes.ApproximateNumberOfMessagesNotVisible);
  }

  async sql(text, values) {
    return (await this.database.query(text, values)).rows;
  }

  /** Starts `inboxctl ui`. Returns its address, and the lines of its log. */
  ui(...options) {
    return this.uiWith({}, ...options);
  }

  /** The same with other environment variables. */
  async uiWith(variables, ...options) {
    const child = spawn(`${PROGRAMS}/inboxctl`, ['ui', '--no-open', '--json', '--port', '0', ...options], { env: { ...this.env, ...variables } });
    this.processes.push(child);
    const log = [];
    createInterface(child.stderr).on('line', (line) => log.push(line));
    for await (const line of createInterface(child.stdout)) return { url: JSON.parse(line).url, log };
    throw new Error(`it did not start: ${log.join('\n')}`);
  }

  async close() {
    await Promise.all(this.processes.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
    await this.database?.end();
    if (this.database) await this.server.query(`DROP DATABASE ${this.name} WITH (FORCE)`);
    await this.server?.end();
  }
}

module.exports = { ARN, SCRIPT, Shop, sqs, until };
