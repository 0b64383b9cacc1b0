/** Finds the parts of the dashboard's volume pages by their roles and names, as a user would. */
import type { Locator, Page } from 'playwright-core';
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import type { Cluster } from './cluster.ts';
import { atTestEnd } from './processes.ts';

export const button = (scope: Page | Locator, name: string) => scope.getByRole('button', { name, exact: true });
export const link = (scope: Page | Locator, name: string) => scope.getByRole('link', { name, exact: true });
export const field = (page: Page, name: string) => page.getByRole('dialog').getByLabel(name, { exact: true });
export const card = (page: Page, name: string) => page.getByRole('region', { name, exact: true });
export const heading = (page: Page, name: string) => page.getByRole('heading', { name, level: 1, exact: true });
export const checkbox = (page: Page, name: string) =>
  page.getByRole('checkbox', { name: `Select ${name}`, exact: true });

export const sees = (scope: Page | Locator, text: string | RegExp) => scope.getByText(text).first().waitFor();

/** Waits until the list has exactly these names. */
export async function expectRows(page: Page, names: readonly string[]): Promise<void> {
  const links = page.getByRole('table', { name: 'Volumes' }).locator('tbody .main a');
  await expect.poll(() => links.allTextContents(), { timeout: 30_000 }).toEqual(names);
}

export async function chooseFromMenu(page: Page, item: string): Promise<void> {
  await button(page, 'More actions').click();
  await button(page.locator(':popover-open'), item).click();
}

/** Attaches a client, which does not reconnect, until the test ends. */
export async function attach(cluster: Cluster, volume: string, node: string): Promise<NbdClient> {
  const client = await NbdClient.connect(cluster.uri(volume, node));
  // The test may have disconnected it.
  atTestEnd(() => client.close().catch(() => undefined));
  return client;
}
