// Does a support engineer's jobs on a phone and on a desktop, and checks each answer with a request. The daemon's limits
// are strict. The service's page is behind nginx, which serves TLS and logs users in. TestStatusPageForSupport in cmd/stint
// starts the servers and runs this file.

import assert from 'node:assert/strict';
import { before, beforeEach, describe, test } from 'node:test';
import { details, errors, eventually, lookUp, page, press, shows } from './driver.js';

/** @type {{daemon: string, service: string, proxy: string}} */
const { daemon, service, proxy } = JSON.parse(process.argv[2] ?? '');

/** @type {string[]} */
const questions = [];
let accepts = true;
page.on('dialog', (dialog) => {
  questions.push(dialog.message());
  return accepts ? dialog.accept() : dialog.dismiss();
});

/**
 * Asks the daemon about some requests, and returns the last status.
 * @param {string} user
 * @param {string} address
 */
async function send(user, address, { path = '/', count = 1 } = {}) {
  const headers = { 'X-Forwarded-Method': 'GET', 'X-Forwarded-Uri': path, 'X-Forwarded-For': address, 'X-User': user };
  for (let i = 1; i < count; i++) await fetch(`${daemon}/v1/auth`, { headers });
  return (await fetch(`${daemon}/v1/auth`, { headers })).status;
}

/**
 * Sends a customer's requests to the service, and returns their statuses.
 * @param {string} customer
 */
async function order(customer, count = 1) {
  const statuses = [];
  for (let i = 0; i < count; i++) statuses.push((await fetch(`${service}/orders`, { headers: { 'X-User': customer } })).status);
  return statuses;
}

/** @param {string} user */
async function logIn(user) {
  await page.setExtraHTTPHeaders({ Authorization: `Basic ${btoa(`${user}:secret`)}` });
  await page.goto(`${proxy}/debug/stint/`);
}

/** @param {string} key */
async function headlineOf(key, address = '') {
  await lookUp(key, '', address);
  await page.locator('#result:focus').waitFor();
  return textOf('#verdict');
}

/**
 * Presses a button, and returns the outcome.
 * @param {string} name
 */
async function change(name) {
  await press(name);
  await eventually(async () => !['', 'Sending…'].includes(await textOf('#outcome')));
  return textOf('#outcome');
}

/**
 * @param {string} rate
 * @param {string} length
 */
async function override(rate, length) {
  await page.getByLabel('Rate', { exact: true }).fill(rate);
  await page.getByLabel('Override for').selectOption({ label: length });
  return change('Set override');
}

/** @param {string} selector */
function textOf(selector) {
  return page.locator(selector).innerText();
}

for (const [i, width] of [390, 1280].entries()) {
  describe(`at ${width} px`, () => {
    /** @param {number} host */
    const addressOf = (host) => `192.0.2.${10 * i + host}`;
    before(() => page.setViewportSize({ width, height: 800 }));
    beforeEach(async () => {
      questions.length = 0;
      accepts = true;
      await page.setExtraHTTPHeaders({});
      await page.goto(`${daemon}/ui/`);
    });

    test("a listed address decides under an organization's limit", async () => {
      const org = `acme-${width}`;
      const path = `/orgs/${org}`;
      assert.equal(await send('', addressOf(1), { path, count: 3 }), 429);
      assert.match(await headlineOf(org, addressOf(1)), /^Denied on \/orgs\/{org}: this key has used up the limit "deploys"/);
      assert.equal(await headlineOf(org, '10.20.1.1'), 'Allowed: its address is on the allow list');
      assert.equal(await send('', '10.20.1.1', { path }), 200);
      assert.match(await headlineOf(org, '198.51.100.9'), /^Blocked: its address is on the block list/);
      assert.equal(await send('', '198.51.100.9', { path }), 403);
    });

    test('the headline names the address that is denied, and advice stands below it', async () => {
      for (const user of ['a', 'b']) await send(`${user}-${width}`, addressOf(2), { count: 2 });
      assert.match(await headlineOf('newcomer', addressOf(2)), /: its address has used up the limit "perip"/);
      assert.equal(await send('newcomer', addressOf(2)), 429);
      assert.doesNotMatch(await headlineOf('newcomer'), /address/);
      assert.match(await details(), /^Add its address/);
    });

    test('the buttons stay on the key that was changed, and name it', async () => {
      const user = `busy-${width}`;
      await send(`other-${width}`, addressOf(3), { count: 2 });
      assert.equal(await send(user, addressOf(3), { count: 3 }), 429);
      await headlineOf(user, addressOf(3));
      await press('user');
      assert.match(await override('9/day', 'No expiry'), /its address has used up/);
      assert.equal(await textOf('#result-key'), user);
      assert.match(await change('Remove override'), new RegExp(`^Override removed for ${user} in user`));
      assert.match(await change('Reset usage'), /its address has used up/);
      assert.equal(await textOf('#result-key'), user);

      await page.getByLabel('Ban for').selectOption({ label: '1 day' });
      await change('Ban');
      await page.getByLabel('Ban for').selectOption({ label: '1 hour' });
      assert.match(await change('Ban'), new RegExp(`^Ban set for ${user} in user`));
      assert.deepEqual(questions.map((question) => question.includes(`${user} in user`)), [true, true, true]);
      assert.equal(await send(user, addressOf(4)), 429);
    });

    test('the address field takes a port, and a new name clears the result', async () => {
      assert.equal(await send('', `2001:db8:${width}::5`, { count: 5 }), 429);
      assert.match(await headlineOf('', `[2001:db8:${width}::5]:443`), /^Denied/);
      await page.getByLabel('Key', { exact: true }).fill('someone else');
      assert.ok(await page.locator('#result').isHidden());
    });

    test('no expiry under plans offers 30 days, which the next request keeps', async () => {
      const customer = `planned-${width}`;
      assert.deepEqual(await order(customer, 3), [200, 200, 429]);
      await logIn('admin');
      await headlineOf(customer);
      assert.match(await override('3/day', 'No expiry'), /^Nothing has changed yet/);
      assert.match(await textOf('#verdict'), /^Denied/);
      assert.match(await change('Set 3/day for 30 days'), /^Override set.*temporary.*\nAllowed/);
      assert.deepEqual(await order(customer, 2), [200, 429]);
    });

    test('a contract starts after a question that says when it lasts', async () => {
      const customer = `contract-${width}`;
      assert.deepEqual(await order(customer, 2), [200, 429]);
      await logIn('admin');
      await headlineOf(customer);
      await override('3/day', 'No expiry');
      accepts = false;
      await press('Set it with no expiry');
      assert.match(questions.join(), new RegExp(`${customer} in quota.*lasts only if your service has no plan`, 's'));
      assert.deepEqual(await order(customer), [429]);
      accepts = true;
      await press('Set it with no expiry');
      await shows('#outcome[data-tone=warn]', /^Override set.*its next request replaces the override/);
      assert.deepEqual(await order(customer, 3), [200, 200, 429]);
    });

    test('a user who may only look up gets the form, without the controls', async () => {
      const customer = `read-${width}`;
      await order(customer, 3);
      await logIn('support');
      assert.match(await headlineOf(customer), /^Denied/);
      assert.ok(await page.locator('#controls').isHidden());
      await logIn('guest');
      await shows('#read-only', 'Read-only');
      assert.ok(await page.locator('#lookup').isHidden());
    });
  });
}

test('buttons on a phone are at least 44 px high', async () => {
  await page.setViewportSize({ width: 390, height: 800 });
  await logIn('admin');
  await headlineOf('read-390');
  await override('3/day', 'No expiry');
  const heights = await page.locator('button:visible').evaluateAll((buttons) => buttons.map((button) => button.getBoundingClientRect().height));
  assert.ok(heights.length >= 9 && Math.min(...heights) >= 44, heights.join());
});

test('no script failed', () => {
  assert.deepEqual(errors, []);
});
