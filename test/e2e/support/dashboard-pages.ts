/** Walks through the pages of the dashboard, and checks what all of them must have in common. */
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { expectAccessible } from './browser.ts';

/** The routes in the navigation, such as `#/volumes`. */
export async function navigationRoutes(page: Page): Promise<string[]> {
  const links = await page.getByRole('navigation', { name: 'Main' }).getByRole('link').all();
  return Promise.all(links.map(async (link) => (await link.getAttribute('href'))!));
}

/** Opens a route, and waits until it has its data or an error. */
export async function visit(page: Page, route: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(route)}`);
  await nextFrames(page);
  await page.locator('main:has(h1):not(:has(.loading))').waitFor();
}

/** Fails on a violation that axe-core finds, and if the page scrolls sideways. */
export async function expectPresentable(page: Page, width: number, colorScheme: 'light' | 'dark'): Promise<void> {
  await page.setViewportSize({ width, height: 900 });
  await page.emulateMedia({ colorScheme });
  await nextFrames(page);
  const scrollWidth = await page.evaluate<number>('document.documentElement.scrollWidth');
  expect(scrollWidth, `the width of ${page.url()} in ${colorScheme}`).toBeLessThanOrEqual(width);
  await expectAccessible(page);
}

/** Effects run after a frame, and may render again. */
async function nextFrames(page: Page): Promise<void> {
  for (let frame = 0; frame < 3; frame++) await page.evaluate('new Promise(requestAnimationFrame)');
}
