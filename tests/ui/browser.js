// Chromium, and the steps that the tests of the page share. Loading this file adds the hooks that start and stop the browser.

/* global document */

const assert = require('node:assert/strict');
const { after, afterEach, before } = require('node:test');
const { chromium } = require('playwright-core');

let browser;
/** What the open pages have thrown. */
const errors = [];
/** What the open pages have fetched. */
const requests = [];

before(async () => {
  // The browser itself must not call anybody.
  const args = ['--disable-quic', '--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'];
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });
});

afterEach(async () => {
  // A search that is still running would hide DLQ messages from the next test.
  const pages = browser.contexts().flatMap((context) => context.pages());
  await Promise.allSettled(pages.map((page) => page.waitForFunction(() => !document.querySelector('[aria-busy]'))));
  await Promise.all(browser.contexts().map((context) => context.close()));
  assert.deepEqual(errors.splice(0), []);
});

after(() => browser?.close());

async function open(url, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1100, height: 720 }, timezoneId: 'Europe/Berlin', ...options });
  context.setDefaultTimeout(60_000);
  context.on('weberror', (it) => errors.push(it.error().stack));
  context.on('console', (it) => /Content Security|Trusted/.test(it.text()) && errors.push(it.text()));
  context.on('request', (it) => requests.push(it));
  const page = await context.newPage();
  await page.goto(url);
  return page;
}

const sees = (where, text) => where.getByText(text).first().waitFor();
const click = (where, name) => where.getByRole('button', { name }).first().click();
const isLoaded = (page) => page.waitForFunction(() => document.querySelector('main h1') && !document.querySelector('[aria-busy]'));
const picture = (page, name) => page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true });

async function search(page, id) {
  const earlier = await page.locator('main h1').elementHandle();
  await page.getByRole('searchbox').fill(id);
  await page.keyboard.press('Enter');
  await earlier.waitForElementState('hidden');
  await page.getByRole('heading', { name: `What happened to ${id}` }).waitFor();
  await isLoaded(page);
}

module.exports = { click, isLoaded, open, picture, requests, search, sees };
