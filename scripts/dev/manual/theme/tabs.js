// Turns neighbouring blocks of code into tabs, if each has a language's name in bold before it. Without this script, all stay visible.

'use strict';

(() => {
  const LANGUAGES = ['Rust', 'TypeScript', 'Python'];
  const STORED_AS = 'lambda-inbox-language';

  /** @typedef {{ language: string, label: Element, block: Element, button: HTMLButtonElement }} Tab */

  function findGroups() {
    /** @type {Tab[][]} */
    const found = [];
    for (const label of document.querySelectorAll('main p')) {
      const language = LANGUAGES.find((name) => label.innerHTML === `<strong>${name}</strong>`);
      const block = label.nextElementSibling;
      if (!language || block?.tagName !== 'PRE') continue;
      const tab = { language, label, block, button: document.createElement('button') };
      const group = found.at(-1) ?? [];
      const isNeighbour = group.at(-1)?.block === label.previousElementSibling;
      if (isNeighbour && group.every((other) => other.language !== language)) group.push(tab);
      else found.push([tab]);
    }
    return found.filter((group) => group.length > 1);
  }

  /** @param {Tab[]} group */
  function addButtons(group) {
    const bar = document.createElement('div');
    bar.className = 'tabs';
    group[0].label.before(bar);
    for (const tab of group) {
      tab.label.classList.add('only-in-print');
      tab.block.classList.add('tab');
      tab.button.textContent = tab.language;
      tab.button.addEventListener('click', () => choose(tab));
      bar.append(tab.button);
    }
  }

  /** @param {Tab} tab */
  function choose({ language, button }) {
    // The blocks above change their height, and the button must stay under the pointer.
    const { top } = button.getBoundingClientRect();
    show(language);
    window.scrollBy(0, button.getBoundingClientRect().top - top);
    storage()?.setItem(STORED_AS, language);
  }

  /** @param {string | null | undefined} language A group that lacks it shows its first tab. */
  function show(language) {
    for (const group of groups) {
      const shown = group.find((tab) => tab.language === language) ?? group[0];
      for (const tab of group) {
        tab.block.classList.toggle('only-in-print', tab !== shown);
        tab.button.setAttribute('aria-pressed', String(tab === shown));
      }
    }
  }

  /** A browser that blocks cookies refuses its storage too. */
  function storage() {
    try {
      return window.localStorage;
    } catch {
      return undefined;
    }
  }

  const groups = findGroups();
  groups.forEach(addButtons);
  show(storage()?.getItem(STORED_AS));
})();
