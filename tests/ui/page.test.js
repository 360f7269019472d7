// The page in a real browser. The tests share one shop, and those that change it come last.

/* global document, getComputedStyle, window */

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { createServer } = require('node:http');
const { userInfo } = require('node:os');
const { after, before, test } = require('node:test');
const { click, isLoaded, open, picture, requests, search, sees } = require('./browser.js');
const { databaseProxy, sqsProxy } = require('./proxies.js');
const { ARN, SCRIPT, Shop, until } = require('./shop.js');

let shop, full;

before(async () => {
  shop = await Shop.open();
  full = await shop.ui('--queue', 'orders=orders', '--show-body');
});

after(() => shop?.close());

test('Now has the counts of the database, of SQS and of CloudWatch, and updates by itself', async () => {
  const page = await open(full.url);
  const booked = (await shop.sql('SELECT FROM lambda_inbox.inbox')).length;
  await page.getByRole('img', { name: `Processed: ${booked.toLocaleString('en')} since` }).waitFor();
  await page.getByRole('img', { name: 'Failed attempts: 6 since' }).waitFor();
  await page.getByRole('img', { name: 'Waiting in the queue: at most 520' }).waitFor();
  await page.getByRole('img', { name: 'Age of the oldest: at most 3 minutes' }).waitFor();
  for (const text of ['orders-dead has 3 messages in total', '1 parked', 'Not shown: duplicates', /What the doctor said on .*\d:\d\d/]) await sees(page, text);
  await sees(page.locator('summary'), /warning|error/);
  await picture(page, 'ui-now');
  await page.getByText('The numbers').click();
  await shop.send('order-10', 'tea');
  await page.getByRole('img', { name: `Processed: ${(booked + 1).toLocaleString('en')} since` }).waitFor();
  assert.ok(await page.getByRole('table').isVisible(), 'what was opened stays open');
  assert.equal(await page.evaluate(() => document.activeElement.textContent), 'The numbers');

  const counted = await open((await shop.ui('--consumer-function', 'orders=shop-orders')).url);
  await counted.getByRole('img', { name: 'Duplicates skipped: 11 since' }).waitFor();
  await counted.getByText('Not shown: queue').click();
  await sees(counted, '--queue orders=QUEUE');
});

test('a message is found by its key, its MessageId, and the id of what it has sent on', async () => {
  const page = await open(full.url);
  for (const id of ['order-6', shop.deliveries['order-6']]) {
    await search(page, id);
    await sees(page, /^.Processed by orders on \d+ \w+ \d{4}, \d\d:\d\d:\d\d$/);
    assert.match(await page.getByRole('list', { name: 'Timeline' }).innerText(), /Sent by its producer.*Processed by orders.*Published to parcels/s);
  }
  const [{ id }] = await shop.sql(`SELECT id FROM lambda_inbox.outbox WHERE body = '"order-6"'`);
  assert.deepEqual(await page.locator('.timeline a').allInnerTexts(), [id]);
  await page.getByRole('link', { name: id }).click();
  await sees(page, 'For parcels: sent on');
});

test('somebody who types "order 7" is led to its key, and learns that it is a dead letter and why', async () => {
  const page = await open(full.url);
  await search(page, 'Was my order 7 booked on 25 December?');
  await sees(page, 'Not found');
  assert.equal(await page.locator('p', { hasText: 'Did you mean' }).innerText(), 'Did you mean order-7?');
  await page.getByRole('searchbox').fill('Order 7');
  await page.keyboard.press('Enter');
  for (const text of ['Nothing has exactly the id Order 7.', 'Not processed by orders', '2 attempts failed', 'the price list has no item A-107', 'It is in the DLQ of orders']) await sees(page, text);
});

test('a link has no token, and works only for somebody who has one', async () => {
  const page = await open(full.url);
  await search(page, 'order-6');
  const link = page.url();
  assert.equal(link, `${new URL(full.url).origin}/#/message/order-6`);
  const tab = await page.context().newPage();
  await tab.goto(link.replace('/#', '/?token=wrong#'));
  await sees(tab, 'Processed by orders');
  const stranger = await open(link);
  await sees(stranger, 'with its token');
  assert.doesNotMatch(await stranger.content(), /Processed|shop_/);
});

test('an old tab does not take the token of a later start, which may be for another database', async () => {
  const page = await open(full.url);
  await isLoaded(page);
  await page.evaluate(() => window.localStorage.setItem('token', 'of a later start'));
  await search(page, 'order-6');
  await sees(page, 'Processed by orders');
});

test('a script in a key, an error or a body stays text, and no body is fetched before the click', async () => {
  const page = await open(full.url);
  const answers = [];
  page.on('response', (it) => it.url().endsWith('/api') && answers.push(it.text()));
  await search(page, SCRIPT);
  await sees(page, 'Processed by orders');
  await page.getByRole('link', { name: 'Failures and DLQ messages' }).click();
  await page.getByRole('heading', { name: `1 message of orders: the price list has no item ${SCRIPT}` }).waitFor();
  await page.getByRole('heading', { name: '2 messages of orders: the price list has no item {A-107|A-108}' }).waitFor();
  const letters = page.locator('.card', { has: page.getByRole('heading', { name: `1 message: the price list has no item ${SCRIPT}` }) });
  await letters.getByText('Which ones').click();
  assert.doesNotMatch((await Promise.all(answers)).join(), /secret-4242/);
  await click(letters, 'Show body');
  assert.match(await letters.locator('pre').innerText(), /<script>.*secret-4242/);
  assert.equal(await page.locator('main script, main img').count(), 0);
  assert.equal(await page.evaluate(() => window.hacked), undefined);
  assert.deepEqual(requests.filter((it) => !it.url().startsWith('http://127.0.0.1:')), []);
});

test('another origin is refused even with the token, and so is another name for this machine', async (t) => {
  const other = createServer((_, response) => response.end('another site')).listen(0, '127.0.0.1');
  t.after(() => other.close());
  await once(other, 'listening');
  const page = await open(`http://127.0.0.1:${other.address().port}`);
  const { origin, port, searchParams } = new URL(full.url);
  const forget = ([url, token, mode]) => {
    const body = JSON.stringify({ act: { forget: { consumer: 'orders', source: 'shop', key: 'order-6' } } });
    return fetch(url, { method: 'POST', mode, headers: { authorization: `Bearer ${token}` }, body }).then((it) => it.status, () => 'blocked');
  };
  for (const mode of ['cors', 'no-cors']) assert.equal(await page.evaluate(forget, [`${origin}/api`, searchParams.get('token'), mode]), 'blocked');
  assert.equal((await page.goto(`http://rebound.test:${port}/`)).status(), 403);
  assert.equal((await shop.sql("SELECT FROM lambda_inbox.inbox WHERE message_id = 'order-6'")).length, 1);
});

test('a page that only reads says if a redrive is safe, and has no button that changes something or shows a body', async () => {
  const page = await open(`${(await shop.ui('--queue', 'orders=orders', '--read-only')).url}#/failures`);
  await click(page, 'Is it safe to send back?');
  await sees(page, '3 messages will be sent back to orders.');
  assert.deepEqual(await page.getByRole('dialog').getByRole('button').allInnerTexts(), ['Close']);
  await page.keyboard.press('Escape');
  for (const view of ['failures', 'outbox', 'message/order-6']) {
    await page.goto(new URL(`#/${view}`, page.url()).href);
    await page.reload();
    await isLoaded(page);
    assert.deepEqual((await page.locator('main button').allTextContents()).filter((text) => /…|body/.test(text)), [], view);
  }
});

test('each view fits a phone, and has a dark mode', async () => {
  for (const view of ['now', 'message/order-9', 'failures', 'outbox']) {
    const page = await open(`${full.url}#/${view}`, { viewport: { width: 360, height: 740 }, colorScheme: 'dark' });
    await isLoaded(page);
    await page.evaluate(() => document.querySelectorAll('details').forEach((it) => (it.open = true)));
    const seen = await page.evaluate(() => [document.documentElement.scrollWidth, getComputedStyle(document.body).backgroundColor]);
    assert.deepEqual(seen, [360, 'rgb(20, 23, 27)'], view);
    await page.context().close();
  }
});

test('a dead letter is sent back with the keyboard alone, is booked once, and the log says who did it', async () => {
  await shop.sql("INSERT INTO prices VALUES ('A-107', 9)");
  const page = await open(full.url);
  const tabTo = async (locator) => {
    await locator.waitFor();
    await until('the keyboard has reached it', async () => {
      await page.keyboard.press('Tab');
      return locator.evaluate((it) => it === document.activeElement);
    });
  };
  await tabTo(page.getByRole('link', { name: 'A message' }));
  await page.keyboard.press('Enter');
  await sees(page, 'What happened to a message?');
  await page.keyboard.type('order-7\n');
  for (const name of ['Send back…', 'Send 1 message back']) {
    await tabTo(page.getByRole('button', { name }));
    assert.equal(await shop.count(shop.dead), 3);
    await page.keyboard.press('Enter');
  }
  await sees(page, '1 message sent back to orders.');
  const isSent = async () => (await shop.sql(`SELECT FROM lambda_inbox.outbox WHERE body = '"order-7"' AND status = 'sent'`)).length;
  await until('it is booked and sent on', isSent);
  await shop.send('order-7', 'A-107');
  await until('the copy is skipped', async () => (await shop.count(shop.queue)) === 0);
  assert.deepEqual(await shop.sql("SELECT price FROM orders WHERE id = 'order-7'"), [{ price: 9 }]);
  assert.equal(await shop.count(shop.dead), 2);
  assert.ok(full.log.some((line) => line.includes(`${userInfo().username} has done {"redrive"`) && line.includes(shop.deliveries['order-7'])), full.log);
  await page.keyboard.press('Enter');
  await sees(page, 'Processed by orders on');
  await isLoaded(page);
  assert.match(await page.getByRole('list', { name: 'Timeline' }).innerText(), /Attempt 1 failed.*Attempt 2 failed.*Sent again.*Processed by.*Published/s);
  await picture(page, 'ui-message');
});

test('the outbox says what is parked and why, and nothing changes before the second click', async () => {
  const page = await open(`${full.url}#/outbox`);
  const statuses = async () => (await shop.sql("SELECT status FROM lambda_inbox.outbox WHERE group_id = 'customer-3' ORDER BY position")).map((it) => it.status);
  for (const text of ['1 waiting and 1 parked', 'AccessDenied: not allowed to send']) await sees(page, text);
  await page.getByText('Which ones').click();
  await click(page, 'Skip…');
  await sees(page, '1 later message of its group will then go out without it.');
  await page.keyboard.press('Enter');
  await page.getByRole('dialog').waitFor({ state: 'hidden' });
  assert.equal((await statuses())[0], 'parked');
  await click(page, 'Skip…');
  await click(page, 'Never send it');
  await sees(page, '1 message will never be sent.');
  assert.equal((await statuses())[0], 'skipped');
});

test('a key is forgotten after a warning, and a parked record runs again', async () => {
  const page = await open(`${full.url}#/message/order-6`);
  await page.getByText('If it has to be processed a second time').click();
  await click(page, 'Forget the key…');
  await sees(page, 'it is processed a second time');
  await click(page.getByRole('dialog'), 'Forget the key');
  await sees(page, '1 key forgotten.');
  await click(page, 'Close');
  await sees(page, 'Not found');

  const record = JSON.stringify({ data: btoa('a refund') });
  await shop.sql("SELECT lambda_inbox.note_record('refunds', gen_random_uuid(), 'kafka:refunds', '0:4:1', '0:4:1', 'g', 'no such order', $1, 'hopeless', NULL, NULL, false, 300, true)", [Buffer.from(record)]);
  await page.getByRole('link', { name: 'Failures and DLQ messages' }).click();
  const card = page.locator('.card', { hasText: '1 parked record of refunds: no such order' });
  await card.getByText('Which ones').click();
  await click(card, 'Show body');
  await sees(card, 'a refund');
  await click(card, 'Run again…');
  await click(page, 'Run 1 record again');
  await sees(page, '1 record will run again.');
  await page.getByRole('heading', { name: 'Done' }).waitFor();
  assert.deepEqual(await shop.sql('SELECT status FROM lambda_inbox.inbox_parked'), [{ status: 'due' }]);

  await shop.sql("UPDATE lambda_inbox.inbox_parked SET status = 'stored'");
  await sees(await open(full.url), 'Stored records');
  await sees(await open(`${full.url}#/failures`), 'its group waits behind it');
  await shop.sql("UPDATE lambda_inbox.inbox_parked SET status = 'failing', last_failed_at = now() - interval '3 days'");
  await sees(await open(`${full.url}#/message/0:4:1`), 'has not arrived for over an hour');
});

test('a redrive that SQS refuses is headed as failed, with the error first and no MessageIds', async (t) => {
  await shop.failingQueue('refunds', 'refunds-dead', ['a', 'b']);
  const { variables } = await sqsProxy(t, () => false);
  const page = await open(`${(await shop.uiWith(variables, '--queue', 'refunds=refunds')).url}#/failures`);
  await click(page, 'Send 2 back…');
  await click(page, 'Send 2 messages back');
  await page.getByRole('heading', { name: 'Failed', exact: true }).waitFor();
  const text = await page.getByRole('dialog').innerText();
  assert.match(text, /^Failed\s+.Error: AccessDenied.*not today.*0 messages sent back/s);
  assert.doesNotMatch(text, /MessageIds/);
});

test('consumers that share a DLQ have their own counts, the ones in trouble come first, and an empty DLQ is not read', async () => {
  await shop.failingQueue('calm', 'calm-dead', []);
  await shop.failingQueue('mails', 'shared-dead', Array(4).fill('mails'));
  await shop.failingQueue('texts', 'shared-dead', ['texts']);
  await shop.logFailure('texts', 'text-1', 'm-1', 'no signal');
  const { url } = await shop.ui(...['calm', 'mails', 'texts'].flatMap((name) => ['--queue', `${name}=${name}`]));
  requests.length = 0;
  const page = await open(`${url}#/failures`);
  await isLoaded(page);
  assert.match(await page.locator('main').innerText(), /mails has 4 DLQ messages.*texts has 1 DLQ message .*calm has no DLQ messages/s);
  const scans = requests.flatMap((it) => it.postDataJSON()?.ask?.letters?.consumer ?? []);
  assert.deepEqual(scans.sort(), ['mails', 'texts']);

  await page.getByRole('link', { name: 'Now' }).click();
  await until('both queues are counted', async () => (await page.getByText('shared-dead has 5 messages in total').count()) === 2);
  const names = (await page.locator('.card h2').allInnerTexts()).filter((name) => name !== 'orders');
  assert.deepEqual(names, ['texts', 'mails', 'calm']);
});

test('both copies of a message are under their reason and in its story', async () => {
  const ids = await shop.failingQueue('returns', 'returns-dead', ['return-1 once', 'return-1 again']);
  for (const id of ids) await shop.logFailure('returns', 'return-1', id, 'the label is unreadable');
  const page = await open(`${(await shop.ui('--queue', 'returns=returns', '--show-body')).url}#/failures`);
  await page.getByRole('heading', { name: '2 messages: the label is unreadable' }).waitFor();
  await search(page, ids[0]);
  await sees(page, '2 attempts failed');
  const card = page.locator('.card', { hasText: '2 copies are in the DLQ of returns' });
  for (const id of ids) await click(card.locator('.row', { hasText: id }), 'Show body');
  for (const body of ['return-1 once', 'return-1 again']) await sees(card, body);
});

test('reasons are grouped as in the dry run, without processed messages, and a redriven message without a key counts once', async () => {
  for (const fruit of ['apple', 'pear', 'plum', 'fig']) await shop.logFailure('fruit', fruit, fruit, `we sell no ${fruit} here`);
  await shop.sql("INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint) VALUES ('fruit', 'shop', 'fig', '')");
  for (const minutes of [30, 20, 10]) await shop.logFailure('fruit', null, `copy-${minutes}`, 'the body has no id', minutes);
  for (const id of ['first', 'second']) for (const minutes of [9, 8]) await shop.logFailure('fruit', null, id, 'not JSON', minutes);
  const page = await open(`${full.url}#/failures`);
  await isLoaded(page);
  assert.deepEqual((await page.getByRole('heading', { name: 'of fruit' }).allInnerTexts()).sort(), [
    '▲1 message or more of fruit: the body has no id',
    '▲2 messages of fruit: not JSON',
    '▲3 messages of fruit: we sell no {apple|pear|plum} here',
  ]);
  await sees(page, 'failed earlier, but succeeded later');
});

test('outbox messages that nothing has tried to send are listed with advice, and get no tick', async () => {
  await shop.sql('DELETE FROM lambda_inbox.outbox');
  const [{ id }] = await shop.sql(`INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds)
    VALUES (gen_random_uuid(), '${ARN}:letters', '', '{}', 0) RETURNING id`);
  const page = await open(`${full.url}#/outbox`);
  await page.getByText('Their IDs').click();
  await page.getByRole('link', { name: id }).waitFor();
  await sees(page, 'run inboxctl relay');
  assert.equal(await page.locator('main .good').count(), 0);
});

test('Now says when it has paused or the database hangs, and recovers, and the DLQ says when the database is down', async (t) => {
  const proxy = await databaseProxy(t, shop.env.DATABASE_URL);
  const page = await open((await shop.uiWith(proxy.variables, '--queue', 'orders=orders')).url);
  await sees(page, 'What the doctor said');

  await page.getByRole('heading', { name: 'Now' }).selectText();
  await sees(page, 'updates are paused');
  proxy.state = 'hanging';
  await page.evaluate(() => window.getSelection().removeAllRanges());
  await sees(page, 'a request is still waiting');
  proxy.state = 'up';
  await shop.logFailure('newcomer', 'n-1', 'n-1', 'no');
  await page.getByRole('heading', { name: 'newcomer' }).waitFor();
  await page.getByText('may be out of date').first().waitFor({ state: 'hidden' });

  proxy.stop();
  await page.getByRole('link', { name: 'Failures and DLQ messages' }).click();
  await page.getByRole('heading', { name: 'the reason could not be read' }).waitFor();
  await sees(page, 'Their reasons could not be read: this machine cannot reach the database');
});
