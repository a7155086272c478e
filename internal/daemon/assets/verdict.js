// The headline of a lookup: what the caller's next request gets, and why, for a reader who does not know Stint.

import { formatDuration, formatNumber, printable } from './dom.js';

/**
 * @import {Lookup} from './api.js'
 * @import {Label} from './dom.js'
 * @import {Row} from './lookup.js'
 * @typedef {{headline: Label, details: string[]}} Verdict details are sentences
 */

/**
 * @param {Row[]} rows all that were read, and not only those that are shown
 * @param {Lookup} lookup
 * @param {string} typed
 * @returns {Verdict}
 */
export function verdictOf(rows, { listed, unused, unchecked = [] }, typed) {
  if (listed === 'block') {
    return {
      headline: ['Blocked: this caller is on the block list', 'bad'],
      details: ['Its requests get status 403. To let it in, remove it from "block" in the rules file. No button on this page does that.'],
    };
  }
  const applying = rows.filter((r) => r.listed !== 'allow' && !r.unlikely);
  const [first, ...others] = new Set(applying.filter((r) => !r.ok && !r.conditional).map(explainDenial));
  if (first) return { headline: [first, 'bad'], details: others.map((denial) => `${denial}.`) };

  const verdict = verdictWithoutDenial(applying, listed === 'allow', Boolean(unused) && rows.every(isUnused), typed);
  // Every tier's limits have a highest cost, but only those that the caller has used are known to be its own.
  for (const { limit, max_cost: cost, used, recently_denied: recent } of applying) {
    if (cost && (used || recent)) verdict.details.push(`${sentence(theLimits([limit]))} denies a request that costs more than ${formatNumber(cost)}.`);
  }
  const bypassed = rows.filter((r) => r.listed === 'allow' && !r.ok).map((r) => r.limit);
  if (bypassed.length > 0) verdict.details.push(`Only a program that takes directly from ${theLimits(bypassed)} is denied, because it ignores the list.`);
  if (rows.some((r) => r.unlikely)) verdict.details.push('A limit that is marked "may not apply" denies this caller only in the case that its warning describes.');
  if (unchecked.length > 0 && !listed) {
    verdict.details.push(`This lookup could not fully check ${theLimits(unchecked)}, which may still deny the caller.`);
    verdict.headline[1] = 'warn';
  }
  return verdict;
}

/** @param {Row} row */
function isUnused(row) {
  return row.common || !(row.used || row.banned || row.rate);
}

/** @param {Row} row */
function explainDenial(row) {
  const limit = theLimits([row.limit]);
  if (row.retry_after < 0) return `Denied: ${limit} allows this caller no requests`;
  if (row.banned) return `Banned: ${limit} denies ${row.common ? 'all callers' : 'this caller'} for another ${formatDuration(row.ban_left ?? row.retry_after)}`;
  if (row.waits_for === 'store') return `Denied: Redis is unavailable, so ${limit} denies every caller`;
  if (row.waits_for === 'owner') return `Denied: the node that counts this caller under ${limit} is unavailable`;
  const who = row.common ? 'all callers together have' : 'this caller has';
  if (row.waits_for === 'slot') return `Denied: ${who} as many jobs running as ${limit} allows`;
  return `Denied: ${who} used up ${limit}`;
}

/**
 * @param {Row[]} rows those that apply to the caller
 * @param {boolean} exempt
 * @param {boolean} unused
 * @param {string} typed
 * @returns {Verdict}
 */
function verdictWithoutDenial(rows, exempt, unused, typed) {
  const conditional = rows.filter((r) => r.conditional).map((r) => r.limit);
  const recent = rows.filter((r) => r.recently_denied).map((r) => r.limit);
  if (conditional.length > 0) {
    return { headline: [`Some requests are denied by ${theLimits(conditional)}`, 'warn'], details: ['The warning below says which.'] };
  }
  if (exempt) {
    return { headline: ['Allowed: this caller is on the allow list', 'good'], details: ['It is under "allow" in the rules file, so no limit or ban of that file stops its requests.'] };
  }
  if (recent.length > 0) return { headline: [`Allowed now, but denied by ${theLimits(recent)} in the last two minutes`, 'warn'], details: [] };
  if (unused) {
    // A real key can have such a space, so it is never trimmed.
    const advice = typed === typed.trim() ? 'Check the spelling.' : 'What you typed has a space at its start or end.';
    return {
      headline: ['No usage found for this key', 'warn'],
      details: [`${advice} If it is right, the caller has its full budget.`],
    };
  }
  if (rows.length === 0) return { headline: ['No limit counts this kind of key', 'warn'], details: [] };
  return { headline: ['Allowed: this caller is within the limits below', 'good'], details: [] };
}

/** @param {string[]} names */
function theLimits(names) {
  const quoted = [...new Set(names)].map((name) => `"${printable(name)}"`);
  return `the ${quoted.length === 1 ? 'limit' : 'limits'} ${new Intl.ListFormat('en').format(quoted)}`;
}

/** @param {string} text */
function sentence(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
