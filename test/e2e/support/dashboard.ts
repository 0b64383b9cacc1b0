/** Runs `archipelago dashboard`, and starts a Chromium that can reach only this host. Benchmarks can use both. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { type Browser, chromium } from 'playwright-core';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import type { AtEnd } from '../../../chaos/process/ending.ts';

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

export async function runDashboard(
  atEnd: AtEnd,
  cluster: Pick<Cluster, 'launcher' | 'directory'>,
  { args = [], environment = {} }: DashboardOptions = {},
): Promise<RunningDashboard> {
  const child = spawn(process.execPath, [cluster.launcher, 'dashboard', '--no-open', '--json', ...args], {
    cwd: dirname(cluster.directory),
    env: { ...process.env, ARCHIPELAGO_RUN_DIR: cluster.directory, ARCHIPELAGO_SOCKET: '', ...environment },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const stop = async () => {
    child.kill('SIGKILL');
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

/** Names below `.test` resolve to 127.0.0.1, and no other name resolves. */
export async function launchChromium(atEnd: AtEnd): Promise<Browser> {
  const browser = await chromium.launch({
    executablePath: '/usr/bin/chromium',
    args: [
      '--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost',
      '--no-proxy-server',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-gpu',
    ],
  });
  atEnd(() => browser.close());
  return browser;
}
