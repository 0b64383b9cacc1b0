/** Debian's Firefox, driven by WebDriver BiDi. It can reach only the given loopback origins. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream';
import { atTestEnd } from './processes.ts';
import { writeLocalFiles } from './uploads.ts';
import { eventually } from './wait.ts';

export const FIREFOX_TOOLS = ['root', 'ip', 'firefox-esr'];

const HOST = join(import.meta.dirname, '../../support/fixtures/firefox-host.ts');
const TIMEOUT_MS = 90_000;
/** The end of the namespace's first process ends all others. */
const ISOLATION = ['--net', '--pid', '--mount-proc', '--kill-child'];

function startDriver(profile: string, ports: readonly string[]) {
  for (const port of ports) {
    const relay = createServer((socket) => pipeline(socket, connect(Number(port), '127.0.0.1'), socket, () => {}));
    relay.listen(join(profile, port));
    atTestEnd(() => relay.close());
  }
  const host = spawn('unshare', [...ISOLATION, process.execPath, HOST, profile, ...ports], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(host, 'exit');
  atTestEnd(() => host.stdin.end() && exited);
  const lines = createInterface(host.stdout)[Symbol.asyncIterator]();
  return async (method: string, params: object) => {
    host.stdin.write(`${JSON.stringify({ id: 1, method, params })}\n`);
    const { value = '{"message": "Firefox has exited"}' } = await lines.next();
    const { type, result, message } = JSON.parse(value);
    if (type !== 'success') throw new Error(`${method}: ${message}`);
    return result;
  };
}

/** Elements are named by XPath, and each action waits for its element. */
export async function openFirefox(url: string, origins: readonly string[]) {
  const path = writeLocalFiles({ 'Downloads/': '' });
  const call = startDriver(
    path(''),
    origins.map((origin) => new URL(origin).port),
  );
  await call('session.new', { capabilities: {} });
  const { context } = await call('browsingContext.create', { type: 'tab' });
  await call('browsingContext.navigate', { context, url, wait: 'complete' });
  const evaluate = async (expression: string) =>
    (await call('script.evaluate', { expression, target: { context }, awaitPromise: true })).result?.value;
  const find = async (value: string): Promise<object> => {
    const locate = async () =>
      (await call('browsingContext.locateNodes', { context, locator: { type: 'xpath', value } })).nodes[0];
    await eventually(`the page has ${value}`, locate, TIMEOUT_MS).catch(async (cause) => {
      throw new Error(`the page shows: ${await evaluate('document.body.innerText')}`, { cause });
    });
    return locate();
  };
  const perform = (type: string, actions: object[]) =>
    call('input.performActions', { context, actions: [{ type, id: type, actions }] });
  const click = async (xpath: string) =>
    perform('pointer', [
      { type: 'pointerMove', x: 0, y: 0, origin: { type: 'element', element: await find(xpath) } },
      { type: 'pointerDown', button: 0 },
      { type: 'pointerUp', button: 0 },
    ]);
  return {
    downloads: path('Downloads'),
    find,
    click,
    async type(xpath: string, text: string) {
      await click(xpath);
      await perform(
        'key',
        [...text].flatMap((value) => ['keyDown', 'keyUp'].map((type) => ({ type, value }))),
      );
    },
    setFiles: async (xpath: string, files: string[]) =>
      call('input.setFiles', { context, element: await find(xpath), files }),
  };
}
