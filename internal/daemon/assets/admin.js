// Looking up and changing one key.

import { get, post } from './api.js';
import { find, formatDuration, formatError, formatNumber, input, onSubmit, printable, setText } from './dom.js';

/**
 * @import {Change, Decision, Operation, Target} from './api.js'
 * @import {Label} from './dom.js'
 */

/**
 * Changes apply to the key on display, whatever has been typed since.
 * @type {Target | undefined}
 */
let selected;

/** @param {Target} target */
export async function lookUp({ limit, key }) {
  selected = { limit, key };
  input('#limit').value = limit;
  input('#key').value = key;
  find('#result').hidden = true;
  setText(find('#outcome'), '');
  await refreshKey();
  find('#result').focus();
}

export async function refreshKey() {
  const target = selected;
  if (!target) return;
  try {
    const decision = await get('peek', target);
    if (target === selected) render(target, decision);
  } catch (error) {
    if (target !== selected) return;
    selected = undefined;
    find('#result').hidden = true;
    setText(find('#outcome'), formatError(error), 'bad');
  }
}

/**
 * @param {Target} target
 * @param {Decision} decision
 */
function render(target, decision) {
  const { ok, remaining, retry_after: retry, rate } = decision;
  const wait = retry < 0 ? 'Never' : formatDuration(retry);
  setText(find('#result-key'), printable(target.key));
  setText(find('#result-limit'), printable(target.limit));
  setText(find('#decision'), ...describe(decision));
  setText(find('#used'), describeUsage(decision));
  setText(find('#period-end'), decision.period_end ? new Date(decision.period_end).toLocaleString() : '–');
  setText(find('#remaining'), Number.isSafeInteger(remaining) ? formatNumber(remaining) : 'Unlimited');
  setText(find('#retry'), ok ? '–' : wait);
  setText(find('#own-rate'), rate?.replace(` name=${target.limit}`, '') ?? 'None');
  find('#result').hidden = false;
}

/**
 * @param {Decision} decision
 * @returns {Label}
 */
function describe(decision) {
  if (decision.banned) return ['Banned', 'bad'];
  if (decision.would_deny) return ['Allowed by dry run', 'warn'];
  return decision.ok ? ['Allowed', 'good'] : ['Denied', 'warn'];
}

/** @param {Decision} decision */
function describeUsage({ used, quota = 0, estimated }) {
  if (used === undefined) return 'Unknown';
  const of = Number.isSafeInteger(quota) ? ` of ${formatNumber(quota)}` : '';
  return `${estimated ? 'About ' : ''}${formatNumber(used)}${of}`;
}

function temporary() {
  return input('#override-kind').value === 'temporary' || undefined;
}

/**
 * @param {Operation} operation
 * @param {Change} fields
 * @param {string} success
 */
async function change(operation, fields, success) {
  if (!selected) return;
  const outcome = find('#outcome');
  setText(outcome, 'Sending…', 'muted');
  try {
    const { warning } = await post(operation, { ...selected, ...fields });
    await refreshKey();
    if (warning) setText(outcome, `${success} Warning: ${warning}`, 'warn');
    else setText(outcome, success, 'good');
  } catch (error) {
    setText(outcome, formatError(error), 'bad');
  }
}

onSubmit('#lookup', () => lookUp({ limit: input('#limit').value, key: input('#key').value }));
onSubmit('#ban', () => change('ban', { for: Number(input('#ban-for').value) }, 'Key banned.'));
onSubmit('#override', () => {
  const fields = { rate: input('#rate').value, for: Number(input('#override-for').value) || undefined };
  change('override', { ...fields, temporary: temporary() }, 'Override set.');
});
find('#unban').onclick = () => change('unban', {}, 'Ban lifted.');
find('#remove-override').onclick = () => {
  change('override', { remove: true, temporary: temporary() }, 'Run-time override removed.');
};
find('#reset').onclick = () => {
  if (selected && confirm(`Reset the usage of ${printable(selected.key)}? This cannot be undone.`)) {
    change('reset', {}, 'Usage reset.');
  }
};
