/** The front across restarts of the data process. */
import { mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync, statSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { STORE_DESCRIPTOR_VARIABLE } from '../../../src/daemon/flags.ts';
import { Front } from '../../../src/daemon/front/front.ts';
import { endFront, FrontLink } from '../../../src/daemon/front/link.ts';
import type { Launch } from '../../../src/daemon/front/messages.ts';
import { isRunning, readPidFile } from '../../../src/daemon/processes.ts';
import { openPaths } from '../../blocker/support.ts';

const LONG_MS = 600_000;

async function startFront() {
  const directory = mkdtempSync(join(tmpdir(), 'front-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  let hasEnded = false;
  const end = () => {
    hasEnded = true;
  };
  const front = await Front.start({
    socketPath: join(directory, 'front.sock'),
    clock: systemClock,
    log: silentLog,
    end,
  });
  onTestFinished(() => front.close());
  const link = await FrontLink.open({
    config: { dataDirectory: directory },
    expected: true,
    clock: systemClock,
    log: silentLog,
  });
  const nbd = { socket: join(directory, 'nbd.sock'), access: { group: null, mode: 0o660 }, listen: null };
  const launch = async (keepMs = LONG_MS, environment = {}) => {
    const given: Launch = {
      nbd,
      entry: new URL('fake-data.ts', import.meta.url).href,
      execPath: process.execPath,
      execArgv: [],
      env: { ...process.env, ...environment },
      pidFile: join(directory, 'data.pid'),
      keepMs,
      storeDirectory: join(directory, 'not/yet'),
    };
    const { pid, port } = await link.launch(given);
    onTestFinished(() => port.close());
    const kill = async () => {
      process.kill(pid, 'SIGKILL');
      await new Promise((resolve) => port.once('disconnect', () => resolve(null)));
    };
    let gone = 0;
    port.on('message', () => gone++);
    /** Has each client passed back. Resolves, once the front holds them, to the data that they receive next. */
    const giveAway = async (...clients: readonly Socket[]) => {
      const answers = clients.map((client) => ask(client, 'g'));
      await expect.poll(() => gone, { timeout: 10_000 }).toBe(clients.length);
      return { answers: Promise.all(answers) };
    };
    return { pid, port, kill, giveAway };
  };
  return { directory, link, nbd, launch, hasEnded: () => hasEnded };
}

/** Resolves to the server's response, or to null if the connection has closed. */
function ask(client: Socket, text: string): Promise<string | null> {
  return new Promise((resolve) => {
    client.once('data', (bytes) => resolve(bytes.toString().trim()));
    client.once('close', () => resolve(null));
    client.write(text);
  });
}

/** The first data process must listen before a client can connect. */
async function attach(path: string): Promise<Socket> {
  for (;;) {
    const client = connect(path);
    const isConnected = await new Promise((resolve) =>
      client.once('connect', () => resolve(true)).once('error', () => resolve(false)),
    );
    client.on('error', () => undefined);
    onTestFinished(() => void client.destroy());
    if (isConnected) return client;
  }
}

it('a client that was passed back continues at the next data process; any other is disconnected', async () => {
  const { nbd, launch, directory } = await startFront();
  const first = await launch();
  const [moves, stays] = [await attach(nbd.socket), await attach(nbd.socket)];
  expect([await ask(moves, 'x'), await ask(stays, 'x')]).toEqual([`${first.pid}`, `${first.pid}`]);
  expect(readPidFile(join(directory, 'data.pid'))?.pid).toBe(first.pid);
  const { answers } = await first.giveAway(moves);
  const ended = new Promise((resolve) => stays.once('close', () => resolve('ended')));
  await first.kill();
  expect(await ended).toBe('ended');
  const early = await attach(nbd.socket);
  const second = await launch();
  moves.write('x');
  expect([await answers, await ask(early, 'x')]).toEqual([[`${second.pid}`], `${second.pid}`]);
  // The data process serves it, so the front has closed its copy.
  const over = new Promise((resolve) => moves.once('close', () => resolve('ended')));
  await second.kill();
  expect(await over).toBe('ended');
});

it("keeps one descriptor on the store's file system across crashes, and not after a clean stop", async () => {
  const { launch, directory } = await startFront();
  const inherited = (pid: number) => {
    const variables = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0');
    const fd = variables.find((each) => each.startsWith(STORE_DESCRIPTOR_VARIABLE))?.split('=')[1];
    return readlinkSync(`/proc/${pid}/fd/${fd}`);
  };
  const held = () => openPaths().filter((path) => [directory, join(directory, 'not/yet')].includes(path));
  const first = await launch();
  // A launch can return before the kernel has set up the environment of the new program.
  await expect.poll(() => inherited(first.pid), { timeout: 10_000 }).toBe(directory);
  mkdirSync(join(directory, 'not/yet'), { recursive: true });
  await first.kill();
  const second = await launch();
  await expect.poll(() => inherited(second.pid), { timeout: 10_000 }).toBe(directory);
  second.port.close();
  await expect.poll(held, { timeout: 10_000 }).toEqual([]);
  // Without a successor, it is closed when the clients are disconnected.
  await (await launch(1)).kill();
  await expect.poll(held, { timeout: 10_000 }).toEqual([]);
});

it('clients that a data process did not confirm wait for the next one', async () => {
  const { nbd, launch } = await startFront();
  const first = await launch();
  const clients = [await attach(nbd.socket), await attach(nbd.socket)];
  for (const client of clients) await ask(client, 'x');
  const { answers } = await first.giveAway(...clients);
  await first.kill();
  const stuck = await launch(LONG_MS, { STUCK: '1' });
  await new Promise((resolve) => setTimeout(resolve, 2000));
  await stuck.kill();
  const last = await launch();
  for (const client of clients) client.write('x');
  expect(await answers).toEqual([`${last.pid}`, `${last.pid}`]);
});

it('the next data process starts after the previous one has exited', async () => {
  const { launch, directory } = await startFront();
  const first = await launch();
  const identity = readPidFile(join(directory, 'data.pid'))!;
  const second = launch();
  first.port.close();
  await second;
  expect(isRunning(identity)).toBe(false);
});

it('clients are disconnected after the timeout, and new ones are then refused', async () => {
  const { nbd, launch } = await startFront();
  const first = await launch(50);
  const client = await attach(nbd.socket);
  await ask(client, 'x');
  const { answers } = await first.giveAway(client);
  await first.kill();
  expect(await answers).toEqual([null]);
  const refusal = new Promise((resolve) =>
    connect(nbd.socket).once('error', (error: NodeJS.ErrnoException) => resolve(error.code)),
  );
  expect(await refusal).toBe('ENOENT');
  const second = await launch();
  expect(await ask(await attach(nbd.socket), 'x')).toBe(`${second.pid}`);
});

it('the front admits only its owner, exits only for a stopped node, and ignores malformed input', async () => {
  const { launch, directory, hasEnded } = await startFront();
  expect(statSync(join(directory, 'front.sock')).mode & 0o777).toBe(0o600);
  for (const noise of ['{\n', '{}\n', '[1]\n']) await ask(await attach(join(directory, 'front.sock')), noise);
  const first = await launch();
  await expect(endFront(directory)).rejects.toMatchObject({ code: 'in-use' });
  await first.kill();
  // Retried until the front has seen that process exit.
  await expect.poll(() => endFront(directory).catch(() => null), { timeout: 10_000 }).toBe(process.pid);
  await expect.poll(hasEnded, { timeout: 10_000 }).toBe(true);
});
