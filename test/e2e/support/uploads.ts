/** Uploads real files through the files page. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Download, Locator, Page } from 'playwright-core';
import { atTestEnd } from './processes.ts';

/** Returns a function that gives a file's path. A name that ends with a slash is a folder. */
export function writeLocalFiles(files: Readonly<Record<string, string | Uint8Array>>): (name: string) => string {
  const root = mkdtempSync(join(tmpdir(), 'arch-uploads-'));
  atTestEnd(() => rmSync(root, { recursive: true }));
  const path = (name: string) => join(root, name);
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(name.endsWith('/') ? path(name) : dirname(path(name)), { recursive: true });
    if (!name.endsWith('/')) writeFileSync(path(name), content);
  }
  return path;
}

export const uploadPanel = (page: Page): Locator => page.getByRole('region', { name: 'Uploads' });

export async function pick(page: Page, paths: string | string[], button = 'Upload files'): Promise<void> {
  const [chooser] = await Promise.all([
    page.waitForEvent('filechooser'),
    page.getByRole('button', { name: button }).first().click(),
  ]);
  await chooser.setFiles(paths);
}

/** Drags files from outside the browser. `hovering` runs before they are released. */
export async function drop(page: Page, files: string[], hovering = async () => {}, over?: Locator): Promise<void> {
  await (over ?? page.getByRole('button', { name: 'Upload files' }).first()).waitFor();
  const devtools = await page.context().newCDPSession(page);
  const { x, y } = (await over?.boundingBox()) ?? { x: 295, y: 495 };
  const drag = (type: 'dragEnter' | 'dragOver' | 'drop') =>
    devtools.send('Input.dispatchDragEvent', {
      type,
      x: x + 5,
      y: y + 5,
      data: { items: [], files, dragOperationsMask: 1 },
    });
  await drag('dragEnter');
  await drag('dragOver');
  await hovering();
  await drag('drop');
}

/** Waits for the title of the panel, and closes it. Returns its text. */
export async function finishUploads(page: Page, title: string, timeout = 120_000): Promise<string> {
  const panel = uploadPanel(page);
  await panel
    .getByRole('heading', { name: title, exact: true })
    .waitFor({ timeout })
    .catch(async (cause) => Promise.reject(new Error(`the panel shows: ${await panel.innerText()}`, { cause })));
  const text = await panel.innerText();
  await panel.getByRole('button', { name: 'Close uploads' }).click();
  await panel.waitFor({ state: 'detached' });
  return text;
}

export async function downloadRow(page: Page, name: string): Promise<Download> {
  await page.getByRole('button', { name: `Actions for ${name}`, exact: true }).click();
  const item = page.locator(':popover-open').getByRole('button', { name: 'Download' });
  return (await Promise.all([page.waitForEvent('download'), item.click()]))[0];
}
