/** Steps in the file list. */
import type { Page } from 'playwright-core';
import { expect } from 'vitest';

export const BOX = '#/files/demo/box';

export const eventually = <Value>(read: () => Promise<Value>) => expect.poll(read, { timeout: 30_000 });

export const rowNames = (page: Page) => page.locator('.entry-names > :first-child').allTextContents();

export const expectRows = (page: Page, ...names: string[]) => eventually(() => rowNames(page)).toEqual(names);

export const press = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).last().click();

export async function choose(page: Page, row: string, action: string): Promise<void> {
  await press(page, `Actions for ${row}`);
  await page.locator('.menu:popover-open').getByText(action, { exact: true }).click();
}

/** `path` leads from the picker's first folder to the destination. */
export async function transfer(page: Page, verb: 'Move' | 'Copy', row: string, ...path: string[]): Promise<void> {
  await choose(page, row, `${verb}…`);
  for (const name of path) await page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
  await press(page, `${verb} here`);
}
