// Formatting and DOM updates. Text only ever reaches the page through textContent.

/** @typedef {[text: string, tone?: 'good' | 'warn' | 'bad' | 'muted']} Label */

/**
 * @param {string} selector
 * @param {ParentNode} [parent]
 */
export function find(selector, parent = document) {
  const element = parent.querySelector(selector);
  if (!element) throw new Error(`no element matches ${selector}`);
  return /** @type {HTMLElement} */ (element);
}

/** @param {string} selector */
export function input(selector) {
  return /** @type {HTMLInputElement | HTMLSelectElement} */ (find(selector));
}

/**
 * Leaves unchanged text alone, so that it stays selected and is not announced again.
 * @param {HTMLElement} element
 * @param {Label} label
 */
export function setText(element, ...label) {
  const [text, tone = ''] = label;
  if (element.textContent !== text) element.textContent = text;
  element.dataset.tone = tone;
}

/**
 * Gives parent one copy of a template per item. Elements are reused, and keep the keyboard focus.
 * @template Item
 * @param {HTMLElement} parent
 * @param {string} template selector
 * @param {Item[]} items
 * @param {(item: Item) => string} identify
 * @param {(element: HTMLElement, item: Item) => void} update
 */
export function renderList(parent, template, items, identify, update) {
  const model = find('*', /** @type {HTMLTemplateElement} */ (find(template)).content);
  const unused = new Map([...parent.children].map((child) => [child.getAttribute('data-id'), child]));
  const elements = items.map((item) => {
    const id = identify(item);
    const element = /** @type {HTMLElement} */ (unused.get(id) ?? model.cloneNode(true));
    unused.delete(id);
    element.dataset.id = id;
    update(element, item);
    return element;
  });
  if (elements.length === parent.children.length && elements.every((e, i) => e === parent.children[i])) return;
  const focused = document.activeElement;
  parent.replaceChildren(...elements);
  if (focused instanceof HTMLElement && parent.contains(focused)) focused.focus({ preventScroll: true });
}

/**
 * @param {string} selector
 * @param {() => void} handle
 */
export function onSubmit(selector, handle) {
  find(selector).addEventListener('submit', (event) => {
    event.preventDefault();
    handle();
  });
}

/**
 * Makes control characters visible, so that one key cannot pose as another.
 * @param {string} text
 */
export function printable(text) {
  const controls = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu;
  return text.replace(controls, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`) || '(empty)';
}

/** @param {number} n */
export function formatNumber(n) {
  return n.toLocaleString('en', { maximumFractionDigits: n < 10 ? 1 : 0 });
}

/**
 * Groups the digits of a limit's events and burst. They can exceed what a number holds exactly.
 * @param {string} limit such as "20000/min burst=50000"
 */
export function formatRate(limit) {
  return printable(limit).replace(/(^| burst=)(\d{5,})/g, (_, before, digits) => before + BigInt(digits).toLocaleString('en'));
}

/** @param {number} seconds */
export function formatDuration(seconds) {
  if (seconds < 1) return `${formatNumber(seconds * 1000)} ms`;
  if (seconds < 120) return `${formatNumber(seconds)} s`;
  if (seconds < 2 * 3600) return `${formatNumber(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${formatNumber(seconds / 3600)} h`;
  return `${formatNumber(seconds / 86400)} days`;
}

/** @param {unknown} error */
export function formatError(error) {
  return error instanceof Error ? error.message : String(error);
}
