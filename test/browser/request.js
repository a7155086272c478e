// Looks up requests on a page behind nginx, and checks each answer and each change with a request through that nginx.
// The limits "export" and "search" are strict. TestStatusPageDescribesARequest in cmd/stint starts the servers and runs this file.

import assert from 'node:assert/strict';
import { beforeEach, test } from 'node:test';
import { details, errors, eventually, lookUp, page, press, screenshots, shows } from './driver.js';

/** @type {{proxy: string, service: string, servicePage: string, fallback: string, fallbackPage: string}} */
const { proxy, service, servicePage, fallback, fallbackPage } = JSON.parse(process.argv[2] ?? '');
const HOME = '192.0.2.1';
page.on('dialog', (dialog) => dialog.accept());
beforeEach(() => page.goto(`${proxy}/ui/`));

/**
 * Sends requests, and returns the last response.
 * @param {string} caller an ID, an API key that starts with sk_, or empty
 */
async function respond(caller, { address = HOME, path = '/', count = 1 } = {}) {
  const headers = { 'X-Forwarded-Method': 'GET', 'X-Forwarded-Uri': path, 'X-Forwarded-For': address, [caller.startsWith('sk_') ? 'X-Api-Key' : 'X-Customer-Id']: caller };
  for (let i = 1; i < count; i++) await fetch(`${proxy}/v1/auth`, { headers });
  return fetch(`${proxy}/v1/auth`, { headers });
}

/** @param {Parameters<typeof respond>} args */
async function send(...args) {
  return (await respond(...args)).status;
}

/** @param {string} key */
async function headlineOf(key, address = '') {
  await lookUp(key, '', address);
  await page.locator('#result:focus').waitFor();
  return `${await page.locator('#verdict').getAttribute('data-tone')}: ${await textOf('#verdict')}`;
}

/**
 * Presses a button, and returns the outcome, which must have the new headline.
 * @param {string} name
 */
async function change(name) {
  await press(name);
  await eventually(async () => !['', 'Sending…'].includes(await textOf('#outcome')));
  const outcome = await textOf('#outcome');
  assert.ok(outcome.includes(await textOf('#verdict')), outcome);
  return outcome;
}

/** @param {string} selector */
function textOf(selector) {
  return page.locator(selector).innerText();
}

test('the lists decide by address too, and a lookup without one says so', async () => {
  assert.deepEqual([await send('shop'), await send('shop', { address: '198.51.100.9' })], [200, 403]);
  assert.match(await headlineOf('shop'), /^good: Allowed/);
  assert.match(await details(), /^Add its address/);
  assert.match(await headlineOf('shop', '198.51.100.9'), /^bad: Blocked/);
  assert.equal(await headlineOf('shop', HOME), 'good: Allowed: this caller is within the limits below');

  assert.deepEqual([await send('spent', { count: 21 }), await send('spent', { address: '10.20.1.1' })], [429, 200]);
  assert.match(await headlineOf('spent'), /^bad: Denied/);
  assert.match(await details(), /^Add its address/);
  assert.match(await headlineOf('spent', '10.20.1.1'), /^good: Allowed.*allow list$/);
});

test('values that are typed together mean the same', async () => {
  for (const address of [HOME, '10.20.1.1']) {
    assert.equal(await send('evilcorp', { address }), 403);
    assert.match(await headlineOf(`${address} evilcorp`), /^bad: Blocked/);
  }
  assert.equal(await send('sk_cust', { count: 21 }), 429);
  assert.match(await headlineOf(`${HOME} sk_cust`), /^bad: Denied: .*"day"/);
  assert.match(await change('Reset usage'), /^Usage reset for sk_cust in day\..*\nAllowed/);
  assert.equal(await send('sk_cust'), 200);
});

test('the ban of an address is one row, which one Unban removes', async () => {
  const address = '192.0.2.77';
  assert.equal(await send('', { address, count: 21 }), 429);
  await page.locator('#top .key', { hasText: address }).press('Enter');
  await page.locator('#result:focus').waitFor();
  await change('Reset usage');
  assert.match(await change('Ban'), /\nBanned: .*\nThat is for anonymous requests/);
  assert.equal(await send('', { address }), 429);
  await page.reload();
  await shows('#bans', /^1$/);
  await shows('#ban-list', address);
  await page.locator('#ban-list .key').press('Enter'); // it fails if there are two
  await page.locator('#result:focus').waitFor();
  assert.match(await change('Unban'), /^Ban lifted/);
  assert.equal(await send('', { address }), 200);
  await shows('#bans', /^0$/);
});

test('a change reaches the caller, however its address was pasted', async () => {
  const address = '192.0.2.66';
  for (const [caller = '', typed = ''] of [['', `${address}:4711`], ['pasted', `pasted, ${address}`], ['pasted', `${address}:4711, pasted`], ['sk_pasted', '[2001:DB8:0::1]:443 sk_pasted']]) {
    assert.equal(await send(caller, { address, count: 21 }), 429);
    assert.match(await headlineOf(typed), /^bad: Denied/);
    assert.match(await change('Reset usage'), /\nAllowed/);
    assert.equal(await send(caller, { address }), 200, typed);
  }
});

test('the listed key of an anonymous caller can be banned and unbanned', async () => {
  assert.equal((await fetch(fallback)).status, 200);
  await page.goto(fallbackPage);
  await headlineOf('2:127.0.0.1');
  await change('Ban');
  assert.equal((await fetch(fallback)).status, 429);
  await page.reload();
  await page.locator('#ban-list .key').press('Enter');
  await page.locator('#result:focus').waitFor();
  assert.match(await change('Unban'), /^Ban lifted/);
  assert.equal((await fetch(fallback)).status, 200);
});

test('after a change, the new headline is beside the button, and its limit is selected', async () => {
  for (const width of [1280, 390]) {
    const caller = `globex-${width}`;
    await page.setViewportSize({ width, height: 700 });
    assert.deepEqual([await send(caller, { path: '/export', count: 2 }), await send(caller, { path: '/search', count: 3 })], [429, 429]);
    assert.match(await headlineOf(caller, HOME), /Denied on \/export/);
    assert.match(await change('Reset usage'), /in export.\nDenied on \/search: .*"search"/);
    assert.equal(await textOf('#result-limit'), 'search');
    const [button, outcome] = await Promise.all(['#reset', '#outcome'].map((id) => page.locator(id).boundingBox()));
    assert.ok(button && outcome && button.y >= 0 && outcome.y - button.y < 100 && outcome.y + outcome.height <= 700, JSON.stringify({ button, outcome }));
    if (width === 390) await screenshots('next-limit');
    assert.equal(await send(caller, { path: '/search' }), 429);
    assert.match(await change('Reset usage'), /in search.\nAllowed/);
    assert.deepEqual([await send(caller, { path: '/search' }), await send(caller, { path: '/export' })], [200, 200]);
  }
  await page.setViewportSize({ width: 1280, height: 800 });
});

test('a limit that the operator has chosen stays selected, if it has denied nothing', async () => {
  assert.equal(await send('initech', { path: '/export', count: 2 }), 429);
  assert.match(await headlineOf('initech', HOME), /Denied on \/export/);
  await page.locator('#result').getByRole('button', { name: 'day' }).click();
  assert.match(await change('Reset usage'), /in day.*\nDenied on \/export/);
  assert.equal(await textOf('#result-limit'), 'day');
  await change('Ban');
  assert.equal(await send('initech'), 429);
  await change('Unban');
  assert.equal(await send('initech'), 200);
});

test('the advice for the ban of an address holds for callers with a key', async () => {
  const address = '192.0.2.88';
  await headlineOf('', address);
  await press('perip');
  assert.match(await change('Ban'), /does not cover \/export and \/report: to stop all of its requests, list it under block/);
  assert.deepEqual([await send('sk_any', { address }), await send('sk_any', { address, path: '/export' })], [429, 200]);
  await press('day');
  assert.match(await change('Ban'), /That is for anonymous requests/);
  assert.deepEqual([await send('', { address, path: '/export' }), await send('sk_other', { address, path: '/export' })], [429, 200]);
});

test('a row, its headline and Retry-After have the same wait', async () => {
  const response = await respond('exporter', { path: '/export', count: 2 });
  assert.equal(Math.round(Number(response.headers.get('Retry-After')) / 60), 60);
  assert.match(await headlineOf('exporter', HOME), /for another 60 min$/);
  assert.equal(await textOf('#matches li:first-child .free'), 'In 60 min');
});

test('the selection of a shared limit does not carry over', async () => {
  assert.equal(await send('greedy', { path: '/report', count: 3 }), 429);
  await headlineOf('greedy');
  await press('reports');
  assert.equal(await page.locator('#limit').inputValue(), '');
  assert.match(await change('Reset usage'), /^Usage reset/);
  assert.equal(await send('greedy', { path: '/report' }), 200);

  assert.equal(await send('next', { count: 21 }), 429);
  await page.locator('#key').fill('next');
  await page.keyboard.press('Enter');
  await shows('#result:focus #result-key', 'next');
  assert.equal(await textOf('#result-limit'), 'day');
  await change('Reset usage');
  assert.equal(await send('next'), 200);
});

test('the page shows what was typed, and sends no key in a URL', async () => {
  /** @type {string[]} */
  const urls = [];
  page.on('request', (request) => urls.push(request.url()));
  for (const name of ['idle', 'evilcorp', 'bigco']) {
    await headlineOf(name, HOME);
    assert.doesNotMatch(await textOf('#result'), /sha256|Digest/);
  }
  await shows('#matches button', 'search[bigco]');
  await lookUp('', '', 'sk_misplaced');
  await lookUp('');
  await shows('#lookup-error', 'Enter a key');
  assert.ok(await page.locator('#controls').isHidden());
  assert.doesNotMatch(urls.join(), /idle|evilcorp|bigco|sk_/);
});

test('an account is not blamed for the API key with its number, and costs of 1 are no warning', async () => {
  const call = async (account = '', key = '') => (await fetch(service, { headers: { 'X-Account': account, 'X-Key-Id': key } })).status;
  assert.deepEqual([await call('20', '7'), await call('20', '7'), await call('20', '7'), await call('22', '20')], [200, 200, 429, 200]);
  await page.goto(servicePage);
  assert.match(await headlineOf('22'), /^good: Allowed/);
  assert.match(await headlineOf('20'), /^warn: This name is two callers/);
  assert.match(await textOf('#verdict-details'), /"account": Denied.*\n.*"key": Allowed/);
  assert.ok(await page.locator('#controls').isHidden());
  await press('account');
  assert.doesNotMatch(await change('Reset usage'), /Denied/);
  assert.equal(await call('20', '7'), 200);
});

test('no script failed or violated the content security policy', () => {
  assert.deepEqual(errors, []);
});
