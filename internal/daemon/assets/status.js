// The node's health and problems, its members and its most denied keys.

import { lookUp } from './admin.js';
import { find, formatDuration, formatNumber, printable, renderList, setText } from './dom.js';

/**
 * @import {Member, Problems, Stats, Top} from './api.js'
 * @import {Label} from './dom.js'
 */

// The node truncates keys to 128 bytes, or up to three fewer at a character boundary.
const MAX_WHOLE_KEY_BYTES = 124;

/** @param {Stats} stats */
export function renderHealth(stats) {
  const { strict } = stats;
  const rules = [stats.rules, stats.envoy_rules].filter((r) => r !== undefined);
  const reloadErrors = rules.flatMap((r) => r.last_error ?? []);
  document.title = `${printable(stats.name)} · Stint`;
  setText(find('#node'), printable(stats.name));
  for (const field of /** @type {const} */ (['nodes', 'keys', 'bans', 'overrides'])) {
    setText(find(`#${field}`), formatNumber(stats[field]));
  }

  if (!strict) setText(find('#redis'), 'Not used', 'muted');
  else if (strict.away) setText(find('#redis'), 'Unavailable', 'bad');
  else setText(find('#redis'), 'Available', 'good');

  if (rules.length === 0) setText(find('#rules'), 'None', 'muted');
  else if (reloadErrors.length > 0) setText(find('#rules'), 'Reload failed', 'bad');
  else setText(find('#rules'), 'Loaded', 'good');
}

/** @param {Problems} response */
export function renderProblems({ problems }) {
  find('#problems').hidden = problems.length === 0;
  const rows = problems.map((problem, i) => ({ ...problem, id: `${i}` }));
  renderList(find('#problems'), '#problem', rows, (p) => p.id, (row, problem) => {
    setText(find('.kind', row), printable(problem.kind.replaceAll('_', ' ')));
    setText(find('.cause', row), problem.cause.split('\n').map(printable).join('\n'));
    setText(find('.remedy', row), printable(problem.remedy));
  });
}

/** @param {Stats} stats */
export function renderMembers({ name, joining, peers }) {
  /** @type {Member} */
  const self = { name, joining, addr: 'this node', incarnation: '', state: 'alive', in_session: true, lag_ms: 0, lag_max_ms: 0 };
  renderList(find('#members'), '#member', [self, ...peers], (m) => m.incarnation, (row, member) => {
    const hasLag = member !== self && member.state === 'alive';
    setText(find('.name', row), printable(member.name));
    setText(find('small', row), member.addr);
    setText(find('.state', row), ...memberState(member));
    setText(find('.lag', row), hasLag ? formatDuration(member.lag_ms / 1000) : '–');
    setText(find('.peak', row), hasLag ? formatDuration(member.lag_max_ms / 1000) : '–');
  });
}

/**
 * @param {Member} member
 * @returns {Label}
 */
function memberState(member) {
  if (member.state === 'left') return ['Left', 'muted'];
  if (member.state !== 'alive') return ['Down', 'bad'];
  if (member.joining) return ['Joining', 'warn'];
  return member.in_session ? ['Up', 'good'] : ['Connecting', 'warn'];
}

/**
 * @param {Top} response
 * @param {boolean} readOnly
 */
export function renderTop({ top, within }, readOnly) {
  setText(find('#top-scope'), top.length ? `Last ${formatDuration(within)}, this node only` : 'This node only');
  setText(find('#top-note'), top.length ? '' : 'Nothing was denied in the last minute.');
  renderList(find('#top'), '#denied-key', top, (k) => `${k.limit} ${k.key}`, (row, denied) => {
    // Looking up a key that was truncated, or was not UTF-8, would find a different key.
    const truncated = new TextEncoder().encode(denied.key).length > MAX_WHOLE_KEY_BYTES;
    const button = find('.key', row);
    button.toggleAttribute('disabled', readOnly || truncated || denied.key.includes('\ufffd'));
    button.onclick = () => lookUp(denied);
    setText(button, printable(denied.key) + (truncated ? '…' : ''));
    setText(find('.limit', row), printable(denied.limit));
    setText(find('.events', row), formatNumber(denied.events) + (denied.error ? ` ±${formatNumber(denied.error)}` : ''));
  });
}
