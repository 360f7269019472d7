// Chooses the view by the part of the address behind the #.

import { ask, keepToken, setup } from './api.mjs';
import { addressOf, card, draw, problem } from './dom.mjs';
// Most visits begin here.
import './now.mjs';

/** Each is a module that exports a function of the same name. It is loaded when somebody opens it. */
const VIEWS = ['now', 'message', 'failures', 'outbox'];

/** @param {string} selector */
const element = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));
const [main, field] = [element('main'), /** @type {HTMLInputElement} */ (element('#id'))];

/** Mail programs cut links, also in the middle of an escape. @param {string} text */
function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** @param {boolean} isFirst Then the keyboard begins at the search field. */
async function show(isFirst = false) {
  const [, asked = '', argument = ''] = location.hash.match(/^#\/(\w+)\/?(.*)$/s) ?? [];
  const name = VIEWS.includes(asked) ? asked : 'now';
  const { hash } = location;
  /** @type {(argument: string) => import('./dom.mjs').Child} */
  const view = await import(`./${name}.mjs`).then((module) => module[name], (error) => () => problem('Reload the page, because this view failed to load', error));
  if (hash !== location.hash) return;
  for (const it of document.querySelectorAll('nav a')) {
    const isCurrent = it.getAttribute('href') === `#/${name}`;
    it.ariaCurrent = isCurrent ? 'page' : null;
    if (isCurrent) document.title = `${it.textContent} · lambda-inbox`;
  }
  if (name === 'message') field.value = decoded(argument);
  main.replaceChildren();
  draw(main, view(decoded(argument)));
  if (!isFirst) (name === 'message' && !argument ? field : main).focus({ preventScroll: true });
}

element('#search').addEventListener('submit', (event) => {
  event.preventDefault();
  const address = addressOf(field.value.trim());
  if (location.hash === address) show();
  else location.hash = address;
});
element('#zone').textContent = `Times are in your time zone, now ${new Date().toTimeString().slice(9)}.`;

try {
  await keepToken();
  Object.assign(setup, await ask('setup'));
  element('#source').textContent = setup.name + (setup.is_read_only ? ', read-only' : '');
  addEventListener('hashchange', () => {
    document.querySelector('dialog')?.close();
    scrollTo(0, 0);
    show();
  });
  addEventListener('changed', () => show());
  show(true);
} catch (error) {
  draw(main, card('bad', problem('This page could not connect', error), 'Then reload the page.'));
}
