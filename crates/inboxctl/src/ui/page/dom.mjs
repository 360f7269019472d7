// Makes elements. Strings become text nodes, and nothing here parses HTML.

/** @typedef {Node | string | false | null | undefined | Children} Child */
/** @typedef {Child[]} Children */
/** @typedef {'good' | 'bad' | 'unknown'} Tone */

/** @param {Children} children @returns {(Node | string)[]} */
const nodes = (children) => children.flatMap((child) => (Array.isArray(child) ? nodes(child) : child || []));

/** @template {Element} E @param {E} element @param {Record<string, string | number>} attributes @param {Children} children */
export function filled(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...nodes(children));
  return element;
}

/** @template {keyof HTMLElementTagNameMap} T @param {T} tag @param {Record<string, string>} attributes @param {Children} children */
export const h = (tag, attributes = {}, ...children) => filled(document.createElement(tag), attributes, children);

/** @param {Children} children */
export const p = (...children) => h('p', {}, children);

/** @param {Children} children */
export const quiet = (...children) => h('p', { class: 'quiet' }, children);

/** @param {Children} children */
export const row = (...children) => h('div', { class: 'row' }, children);

/** Shows the characters that could hide text or turn it round. @param {string} text */
export const visible = (text) =>
  text.replace(/(?![\n\t])[\p{Cc}\u200b\u202a-\u202e\u2066-\u2069\ufeff]/gu, (it) => `\\u{${it.charCodeAt(0).toString(16)}}`);

/** Text that comes from a message. @param {string} text */
export const code = (text) => h('code', {}, visible(text));

/** @param {string} id */
export const addressOf = (id) => `#/message/${encodeURIComponent(id)}`;

/** A link to a message's story. @param {string} id */
export const link = (id) => h('a', { href: addressOf(id) }, code(id));

/** @param {string} text @param {(button: HTMLButtonElement) => unknown} click @param {Record<string, string>} attributes */
export function button(text, click, attributes = {}) {
  const element = h('button', { type: 'button', ...attributes }, text);
  element.addEventListener('click', () => click(element));
  return element;
}

export const lookAgain = () => button('Refresh', () => dispatchEvent(new Event('changed')));

/** @param {Tone} tone */
export const sign = (tone) => h('span', { class: `sign ${tone}`, 'aria-hidden': 'true' }, { good: '✓', bad: '▲', unknown: '○' }[tone]);

/** @param {Tone | ''} tone @param {Children} children */
export const card = (tone, ...children) => h('div', { class: `card ${tone}` }, children);

/** A card that answers what has happened to a message. @param {Tone} tone @param {Children} title @param {Children} children */
export const verdict = (tone, title, ...children) => h('div', { class: `card verdict ${tone}` }, h('h2', {}, sign(tone), title), children);

/** It stays open if its view is drawn again with the same `name`. @param {string} name @param {Child} summary @param {Children} children */
export const details = (name, summary, ...children) => h('details', { 'data-name': name }, h('summary', {}, summary), children);

/** On a phone, each row becomes a list. @param {string[]} head @param {Children[]} rows */
export function table(head, rows, kind = 'stacked') {
  const line = (/** @type {Children} */ cells) => h('tr', {}, cells.map((cell, at) => h('td', { 'data-label': head[at] }, cell)));
  const names = h('tr', {}, head.map((name) => h(name ? 'th' : 'td', {}, name)));
  return h('table', { class: kind }, h('thead', {}, names), h('tbody', {}, rows.map(line)));
}

/** @param {string} what @param {unknown} error */
export const problem = (what, error) =>
  h('p', { role: 'alert' }, sign('bad'), `${what}: ${visible(error instanceof Error ? error.message : String(error))}`);

/** Replaces what is in `box`, and keeps what the reader has opened or reached by keyboard. @param {Element} box @param {Children} children */
export function draw(box, ...children) {
  const stops = () => /** @type {HTMLElement[]} */ ([...box.querySelectorAll('a, button, summary, select')]);
  const focused = stops().findIndex((it) => it === document.activeElement);
  const open = [...box.querySelectorAll('details')].filter((it) => it.open).map((it) => it.dataset.name);
  box.replaceChildren(...nodes(children));
  for (const it of box.querySelectorAll('details')) it.open = open.includes(it.dataset.name);
  stops()[focused]?.focus({ preventScroll: true });
}

/** A box that has `text` until its content is there. @param {string} text @param {string} what @param {() => Promise<Child>} content */
export function later(text, what, content) {
  const box = h('div', { 'aria-busy': 'true' }, text && quiet(text));
  content()
    .catch((error) => problem(what, error))
    .then((child) => draw(box, child))
    .finally(() => box.removeAttribute('aria-busy'));
  return box;
}

/**
 * Does `work` now, and again after each pause for as long as `box` is on the page. It rests while nobody looks, or while
 * somebody selects text or answers a question. A notice says so if it rests, or if `work` takes longer than `patience` seconds.
 * @param {Element} box @param {number} seconds @param {() => Promise<unknown>} work
 */
export async function repeat(box, seconds, work, patience = seconds) {
  const isResting = () => document.hidden || getSelection()?.type === 'Range' || document.querySelector('dialog[open]');
  const pause = (/** @type {number} */ time) => new Promise((resolve) => setTimeout(resolve, time * 1000));
  const notice = h('p', { class: 'card bad stale', role: 'status' });
  const warn = (/** @type {string} */ why) => {
    draw(notice, sign('bad'), `The figures may be out of date: ${why}.`);
    box.before(notice);
  };
  do {
    const timer = setTimeout(warn, patience * 1000, 'a request is still waiting for its response');
    await work();
    clearTimeout(timer);
    notice.remove();
    await pause(seconds);
    if (isResting()) warn('updates are paused while text is selected, a dialog is open or this tab is hidden');
    while (box.isConnected && isResting()) await pause(1);
  } while (box.isConnected);
}
