/** Public links in Chromium: what opens, and what must not run. */
import { expect, it, onTestFinished } from 'vitest';
import { launchChromium } from '../../../chaos/process/dashboard.ts';
import { startGateway } from '../../object-client/support.ts';
import { requireTools } from '../../support/tools.ts';

const TEXT = 'Καλημέρα, café';
const SCRIPT = '<script>document.documentElement.setAttribute("id", "ran")</script>';
const SVG = `<svg xmlns="http://www.w3.org/2000/svg">${SCRIPT}</svg>`;
/** Records a video with one frame. */
const RECORD = `new Promise((resolve) => {
  const canvas = document.createElement('canvas');
  const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: 'video/webm' });
  const parts = [];
  setInterval(() => canvas.getContext('2d').fillRect(0, 0, 300, 150), 20);
  recorder.ondataavailable = ({ data }) => parts.push(data) && new Blob(parts).size > 1000 && recorder.stop();
  recorder.onstop = async () => resolve([...new Uint8Array(await new Blob(parts).arrayBuffer())]);
  recorder.start(100);
})`;

/** One second of silence, at 8 kHz. */
const SOUND = Buffer.concat([
  Buffer.from('52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000', 'hex'),
  Buffer.alloc(8000, 128),
]);

requireTools(['chromium'])('a folder link in Chromium', () => {
  it('opens text, images, PDF, sound and video, downloads the rest, and runs no script', async () => {
    const { store, request, sessionOf } = await startGateway();
    const browser = await launchChromium((step) => onTestFinished(async () => void (await step())));
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    await page.setContent('<h1>A page</h1>');
    await store({
      'trip/notes & plans/día #1.txt': TEXT,
      'trip/a.png': await page.screenshot(),
      'trip/a.pdf': await page.pdf(),
      'trip/a.wav': SOUND,
      'trip/a.webm': Buffer.from(await page.evaluate<number[]>(RECORD)),
      'trip/a.zip': 'data',
    });
    await request('POST', 'box/trip?update', undefined, { 'x-object-public': 'folder; expires-after=86400' });
    const [{ x_object_public: link }] = JSON.parse(String((await request('GET', 'box?public&format=json')).body));
    const url = new URL(new URL(link).pathname, sessionOf().environment.ST_AUTH).href;
    const open = async (...names: string[]) => {
      await page.goto(url);
      for (const name of names) await page.getByRole('link', { name, exact: true }).click();
    };
    const poll = (script: string) => expect.poll(() => page.evaluate(script), { timeout: 60_000, message: script });
    await open('notes & plans', 'día #1.txt');
    await poll('document.body.innerText').toBe(TEXT);
    await open('a.png');
    await poll('document.images[0].naturalWidth').toBeGreaterThan(0);
    for (const name of ['a.wav', 'a.webm']) {
      await open(name);
      await poll('document.querySelector("video").readyState').toBeGreaterThan(1);
    }
    await open('a.pdf');
    const viewer = () => page.frames().find((frame) => frame.url().startsWith('chrome-extension:'));
    const pageCount = async () => viewer()?.locator('#pagelength').textContent();
    await expect.poll(pageCount, { timeout: 120_000 }).toBe('1');
    const [download] = await Promise.all([page.waitForEvent('download'), open('a.zip')]);
    expect([download.suggestedFilename(), await download.failure()]).toEqual(['a.zip', null]);

    const types = ['text/html', 'image/svg+xml', 'audio/wav, text/html', 'video/webm;a=b,image/svg+xml', 'image/png'];
    for (const [index, type] of [...types, 'application/pdf, text/html'].entries()) {
      await request('PUT', `box/trip/${index}`, SVG, { 'content-type': type });
      await page.goto(`${url}/${index}`);
      expect(await page.evaluate('document.documentElement.id'), type).toBe('');
    }
  }, 300_000);
});
