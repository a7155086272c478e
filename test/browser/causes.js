// Follows the headline of one daemon's page, as a support engineer does, and checks each step with requests to another daemon.
// TestStatusPageNamesTheCause in cmd/stint starts the daemons and runs this file.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { details, errors, eventually, lookUp, page, press, screenshots, shows } from './driver.js';

/**
 * @type {{one: string, two: string, rules: string}}
 */
const { one, two, rules } = JSON.parse(process.argv[2] ?? '');
page.on('dialog', (dialog) => dialog.accept());

/** @typedef {Record<string, string>} Caller its headers */

let addresses = 0;

/**
 * Returns a caller with its own address.
 * @param {string} name
 * @returns {Caller}
 */
function caller(name, header = name.startsWith('sk_') ? 'X-Api-Key' : 'X-User') {
  return { [header]: name, 'X-Forwarded-For': `192.0.2.${++addresses}` };
}

/** @param {string} key */
function digest(key) {
  return `sha256:${createHash('sha256').update(key).digest('hex').slice(0, 32)}`;
}

/**
 * Sends requests to the other daemon, and returns the status of the last once this one knows of them.
 * @param {Caller} from
 */
async function send(from, path = '/', count = 1) {
  await settle();
  let status = 0;
  for (let i = 0; i < count; i++) {
    ({ status } = await fetch(`${two}/v1/auth`, { headers: { 'X-Forwarded-Method': 'GET', 'X-Forwarded-Uri': path, ...from } }));
  }
  await settle();
  return status;
}

let markers = 0;

/** Waits until the daemons have each other's updates. Each sends them in order. */
async function settle() {
  for (const [from = '', to] of [[one, two], [two, one]]) {
    const key = `marker-${++markers}`;
    await post(from, 'take', { limit: 'marker', key, n: 1000 });
    await eventually(async () => (await (await fetch(`${to}/v1/peek?limit=marker&key=${key}`)).json()).used > 0);
  }
}

/**
 * @param {string} daemon
 * @param {string} operation
 */
async function post(daemon, operation, body = {}) {
  const response = await fetch(`${daemon}/v1/${operation}`, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
}

/**
 * Replaces a text in the rules file.
 * @param {string} before
 * @param {string} after
 */
async function edit(before, after) {
  writeFileSync(rules, readFileSync(rules, 'utf8').replace(before, after));
  for (const daemon of [one, two]) await post(daemon, 'reload');
}

/** @param {string} key */
async function headlineOf(key, limit = '') {
  await settle();
  await page.goto(`${one}/ui/`);
  await lookUp(key, limit);
  await page.locator('#result:focus').waitFor();
  return page.locator('#verdict').innerText();
}

/**
 * Presses a button, and returns the outcome.
 * @param {string} name
 */
async function change(name) {
  await press(name);
  await eventually(async () => !['', 'Sending…'].includes(await page.locator('#outcome').innerText()));
  return page.locator('#outcome').innerText();
}

/** @param {string} selector */
function textOf(selector) {
  return page.locator(selector).innerText();
}

test('the headline and the buttons take the limit that denies the most for the longest', async () => {
  const ann = caller('ann');
  assert.equal(await send(ann, '/search', 4), 429);
  assert.equal(await send(ann, '/', 8), 429);
  assert.equal(await headlineOf('ann'), 'Denied: this caller has used up the limit "quota", for another 2.4 h');
  assert.match(await textOf('#verdict-details'), /^Denied on \/search and POST \/export: .*"heavy", for another 20 min/);
  await screenshots('two-limits');
  assert.match(await change('Reset usage'), /^Usage reset for ann in quota/);
  assert.deepEqual([await send(ann), await send(ann, '/search')], [200, 429]);

  assert.match(await headlineOf('ann'), /^Denied on \/search and POST \/export: .*"heavy"/);
  assert.match(await change('Reset usage'), /in heavy/);
  assert.equal(await send(ann, '/search'), 200);
});

test('a ban and a spent quota each have their time', async () => {
  const bob = caller('bob');
  assert.equal(await send(bob, '/', 11), 429);
  await headlineOf('bob');
  assert.match(await change('Ban'), /^Ban set for bob in quota.\nBanned: /);
  assert.equal(await textOf('#verdict'), 'Banned: the ban under the limit "quota" ends in 10 min, but this caller has also used up that limit, for another 2.4 h');
  assert.match(await change('Unban'), /^Ban lifted.*\nDenied: .*used up/);
  assert.equal(await send(bob), 429);
  await change('Reset usage');
  assert.equal(await send(bob), 200);
});

test('a ban on every route comes before a spent limit of two', async () => {
  const cy = caller('cy');
  assert.equal(await send(cy, '/search', 4), 429);
  await post(two, 'ban', { limit: 'quota', key: 'cy', for: 86_400 });
  assert.match(await headlineOf('cy'), /^Banned: .*"quota", for another 24 h$/);
  assert.match(await change('Unban'), /^Ban lifted/);
  assert.equal(await send(cy), 200);
});

test('a ban of some routes says so, and names the limit for all', async () => {
  const abuser = caller('abuser');
  assert.equal(await send(abuser, '/search', 5), 429);
  await headlineOf('abuser');
  assert.match(await change('Ban'), /banned only on \/search and POST \/export: a ban under "quota" covers every route/);
  assert.match(await textOf('#verdict'), /^Banned on \/search and POST \/export: /);
  assert.equal(await send(abuser), 200);
  await press('quota');
  assert.match(await change('Ban'), /^Ban set for abuser in quota.\nBanned: /);
  assert.equal(await send(abuser), 429);
});

test('an ID does not clear the limit per address', async () => {
  const office = { 'X-Forwarded-For': '198.51.100.7' };
  for (let i = 0; i < 5; i++) await send({ ...office, 'X-User': `clerk-${i}` }, '/', 8);
  const clerk = { ...office, 'X-User': 'clerk-0' };
  assert.equal(await send(clerk), 429);
  assert.match(await headlineOf('clerk-0'), /^Allowed: /);
  assert.match(await details(), /^Add its address/);
  await shows('#matches li', /client.*Not checked/s);
  await screenshots('unchecked');
  assert.match(await headlineOf('198.51.100.7'), /^Denied on every route except \/report: .*"client"/);
  await change('Reset usage');
  assert.equal(await send(clerk), 200);
});

test('a digest has the tier of its API key, and a suspension comes first', async () => {
  const suspended = caller('sk_a');
  assert.equal(await send(suspended, '/search', 4), 429);
  await edit('sk_a: pro', 'sk_a: suspended');
  for (const name of ['sk_a', digest('sk_a')]) {
    assert.equal(await headlineOf(name), 'Denied: this caller is in the tier suspended, which allows no requests until the rules file changes');
    assert.ok(await page.locator('#controls').isHidden());
  }
  assert.equal(await send(suspended), 429);

  const upgraded = caller('sk_up');
  assert.equal(await send(upgraded, '/', 11), 429);
  await edit('sk_b: pro', 'sk_b: pro, sk_up: pro');
  await headlineOf(digest('sk_up'), 'quota');
  assert.match(await change('Ban'), /not banned while its tier is pro: a ban under "pro" covers every route/);
  assert.match(await textOf('#verdict'), /^Allowed: /);
  await shows('#ban-list', 'quota (not in its tier)');
  assert.equal(await send(upgraded), 200);
});

test('old usage does not decide the tier', async () => {
  const downgraded = caller('sk_b');
  assert.equal(await send(downgraded, '/', 2), 200);
  await edit('sk_b: pro, ', '');
  await headlineOf('sk_b', 'quota');
  await change('Ban');
  assert.match(await headlineOf(digest('sk_b')), /^Banned: /);
  assert.equal(await send(downgraded), 429);
});

test('a shared limit of one route denies only that route', async () => {
  assert.equal(await send(caller('greedy'), '/report', 5), 429);
  const dora = caller('dora');
  assert.equal(await send(dora), 200);
  assert.match(await headlineOf('dora'), /^Denied on \/report: all callers together have used up the limit "export"/);
  assert.match(await details(), /^Add its address/);
  assert.match(await headlineOf('sk_a'), /^Denied: .*suspended/);
  await post(one, 'reset', { limit: 'export', key: '' });
  assert.equal(await send(dora, '/report'), 200);
});

test('a long ID is unbanned from the list of another replica, once however often Enter is pressed', async () => {
  const long = caller(`${'x'.repeat(200)}end`);
  await post(two, 'ban', { limit: 'quota', key: JSON.stringify(long['X-User']), for: 600 });
  assert.equal(await send(long), 429);
  await page.goto(`${one}/ui/`);
  await page.locator('#ban-list .key', { hasText: 'xxx' }).press('Enter');
  await shows('#verdict', /^Banned: /);
  assert.match(await change('Reset usage'), /needs the whole key/);

  const unban = page.getByRole('button', { name: 'Unban' });
  await unban.evaluate(async (/** @type {HTMLElement} */ button) => { // as Enter does, but without the delays of a busy machine
    button.click();
    await new Promise((resolve) => setTimeout(resolve, 200));
    button.click();
  });
  await shows('#outcome', /^Ban lifted/);
  assert.equal(await send(long), 200);
  assert.match(await textOf('#outcome'), /^Ban lifted/);
  assert.doesNotMatch(await textOf('#result'), /spelling/);
});

test('a new customer is raised or banned with one more click', async () => {
  await headlineOf('erin', 'quota');
  await page.getByLabel('Rate', { exact: true }).fill('12/day');
  assert.match(await change('Set override'), /Which is it\?/);
  await screenshots('choice');
  await press('It is an ID');
  await shows('#outcome', /^Override set for erin/);
  await shows('#matches .rate', '12/day');
  assert.deepEqual([await send(caller('erin'), '/', 12), await send(caller('erin'))], [200, 429]);

  await headlineOf('sk_new', 'quota');
  await change('Ban');
  await press('It is an API key');
  await shows('#verdict', /^Banned: /);
  assert.equal(await send(caller('sk_new')), 429);
  assert.doesNotMatch(await (await fetch(`${two}/v1/bans`)).text(), /sk_new/);
});

test('a rate in the file has one row, under the name of its limit', async () => {
  assert.equal(await send(caller('bigco'), '/', 3), 429);
  assert.match(await headlineOf('bigco', 'quota'), /^Denied: this caller has used up the limit "quota"/);
  assert.equal(await page.locator('#matches li').count(), 1);
  await change('Reset usage');
  assert.equal(await send(caller('bigco')), 200);
});

test('on a phone, the buttons follow the selected row', async () => {
  await page.setViewportSize({ width: 390, height: 664 });
  await headlineOf('bob');
  await page.locator('#matches button').first().click();
  const [row, controls, next] = await Promise.all(['#matches li', '#controls', '#matches li + li'].map((s) => page.locator(s).first().boundingBox()));
  assert.ok(row && controls && next && row.y < controls.y && controls.y < next.y, JSON.stringify({ row, controls, next }));
  await page.setViewportSize({ width: 1280, height: 800 });
});

test('a tier that a header chooses is not guessed', async () => {
  await edit('default_tier: free', 'default_tier: free\ntier_header: X-Tier');
  const [healthy, suspended, free] = [{ ...caller('fay'), 'X-Tier': 'pro' }, { ...caller('gus'), 'X-Tier': 'suspended' }, caller('hal')];
  assert.deepEqual([await send(healthy), await send(suspended), await send(free, '/', 11)], [200, 429, 429]);
  for (const name of ['fay', 'gus']) {
    assert.equal(await headlineOf(name), "Depends on the caller's tier, which Stint cannot see: allowed in free or pro; denied in suspended");
  }
  await screenshots('unknown-tier');
  assert.match(await headlineOf('hal'), /^Depends on the caller's tier.* If its tier is free, it is denied: .*"quota", for another 2.4 h$/);
  assert.match(await details(), /^Add its address/);
  await change('Reset usage');
  assert.equal(await send(free), 200);
});

test('no script failed or violated the content security policy', () => {
  assert.deepEqual(errors, []);
});
