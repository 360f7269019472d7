// The page during an incident: messages fail without a trace in the database, actions find nothing to do, and services are down.
// Each test has its own consumers and queues.

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { after, before, test } = require('node:test');
const { click, isLoaded, open, search, sees } = require('./browser.js');
const { databaseProxy, sqsProxy } = require('./proxies.js');
const { ARN, Shop, sqs, until } = require('./shop.js');

let shop;

before(async () => {
  shop = await Shop.open({ isEmpty: true });
});

after(() => shop?.close());

const queues = (...names) => names.flatMap((name) => ['--queue', `${name}=${name}`]);
const verdicts = async (page) => (await page.locator('.verdict h2').allInnerTexts()).map((text) => text.replace(/ on \d.*/, ''));
const mainText = (page) => page.locator('main').innerText();
const dialogText = (page) => page.getByRole('dialog').innerText();
const seesDialog = (page, name) => page.getByRole('dialog').getByRole('heading', { name, exact: true }).waitFor();

/** Starts a real consumer with its own queue and DLQ. Its `deliver` returns the MessageId once the message has left the queue. */
async function consumer(t, name, { logsFailures = false } = {}) {
  const { queue } = await shop.makeQueue(name, `${name}-dead`, 2);
  const child = shop.startConsumer(name, queue, logsFailures);
  t.after(() => child.kill('SIGKILL'));
  const isEmpty = () => until(`${name} is empty`, async () => (await shop.count(queue)) === 0);
  const deliver = async (body) => {
    const { MessageId } = await sqs('SendMessage', { QueueUrl: queue, MessageBody: JSON.stringify(body) });
    await isEmpty();
    return MessageId;
  };
  return { deliver, isEmpty };
}

test('a message that one consumer has processed is still found in the DLQ of another, or the page says that it has not looked', async (t) => {
  const billing = await consumer(t, 'billing');
  const body = { id: 'sale-1', item: 'tea' };
  const messageId = await billing.deliver(body);
  const [copy] = await shop.failingQueue('shipping', 'shipping-dead', [JSON.stringify(body)]);
  const page = await open((await shop.ui(...queues('billing', 'shipping'))).url);
  for (const id of ['sale-1', messageId]) {
    await search(page, id);
    assert.deepEqual(await verdicts(page), ['▲1 message in the DLQ of shipping contains its key or ID', '✓Processed by billing']);
    await page.getByRole('link', { name: copy }).waitFor();
  }

  for (const [options, note] of [
    [queues('billing'), 'If another consumer receives it too, its DLQ was not searched'],
    [[], 'No DLQ was searched'],
    [queues('nowhere'), 'The DLQ of nowhere was not searched'],
  ]) {
    await sees(await open(`${(await shop.ui(...options)).url}#/message/sale-1`), note);
  }
});

test('a message that made calls and failed without a log entry leads with its calls, and its MessageId says how to see them', async (t) => {
  const gifts = await consumer(t, 'gifts');
  const messageId = await gifts.deliver({ id: 'gift-1', item: 'nothing', calls: ['charge', 'mail'] });
  const page = await open(`${(await shop.ui(...queues('gifts'))).url}#/failures`);
  await page.getByText('Which ones').click();
  await page.getByRole('link', { name: messageId }).click();
  await sees(page, /It may have made calls.*search for that key/);
  assert.deepEqual(await verdicts(page), ['▲It is in the DLQ of gifts']);
  await search(page, 'gift-1');
  assert.deepEqual(await verdicts(page), [
    '▲Not processed by gifts, but 2 calls were made',
    '▲1 message in the DLQ of gifts contains its key or ID',
  ]);
});

test('a redriven message whose key is its first MessageId shows its calls under its current one', async () => {
  const [first] = await shop.failingQueue('tickets', 'tickets-dead', ['a ticket']);
  await shop.sql("SELECT lambda_inbox.begin_call('tickets', 'print', NULL, gen_random_uuid(), 3600, NULL, NULL, NULL, 'sqs', $1)", [first]);
  const page = await open(`${(await shop.ui(...queues('tickets'))).url}#/message/${first}`);
  await click(page, 'Send back…');
  await click(page, 'Send 1 message back');
  await seesDialog(page, 'Done');
  await shop.failAll('tickets');
  await click(page, 'Close');
  const shown = page.locator('.verdict .row code');
  await shown.filter({ hasNotText: first }).waitFor();
  await search(page, await shown.innerText());
  assert.deepEqual(await verdicts(page), ['▲Not processed by tickets, but 1 call was made', '▲It is in the DLQ of tickets']);
  await sees(page, 'It cannot be resolved yet');
});

test('the calls of a successful attempt come before its commit in the timeline', async (t) => {
  await (await consumer(t, 'cards')).deliver({ id: 'card-1', item: 'tea', calls: ['charge', 'mail'] });
  const page = await open((await shop.ui()).url);
  await search(page, 'card-1');
  assert.deepEqual(await verdicts(page), ['✓Processed by cards']);
  assert.match(await page.getByRole('list', { name: 'Timeline' }).innerText(), /call charge.*call mail.*Processed by cards.*to parcels/s);
});

test('a call that blocks its message is found by its attempt, and the command that the page shows resolves it', async (t) => {
  const loans = await consumer(t, 'loans');
  await loans.deliver({ id: 'loan#1', item: 'tea', calls: ['lost'] });
  await loans.deliver({ id: 'loan-2', item: 'nothing', calls: ['charge'] });
  await loans.deliver({ id: 'loan-2', item: 'tea' });
  const page = await open((await shop.ui()).url);
  for (const [key, line, verb] of [
    ['loan#1', 'The call lost for loan#1: its outcome is unknown.', 'not-done'],
    ['loan-2', 'The call charge for loan-2: done, but a retry did not reach it.', 'accept'],
  ]) {
    const [{ attempt }] = await shop.sql('SELECT attempt FROM lambda_inbox.inbox_call WHERE message_id = $1', [key]);
    await search(page, attempt);
    assert.deepEqual(await verdicts(page), ['▲A call of loans needs manual action']);
    await page.getByRole('link', { name: key }).click();
    await sees(page, 'Not processed by loans, but 1 call was made');
    await sees(page, line);
    assert.doesNotMatch(await mainText(page), /key:/);
    const [program, ...words] = (await page.locator('pre', { hasText: `calls ${verb}` }).innerText()).split(' ');
    execFileSync(`${process.env.PROGRAMS}/${program}`, [...words, '--yes'], { env: shop.env, stdio: 'pipe' });
    await loans.deliver({ id: key, item: 'tea' });
    await search(page, key);
    assert.deepEqual(await verdicts(page), ['✓Processed by loans']);
  }
});

test('a redriven message without a key shows all of its attempts under either MessageId', async (t) => {
  const forms = await consumer(t, 'forms', { logsFailures: true });
  const first = await forms.deliver({ item: 'tea' });
  const page = await open(`${(await shop.ui(...queues('forms'))).url}#/message/${first}`);
  await click(page, 'Send back…');
  await click(page, 'Send 1 message back');
  await seesDialog(page, 'Done');
  await forms.isEmpty();
  await click(page, 'Close');
  const rows = await shop.sql("SELECT DISTINCT transport_message_id AS id FROM lambda_inbox.inbox_failure WHERE consumer = 'forms'");
  assert.equal(rows.length, 2);
  for (const { id } of rows) {
    await search(page, id);
    assert.equal(await page.locator('.timeline li', { hasText: /Attempt \d failed/ }).count(), 4, id);
    assert.deepEqual(await verdicts(page), ['▲No key found in forms', '▲It is in the DLQ of forms']);
  }
  const told = execFileSync(`${process.env.PROGRAMS}/inboxctl`, ['explain', first, '--queue', 'forms', '--json'], { env: shop.env });
  assert.equal(JSON.parse(told).failures.length, 4);
});

test('a redrive that fails after its dialog was closed leaves a notice, and fresh figures', async (t) => {
  const ids = await shop.failingQueue('invoices', 'invoices-dead', ['a', 'b', 'c']);
  await shop.logFailure('invoices', 'a', ids[0], 'no address');
  let proceed;
  const mayProceed = new Promise((resolve) => (proceed = resolve));
  let sends = 0;
  const { variables } = await sqsProxy(t, () => mayProceed.then(() => ++sends === 1));
  const page = await open(`${(await shop.uiWith(variables, ...queues('invoices'))).url}#/failures`);
  await click(page, 'Send all back…');
  await click(page.getByRole('dialog'), 'Send all back');
  await click(page, 'Close');
  await sees(page, 'Send all back: still working');
  proceed();
  await sees(page, 'invoices has 2 DLQ messages');
  const notice = page.locator('#notices');
  assert.match(await notice.innerText(), /Failed: Send all back.*not today.*1 message sent back/s);
  await click(notice, 'Dismiss');
  assert.equal(await notice.innerText(), '');
});

test('Now starts with the fullest DLQ, even if only other consumers have logged failures', async () => {
  await shop.failingQueue('zebras', 'zebras-dead', ['a', 'b', 'c']);
  await shop.failingQueue('moles', 'moles-dead', ['a']);
  await shop.failingQueue('ants', 'ants-dead', []);
  for (const name of ['ants', 'bees', 'bees', 'moles']) await shop.logFailure(name, 'k', 'm', 'a deadlock');
  const page = await open((await shop.ui(...queues('ants', 'moles', 'zebras'))).url);
  for (const text of ['zebras-dead has 3', 'moles-dead has 1', 'ants-dead has 0']) await sees(page, text);
  const expected = ['zebras', 'moles', 'bees', 'ants'];
  const names = await page.locator('.card h2').allInnerTexts();
  assert.deepEqual(
    names.filter((name) => expected.includes(name)),
    expected,
  );
});

test('an action that finds nothing left to do says why', async () => {
  const [{ id }] = await shop.sql(`INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, status, error)
    VALUES (gen_random_uuid(), '${ARN}:letters', '', '{}', 0, 'parked', 'refused') RETURNING id`);
  const setStatus = (status) =>
    shop.sql("UPDATE lambda_inbox.outbox SET status = $1, done_at = CASE WHEN $1 <> 'parked' THEN now() END WHERE id = $2", [status, id]);
  const { url } = await shop.ui();
  for (const [start, confirm, reason] of [
    ['Skip…', 'Never send it', /already been sent, so it is too late/],
    ['Send again…', 'Send 1 message again', /has been sent or skipped since/],
  ]) {
    await setStatus('parked');
    const page = await open(`${url}#/message/${id}`);
    await click(page, start);
    await page.getByRole('button', { name: confirm }).waitFor();
    await setStatus('sent');
    await click(page, confirm);
    await seesDialog(page, 'Nothing was changed');
    assert.match(await dialogText(page), reason);
  }

  await setStatus('parked');
  const page = await open(`${url}#/message/${id}`);
  await isLoaded(page);
  await setStatus('skipped');
  await click(page, 'Skip…');
  await seesDialog(page, 'Nothing to do');
  assert.match(await dialogText(page), /already been skipped/);
});

test('the second of two simultaneous redrives says that the messages were gone', async () => {
  await shop.failingQueue('labels', 'labels-dead', ['a', 'b']);
  const url = `${(await shop.ui(...queues('labels'))).url}#/failures`;
  const pages = [await open(url), await open(url)];
  for (const page of pages) await click(page, 'Send 2 back…');
  for (const page of pages) await page.getByRole('button', { name: 'Send 2 messages back' }).waitFor();
  await Promise.all(pages.map((page) => click(page, 'Send 2 messages back')));
  for (const page of pages) await sees(page.getByRole('dialog'), /^(Done|Nothing was changed)$/);
  const [done, idle] = (await Promise.all(pages.map(dialogText))).sort();
  assert.match(done, /^Done\s+2 messages sent back/);
  assert.match(idle, /^Nothing was changed.*no longer has 2 selected messages.*another redrive/s);
});

test("advice about a shared DLQ or an unreachable SQS fits the page, and names no function's network or --to", async (t) => {
  const ids = await shop.failingQueue('north', 'compass-dead', ['a', 'b']);
  await shop.failingQueue('south', 'compass-dead', ['c']);
  await shop.logFailure('north', 'a', ids[0], 'no address');
  const { variables, stop } = await sqsProxy(t, () => true);
  const page = await open(`${(await shop.uiWith(variables, ...queues('north'))).url}#/failures`);
  await click(page, 'Send all back…');
  await sees(page, 'Messages from other queues that share this DLQ');
  assert.doesNotMatch(await dialogText(page), /--to/);
  stop();
  await click(page.getByRole('dialog'), 'Send all back');
  await seesDialog(page, 'Failed');
  assert.match(await dialogText(page), /this machine cannot reach SQS/);
  await page.getByRole('link', { name: 'Now' }).evaluate((link) => link.click());
  await sees(page, /SQS could not be queried.*this machine cannot reach SQS/);
  await sees(page, /Some checks could not run.*this machine cannot reach SQS/);
  assert.doesNotMatch(await page.locator('body').textContent(), /function's network|No problems were found/);
});

test("the doctor's checks run again as soon as the database is back", async (t) => {
  await shop.failingQueue('clocks', 'clocks-dead', []);
  const proxy = await databaseProxy(t, shop.env.DATABASE_URL);
  for (const options of [[], queues('clocks')]) {
    proxy.state = 'down';
    const page = await open('about:blank');
    const checked = page.waitForResponse((response) => response.request().postDataJSON()?.ask === 'doctor');
    await page.goto((await shop.uiWith(proxy.variables, ...options)).url);
    assert.match(await (await checked).text(), /database/);
    await sees(page, 'The status could not be loaded');
    proxy.state = 'up';
    await sees(page, 'What the doctor said');
    await page.getByText('could not run').waitFor({ state: 'hidden' });
    await sees(page.locator('.tile', { hasText: 'Settings' }), /\d problem/);
    await page.context().close();
  }
});
