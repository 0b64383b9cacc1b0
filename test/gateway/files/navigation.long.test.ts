/** The browser's Back button, and a phone's width, in Chromium. */
import { expect, it } from 'vitest';
import { shareBrowser } from '../../e2e/support/browser.ts';
import { inspect } from '../../e2e/support/files-page.ts';
import { pick, writeLocalFiles } from '../../e2e/support/uploads.ts';
import { requireTools } from '../../support/tools.ts';
import { BOX, choose, eventually, expectRows, press } from './browsing.ts';
import { see, seeGone } from './controls.ts';
import { startSite } from './site.ts';

const SLOW = { timeout: 300_000 };
const CUT_NAMES = `[...document.querySelectorAll('main .name')]
  .filter((name) => name.scrollWidth > name.clientWidth).map((name) => name.textContent)`;

requireTools(['chromium'])('the files page', () => {
  const browser = shareBrowser();

  it('closes a preview with Back, and leaves the folder only with the next one', SLOW, async () => {
    const site = await startSite();
    await site.store({ 'docs/a.txt': 'first text', 'docs/b.txt': 'second text' });
    const page = await site.open(browser(), { route: BOX });
    const preview = page.getByRole('dialog');
    for (const close of [() => page.goBack(), () => page.keyboard.press('Escape'), () => press(page, 'Close dialog')]) {
      await page.getByRole('link', { name: 'docs' }).click();
      await press(page, 'a.txt');
      await press(page, 'Next file');
      await see(preview, 'second text');
      await close();
      await seeGone(preview);
      await eventually(() => page.evaluate('history.state')).toBe(null);
      await expectRows(page, 'a.txt', 'b.txt');
      await page.goBack();
      await expectRows(page, 'docs');
    }
  });

  it('shows the whole of a long name on a phone', SLOW, async () => {
    const site = await startSite();
    const [first, second, third] = ['v1', 'v2', 'v3'].map((end) => `Quarterly_report_of_the_finance_committee_${end}`);
    await site.store({ [`${first}.pdf`]: 'a', [`${second}.pdf`]: 'b', [`${first}/a`]: 'c', 'short.txt': 'd' });
    const page = await site.open(browser(), { route: BOX, context: { viewport: { width: 390, height: 844 } } });
    await pick(page, writeLocalFiles({ [`${third}.pdf`]: 'e' })(`${third}.pdf`));
    await expectRows(page, first!, `${first}.pdf`, `${second}.pdf`, `${third}.pdf`, 'short.txt');
    expect(await page.evaluate(CUT_NAMES)).toEqual([]);
    await inspect(page, 'long-names');
    await choose(page, 'short.txt', 'Move…');
    await page.getByRole('dialog').getByRole('button', { name: first! }).waitFor();
    expect(await page.evaluate(CUT_NAMES.replace('main', 'dialog'))).toEqual([]);
    await inspect(page, 'long-names-picker');
  });
});
