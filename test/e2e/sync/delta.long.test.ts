/** `archipelago sync` on three nodes: the bytes on the wire after a small change, and after a kill. */
import type { ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, rmSync, writeSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { BLOCK_BYTES } from '../../../src/object-client/blocks.ts';
import { PARALLEL_BLOCKS } from '../../../src/object-client/sync/run.ts';
import { cli } from '../../gateway/cli/run.ts';
import { startCluster } from '../support/cluster.ts';
import { type CountingProxy, startCountingProxy } from '../support/counting-proxy.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run } from '../support/processes.ts';

const BLOCKS = 100;
const IMAGE_BYTES = BLOCKS * BLOCK_BYTES;
const OBJECT = 'object:/demo/images/disk.raw';

function writeBlocks(path: string, flags: 'w' | 'r+', indexes: Iterable<number>): void {
  const file = openSync(path, flags);
  for (const index of indexes) writeSync(file, randomBytes(BLOCK_BYTES), 0, BLOCK_BYTES, index * BLOCK_BYTES);
  closeSync(file);
}

daemonTest('sync transfers only changed blocks, and only the rest after a kill', async () => {
  const cluster = await startCluster();
  const cwd = dirname(cluster.directory);
  const { key } = await cluster.json<{ key: string }>('account', 'create', 'demo');
  const proxyAt = async (node: string) => {
    const created = await cluster.jsonVia<{ authUrl: string }>(node, 'account', 'create', `at-${node}`);
    return startCountingProxy(created.authUrl);
  };
  const [writer, reader] = [await proxyAt('n1'), await proxyAt('n2')];
  const start = (proxy: CountingProxy, args: string[], onStart: (child: ChildProcess) => void = () => undefined) => {
    proxy.bytes = 0;
    const env = { ST_AUTH: proxy.url, ST_USER: 'demo:admin', ST_KEY: key };
    return cli(['sync', ...args, '--json'], { cwd, env, onStart });
  };
  /** Returns the bytes on the wire as a fraction of the image. */
  const sync = async (proxy: CountingProxy, from: string, to: string) => {
    const { status, stderr, json } = await start(proxy, [from, to]);
    expect([status, stderr, json.files]).toEqual([0, '', 1]);
    expect(json.transferredBytes / proxy.bytes).toBeCloseTo(1, 1);
    console.log(`${from} -> ${to}: ${proxy.bytes} of ${IMAGE_BYTES} bytes`);
    return proxy.bytes / IMAGE_BYTES;
  };
  const resume = async (proxy: CountingProxy, from: string, to: string) => {
    const killed = await start(proxy, [from, to], (child) => {
      proxy.onData = () => void (proxy.bytes >= IMAGE_BYTES / 2 && child.kill('SIGKILL'));
    });
    proxy.onData = null;
    expect([killed.status, killed.stderr]).toEqual([null, '']);
    expect(readdirSync(cwd)).not.toContain(to);
    expect(await sync(proxy, from, to)).toBeLessThan(0.5 + (PARALLEL_BLOCKS + 1) / BLOCKS);
  };
  const compare = (a: string, b: string) => run('cmp', [a, b], { directory: cwd });

  writeBlocks(join(cwd, 'disk.raw'), 'w', Array(BLOCKS).keys());
  await resume(writer, 'disk.raw', OBJECT);
  await resume(reader, OBJECT, 'copy.raw');
  await compare('disk.raw', 'copy.raw');

  writeBlocks(join(cwd, 'disk.raw'), 'r+', [37]);
  expect(await sync(writer, 'disk.raw', OBJECT)).toBeLessThan(0.02);
  await cluster.json('gc', 'run', '--now');
  expect(await sync(reader, OBJECT, 'copy.raw')).toBeLessThan(0.02);
  await compare('disk.raw', 'copy.raw');

  rmSync(join(cwd, 'disk.raw'));
  await cluster.json('volume', 'clone', OBJECT, 'vm', '--account', 'demo');
  const guest = await NbdClient.connect(cluster.uri('vm', 'n3'));
  await guest.write(71 * BLOCK_BYTES + 8192, randomBytes(4096));
  await guest.close();
  await cluster.json('volume', 'snapshot', 'vm', 'monday');
  expect(await sync(reader, 'object:/demo/snapshots/monday', 'copy.raw')).toBeLessThan(0.02);
  expect((await start(reader, ['object:/demo/snapshots', 'all', '--dry-run'])).json).toMatchObject({ files: 1 });
  await cluster.json('volume', 'export', 'monday', join(cwd, 'export.raw'));
  await compare('export.raw', 'copy.raw');
});
