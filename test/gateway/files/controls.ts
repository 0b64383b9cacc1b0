/** Operates the files page by keyboard. */
import type { Locator, Page } from 'playwright-core';
import { inspect } from '../../e2e/support/files-page.ts';
import type { Site } from './site.ts';

/** Activates the buttons in order. */
export async function press(scope: Page | Locator, ...names: (string | RegExp)[]): Promise<void> {
  for (const name of names) await scope.getByRole('button', { name, exact: true }).press('Enter');
}

export const see = (scope: Page | Locator, text: string | RegExp) => scope.getByText(text).first().waitFor();

export const seeGone = (locator: Locator) => locator.waitFor({ state: 'detached' });

export async function submit(page: Page, label: string, text: string): Promise<void> {
  await page.getByRole('dialog').getByLabel(label, { exact: true }).fill(text);
  await page.keyboard.press('Enter');
}

/** Waits for the bucket's page, because the list of buckets has upload buttons too. */
export async function createBucket(page: Page, name: string): Promise<void> {
  await page.getByRole('button', { name: 'New bucket' }).first().click();
  await submit(page, 'Name', name);
  await page.getByRole('button', { name: 'New folder' }).first().waitFor();
}

/** Returns the text beside the button "Copy LABEL". */
export const snippetOf = (page: Page, label: string): Promise<string> =>
  page
    .locator('.snippet', { has: page.getByRole('button', { name: `Copy ${label}`, exact: true }) })
    .locator('code')
    .textContent()
    .then(String);

/** Inspects the loading and the failed state of what `open` shows, and then loads it again. */
export async function inspectFailure(site: Site, page: Page, name: string, open: () => Promise<unknown>) {
  const held = Promise.withResolvers<void>();
  site.intercept(() => held.promise.then(() => ({ status: 500, headers: {}, body: '' })));
  await open();
  await see(page, 'Loading…');
  await inspect(page, `${name}-loading`);
  held.resolve();
  await page.getByText('Loading…').first().waitFor({ state: 'detached' });
  await inspect(page, `${name}-error`);
  site.intercept();
  // A view also retries by itself, which removes its button.
  await page.getByRole('button', { name: 'Try again' }).evaluateAll((buttons) => buttons.map((each) => each.click()));
}
