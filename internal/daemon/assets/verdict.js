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
export function verdictOf(rows, lookup, typed) {
  // One ban can cover a name in both readings, and its digest is then no sign of a second caller.
  const digests = rows.filter((r) => r.secret && !isUnused(r));
  const bothBanned = digests.length > 0 && digests.every((a) => a.banned && !a.used && rows.some((b) => b.limit === a.limit && !b.secret && b.banned));
  if (lookup.listed || !isTwoCallers(rows) || bothBanned) return verdictOfOne(rows, lookup, typed);

  const asSecret = verdictOfOne(rows.filter((r) => r.secret || r.common), lookup, typed);
  const asID = verdictOfOne(rows.filter((r) => !r.secret), lookup, typed);
  return {
    headline: ['This name is two callers: an API key and an ID', 'warn'],
    details: [`As an API key: ${asSecret.headline[0]}.`, `As an ID: ${asID.headline[0]}.`, 'The rows of the API key show its digest, which has "sha256:" in it.'],
  };
}

/**
 * Reports whether a limit has a row for the name as a secret, and one for it as an ID.
 * @param {Row[]} rows
 */
export function isTwoCallers(rows) {
  return rows.some((a) => a.secret && rows.some((b) => b.limit === a.limit && !b.secret && !b.common));
}

/**
 * Reports whether a verdict names the limit of a row as a cause. It can also name an idle one, as not fully checked.
 * @param {Verdict} verdict
 * @param {Row} row
 */
export function mentions({ headline, details }, row) {
  const idle = row.ok && !row.recently_denied && row.used === 0;
  return !idle && [headline[0], ...details].some((text) => text.includes(quote(row.limit)));
}

/**
 * @param {Row[]} rows
 * @param {Lookup} lookup
 * @param {string} typed
 * @returns {Verdict}
 */
function verdictOfOne(rows, { listed, unused, unchecked = [] }, typed) {
  if (listed === 'block') {
    const others = rows.filter((r) => !r.listed && !isUnused(r)).map((r) => r.limit);
    const headline = others.length > 0
      ? `Blocked as a caller, but the block list does not cover this name under ${theLimits(others)}`
      : 'Blocked: this caller is on the block list';
    return {
      headline: [headline, 'bad'],
      details: ['The caller\'s requests get status 403. To let it in, remove it from "block" in the rules file. No button on this page does that.'],
    };
  }
  const applying = rows.filter((r) => r.listed !== 'allow' && !r.unlikely);
  const [first, ...others] = new Set(applying.filter((r) => !r.ok && !r.conditional).map(explainDenial));
  if (first) return { headline: [first, 'bad'], details: others.map((denial) => `${denial}.`) };

  const verdict = verdictWithoutDenial(applying, listed === 'allow', Boolean(unused) && rows.every(isUnused), typed);
  // Every tier's limits have a highest cost, but only those that the caller has used are known to be its own.
  for (const { limit, max_cost: cost, used, recently_denied: recent } of applying) {
    const inHeadline = verdict.headline[0].includes(`${quote(limit)} denies one`);
    if (cost && (used || recent) && !inHeadline) verdict.details.push(`${sentence(theLimits([limit]))} denies a request that costs more than ${formatNumber(cost)}.`);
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
  const unknown = rows.filter((r) => r.source === 'fallback' && r.used === undefined);
  if (unknown.length > 0) {
    const cause = unknown.some((r) => r.limit_rate?.includes('mode=strict')) ? 'Redis' : 'the node that counts this caller';
    return { headline: [`Allowed for now, but ${cause} is unavailable, so the usage of ${theLimits(unknown.map((r) => r.limit))} is unknown`, 'warn'], details: [] };
  }
  if (recent.length > 0) return { headline: [`Allowed now, but denied by ${theLimits(recent)} in the last two minutes`, 'warn'], details: [] };
  const [tightest] = rows.filter((r) => r.max_cost && r.used).sort((a, b) => Number(a.max_cost) - Number(b.max_cost));
  if (tightest?.max_cost) {
    return { headline: [`Some requests may be denied: ${theLimits([tightest.limit])} denies one that costs more than ${formatNumber(tightest.max_cost)}`, 'warn'], details: [] };
  }
  if (exempt) {
    return {
      headline: ['Allowed: this caller is on the allow list, unless it calls from a blocked address', 'good'],
      details: ['It is under "allow" in the rules file, so no limit or ban of that file stops its requests. A request from an address or a caller under "block" still gets status 403.'],
    };
  }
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
  const quoted = [...new Set(names)].map(quote);
  return `the ${quoted.length === 1 ? 'limit' : 'limits'} ${new Intl.ListFormat('en').format(quoted)}`;
}

/** @param {string} name */
function quote(name) {
  return `"${printable(name)}"`;
}

/** @param {string} text */
function sentence(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
