/** Measures when Chromium paints the first row of a table. */
import type { Page } from 'playwright-core';

const TIMEOUT_MS = 300_000;
/** The browser discards the previous page in this time. */
export const SETTLE_MS = 500;

/** Defines `painted(name)`, which resolves to the time of the first frame in which `selector` has that text. */
export const paintedScript = (selector: string, firstName: string) => `
  window.painted = (name) => new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error(name + ' did not become the first row')), ${TIMEOUT_MS});
    const observer = new MutationObserver(() => {
      if (document.querySelector('${selector}')?.textContent !== name) return;
      observer.disconnect();
      // A task that an animation frame queues runs after that frame is painted.
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
    });
    observer.observe(document, { subtree: true, childList: true });
  });
  window.firstRows = painted('${firstName}');
  for (const type of ['input', 'click'])
    addEventListener(type, (event) => { window.inputMs = event.timeStamp; }, true);
`;

export async function loadMs(page: Page, url: string): Promise<number> {
  // A change of the fragment alone would not load the page.
  await page.goto('about:blank');
  await page.waitForTimeout(SETTLE_MS);
  await page.goto(url);
  return page.evaluate<number>('firstRows');
}
