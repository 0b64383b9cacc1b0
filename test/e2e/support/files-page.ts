/** The files page in Chromium, under the rules of browser.ts. */
import { join } from 'node:path';
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { expect } from 'vitest';
import { expectAccessible, openPage } from './browser.ts';

export interface FilesOptions {
  /** `ACCOUNT:USER`, or null to stay on the sign-in page. */
  readonly user: string | null;
  readonly key: string;
  /** The only other origin that the page may contact. */
  readonly gatewayOrigin: string;
  /** Such as `#/files/demo/box`. */
  readonly route?: string;
  readonly context?: BrowserContextOptions;
}

export async function openFiles(browser: Browser, origin: string, options: FilesOptions): Promise<Page> {
  const { user, key, gatewayOrigin, route = '', context } = options;
  const page = await openPage(browser, `${origin}/${route}`, context, [gatewayOrigin]);
  if (user !== null) await signIn(page, user, key);
  return page;
}

export async function signIn(page: Page, user: string, key: string): Promise<void> {
  await page.locator('input[name=user]').fill(user);
  await page.locator('input[name=key]').fill(key);
  await page.keyboard.press('Enter');
  await page.getByRole('navigation').first().waitFor({ state: 'attached' });
}

/**
 * Checks the accessibility of the current state. With SCREENSHOTS=DIRECTORY, it also checks and saves the state in
 * dark colors and at a phone's width, scrolled to `subject`.
 */
export async function inspect(page: Page, name: string, subject?: Locator): Promise<void> {
  const directory = process.env['SCREENSHOTS'];
  if (!directory) return expectAccessible(page);
  const desktop = page.viewportSize()!;
  for (const look of ['phone', 'dark', 'light']) {
    await page.setViewportSize(look === 'phone' ? { width: 390, height: 844 } : desktop);
    await page.emulateMedia({ colorScheme: look === 'dark' ? 'dark' : 'light' });
    await subject?.scrollIntoViewIfNeeded();
    await page.screenshot({ path: join(directory, `${name}-${look}.png`), animations: 'disabled', caret: 'initial' });
    await expectAccessible(page);
    const overflow = await page.evaluate('document.documentElement.scrollWidth - innerWidth');
    expect(overflow, `horizontal overflow of ${name}-${look}`).toBeLessThanOrEqual(0);
  }
}
