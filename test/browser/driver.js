// Starts Chromium with one page, and operates that page. The first argument of the process is the setup in JSON.

import assert from 'node:assert/strict';
import { after } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';

export const TIMEOUT_MS = 45_000;

export const browser = await chromium.launch({ executablePath: JSON.parse(process.argv[2] ?? '').browser, args: ['--disable-gpu', '--disable-quic'] });
after(() => browser.close());
export const page = await browser.newPage({ ignoreHTTPSErrors: true });
page.setDefaultTimeout(TIMEOUT_MS);

/** @type {string[]} */
export const errors = [];
page.on('pageerror', (error) => errors.push(error.message));
page.on('console', (message) => {
  if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) errors.push(message.text());
});

/**
 * @param {string} selector
 * @param {string | RegExp} hasText
 */
export function shows(selector, hasText) {
  return page.locator(selector, { hasText }).waitFor();
}

let lastPressed = '';

/**
 * Presses a button. The page ignores a quick repeat, so a deliberate one waits.
 * @param {string} name
 */
export async function press(name) {
  if (name === lastPressed) await sleep(600);
  lastPressed = name;
  await page.getByRole('button', { name, exact: true }).press('Enter');
}

/** @param {() => Promise<unknown>} condition */
export async function eventually(condition) {
  for (const deadline = Date.now() + TIMEOUT_MS; !(await condition()); await sleep(100)) {
    assert.ok(Date.now() < deadline, `timed out: ${condition}`);
  }
}

/** @param {string} key */
export async function lookUp(key, limit = '', address = '') {
  await page.getByLabel('Address', { exact: true }).fill(address);
  await page.getByLabel('Limit', { exact: true }).fill(limit);
  await page.getByLabel('Key', { exact: true }).fill(key);
  await page.keyboard.press('Enter');
}

/** Returns the sentences below the headline. */
export function details() {
  return page.locator('#verdict-details').innerText();
}

/**
 * Checks that the page fits each width, and saves pictures if STINT_TEST_SCREENSHOTS names a directory.
 * @param {string} name
 */
export async function screenshots(name) {
  const directory = process.env.STINT_TEST_SCREENSHOTS;
  for (const width of [360, 375, 390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    for (const colorScheme of /** @type {const} */ (['light', 'dark'])) {
      await page.emulateMedia({ colorScheme });
      if (directory) await page.screenshot({ path: `${directory}/${name}-${width}-${colorScheme}.png`, fullPage: true });
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
    }
  }
}
