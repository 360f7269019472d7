// Buttons that change something, and the one that shows a body.

import { ask, send, setup } from './api.mjs';
import { button, card, details, draw, h, p, problem, quiet, row, sign, visible } from './dom.mjs';

/**
 * @import {Child, Children, Tone} from './dom.mjs'
 * @typedef {{tone: Tone, title: string, content: Children}} Outcome
 */

const dialog = /** @type {HTMLDialogElement} */ (document.querySelector('dialog'));
const notices = /** @type {HTMLElement} */ (document.querySelector('#notices'));

/** @param {string[]} lines */
const facts = (lines) =>
  h(
    'ul',
    { class: 'facts' },
    lines.map((line) => h('li', {}, visible(line))),
  );

const refresh = () => dispatchEvent(new Event('changed'));

/** @param {object} action @param {Child} letters The MessageIds of a redrive. @returns {Promise<Outcome>} */
async function run(action, letters) {
  try {
    /** @type {{facts: string[], has_changed: boolean}} */
    const answer = await send({ act: action });
    if (!answer.has_changed) return { tone: 'unknown', title: 'Nothing was changed', content: [facts(answer.facts)] };
    const reminder = letters && p('That does not mean that they were processed. Search for them in a minute to check.');
    return { tone: 'good', title: 'Done', content: [facts(answer.facts), reminder, letters] };
  } catch (error) {
    return { tone: 'bad', title: 'Failed', content: [problem('Error', error), quiet('The action may have partly completed.')] };
  }
}

/**
 * Reports an action whose dialog was closed before it finished. The notice stays, in every view, until it is dismissed.
 * @param {string} name @param {Promise<Outcome>} outcome
 */
async function notify(name, outcome) {
  const notice = h('div', {}, card('unknown', `${name}: still working…`));
  notices.append(notice);
  const { tone, title, content } = await outcome;
  const dismiss = button('Dismiss', () => notice.remove());
  draw(notice, card(tone, row(h('h2', {}, sign(tone), `${title}: ${name}`), dismiss), content));
}

/**
 * Says what the action would do, and offers the button that does it. The focus is on the other button, so that Enter changes nothing.
 * @param {string} question @param {object} action
 */
export async function preview(question, action) {
  // An answer that comes after the dialog was closed must not end up in the next one.
  const box = h('div', { 'aria-live': 'polite' });
  /** @param {Children} content @param {string} leave @param {HTMLElement | false} go */
  const show = (content, leave, go = false) => {
    const close = button(leave, () => dialog.close());
    box.replaceChildren();
    draw(box, content, row(close, go));
    close.focus();
  };
  const heading = h('h2', { id: 'question' }, question);
  /** @param {string} name @param {Child} letters */
  const act = async (name, letters) => {
    show([quiet('Working. If you close this dialog, the action continues, and its result appears at the top of the page.')], 'Close');
    const outcome = run(action, letters);
    const closed = new Promise((resolve) => dialog.addEventListener('close', () => resolve(null), { once: true }));
    /** @type {Outcome | null} */
    const result = await Promise.race([outcome, closed]);
    if (result && dialog.open) {
      heading.textContent = result.title;
      show(result.content, 'Close');
      await closed;
    } else {
      await notify(name, outcome);
    }
    refresh();
  };
  draw(dialog, heading, box);
  dialog.showModal();
  show([quiet('Checking what this would do. Nothing is changed yet.')], 'Cancel');
  try {
    /** @type {{facts: string[], ids: string[], advice: string[], button: string?}} */
    const answer = await send({ preview: action });
    const name = answer.button;
    const letters =
      answer.ids.length > 0 &&
      details('ids', answer.ids.length < 100 ? 'Their MessageIds' : 'The first 100 MessageIds', h('pre', {}, answer.ids.join('\n')));
    const go = !setup.is_read_only && name !== null && button(name, () => act(name, letters), { class: 'main' });
    if (name === null) {
      heading.textContent = 'Nothing to do';
      dialog.addEventListener('close', refresh, { once: true });
    }
    const [verdict, ...advice] = answer.advice;
    show([verdict && p(verdict), facts(answer.facts), advice.map((line) => p(line)), letters], go ? 'Cancel' : 'Close', go);
  } catch (error) {
    show([problem('Nothing was changed', error)], 'Close');
  }
}

/** @param {string} text @param {string} question @param {object} action */
export const actionButton = (text, question, action) => !setup.is_read_only && button(`${text}…`, () => preview(question, action));

/** A page that only reads can still say if it would be safe. @param {string} text @param {string} consumer @param {string[]?} only */
export const redriveButton = (text, consumer, only) =>
  button(setup.is_read_only ? 'Is it safe to send back?' : `${text}…`, () =>
    preview('Is it safe to send back?', { redrive: { consumer, only } }),
  );

/** @param {import('./api.mjs').ParkedRecord[]} records @param {string} seenAt */
export function parkedButtons(records, seenAt) {
  const choice = { ids: records.filter((it) => it.status === 'parked').map((it) => it.id), seen_at: seenAt };
  return (
    choice.ids.length > 0 && [
      actionButton('Run again', 'Run again?', { run_parked: choice }),
      records.length === 1 && actionButton('Drop', 'Drop this record?', { drop_parked: choice }),
    ]
  );
}

/** @param {string} id */
export const outboxButtons = (id) => [
  actionButton('Send again', 'Send again?', { retry: { ids: [id] } }),
  actionButton('Skip', 'Never send this message?', { skip: { id } }),
];

/** No body is fetched before the click. @param {object} question */
export const bodyButton = (question) =>
  setup.shows_body &&
  button('Show body', async (self) => {
    self.disabled = true;
    const body = await ask(question).then(
      (text) => h('pre', { tabindex: '0' }, visible(text)),
      (error) => problem('The body could not be loaded', error),
    );
    self.replaceWith(body);
    body.focus();
  });

export const noBodies = () => !setup.shows_body && quiet('Bodies are not shown, because the page was started without --show-body.');
