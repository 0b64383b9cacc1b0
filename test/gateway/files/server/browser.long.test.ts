/** What Chromium makes of tickets and of uploaded scripts. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { launchChromium } from '../../../../chaos/process/dashboard.ts';
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { requireTools } from '../../../support/tools.ts';
import { startListeners } from './listeners.ts';

const WORKER = `onactivate = () => clients.claim(); onfetch = (event) => event.respondWith(new Response('taken'))`;
const SVG = '<svg xmlns="http://www.w3.org/2000/svg"><script>document.documentElement.id = "ran"</script></svg>';

requireTools(['chromium'])('tickets in Chromium', () => {
  it('run no script, pass no service worker, and resume after their expiry', async () => {
    const { put, ticket, call, anna, gateway, page: origin, core, clock } = await startListeners();
    const browser = await launchChromium((step) => onTestFinished(async () => void (await step())));
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    await call('POST', '/v1/AUTH_demo/b', { ...anna, 'x-container-read': '.r:*' });
    await put('worker.js', WORKER, { 'content-type': 'text/javascript', 'service-worker-allowed': '/' });
    const runsScript = (url: string) =>
      page.goto(url).then(() => page.evaluate('document.documentElement.id === "ran"'));
    const path = '/v1/AUTH_demo/b/page';
    for (const type of ['image/svg+xml', 'text/html']) {
      await put('page', SVG, { 'content-type': type });
      expect(await runsScript((await ticket({ name: 'page', inline: true })).url)).toBe(false);
      expect([await runsScript(origin + path), await runsScript(gateway + path)]).toEqual([false, true]);
    }

    const register = (script: string, scope: string) =>
      page.evaluate(
        `navigator.serviceWorker.register('${script}', { scope: '${scope}' }).then(() => true, () => false)`,
      );
    const { url: ticketed } = await ticket({ name: 'worker.js', inline: true });
    for (const script of ['worker.js', '/v1%2FAUTH_demo%2Fb%2Fworker.js', ticketed])
      expect(await register(script, '/~ticket')).toBe(false);
    expect(await register('worker.js', './')).toBe(true);

    const content = randomBytes(8 << 20);
    await put('Ü; "x".bin', content);
    const read = vi.spyOn(core.data, 'read').mockImplementationOnce(async function* () {
      yield content.subarray(0, 4 << 20);
      await started;
      clock.advance(3_600_000);
      throw new ArchipelagoError('unavailable', 'the node fails');
    });
    const started = page.waitForEvent('download');
    await page.evaluate(`location.href = '${(await ticket({ name: 'Ü; "x".bin' })).url}'`);
    const download = await started;
    expect(readFileSync(await download.path()).equals(content)).toBe(true);
    expect(read.mock.calls.some(([, start]) => start > 0)).toBe(true);
    expect(download.suggestedFilename()).toBe('Ü; _x_.bin');
  }, 600_000);
});
