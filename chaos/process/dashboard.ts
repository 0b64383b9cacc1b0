/** Runs `archipelago dashboard`, and starts a Chromium that can reach only this host. Benchmarks can use both. */
import { type SpawnOptions, spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { type Browser, chromium } from 'playwright-core';
import type { Cluster } from './cluster.ts';
import type { AtEnd } from './ending.ts';

export interface RunningDashboard {
  /** Such as `http://127.0.0.1:41234`. */
  readonly origin: string;
  /** Returns an unused sign-in link. */
  link(): Promise<string>;
  stop(): Promise<void>;
}

export interface DashboardOptions {
  /** Further arguments, such as `--node n2`. */
  readonly args?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
}

export function runDashboard(
  atEnd: AtEnd,
  cluster: Pick<Cluster, 'launcher' | 'directory'>,
  { args = [], environment = {} }: DashboardOptions = {},
): Promise<RunningDashboard> {
  return startDashboard(atEnd, process.execPath, [cluster.launcher, 'dashboard', '--no-open', '--json', ...args], {
    cwd: dirname(cluster.directory),
    env: { ...process.env, ARCHIPELAGO_RUN_DIR: cluster.directory, ARCHIPELAGO_SOCKET: '', ...environment },
  });
}

async function startDashboard(atEnd: AtEnd, program: string, args: readonly string[], options: SpawnOptions) {
  const child = spawn(program, args, { ...options, stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  const stop = async () => {
    // A launcher passes this signal on to its child.
    child.kill('SIGTERM');
    await exited;
  };
  atEnd(stop);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const nextUrl = async (): Promise<string> => {
    const { value, done } = await lines.next();
    if (done) throw new Error('archipelago dashboard has exited');
    return JSON.parse(value).url;
  };
  const link = () => {
    child.stdin.write('\n');
    return nextUrl();
  };
  return { origin: new URL(await nextUrl()).origin, link, stop };
}

/** Names below `.test` resolve to `testAddress`, a loopback address. No other name resolves. */
export async function launchChromium(
  atEnd: AtEnd,
  testAddress = '127.0.0.1',
  executablePath = '/usr/bin/chromium',
): Promise<Browser> {
  const browser = await chromium.launch({
    executablePath,
    args: [
      `--host-resolver-rules=MAP *.test ${testAddress}, MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost`,
      '--no-proxy-server',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-gpu',
    ],
  });
  atEnd(() => browser.close());
  return browser;
}

/** Runs `dashboard` with the command of an installation. Throws unless it serves every file that its page names. */
export async function checkInstalledDashboard(atEnd: AtEnd, command: readonly string[], options: SpawnOptions) {
  const [program, ...args] = [...command, 'dashboard', '--no-open', '--json'];
  const { origin, stop } = await startDashboard(atEnd, program!, args, options);
  const urls: string[] = (await (await fetch(origin)).text()).match(/\.\/assets\/[^"]+/g) ?? [];
  const lacking = ['/main.js', '/icon.svg', '/main.css'].filter((file) => !urls.some((url) => url.endsWith(file)));
  for (const url of urls) {
    const response = await fetch(new URL(url, origin));
    if ((await response.text()) === '' || !response.ok) lacking.push(url);
  }
  await stop();
  if (lacking.length > 0) throw new Error(`the dashboard lacks ${lacking.join(', ')}`);
}
