/** A cluster whose store can be unmounted while it runs. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type Cluster, startCluster } from './cluster.ts';
import { objectAccount } from './object-account.ts';
import { run, runToEnd } from './processes.ts';
import { eventually, sleep } from './wait.ts';
import { Writer } from './writer.ts';

export async function startOnRemovableDisk(nodes: number, imageFile?: string) {
  let [device, path] = ['', ''];
  const mount = () => run('mount', [device, path]);
  const cluster = await startCluster({
    store: 'file',
    nodes,
    async prepare(directory, atEnd) {
      path = join(directory, 'store');
      mkdirSync(path);
      const image = imageFile ?? `${directory}.image`;
      await run('mke2fs', ['-q', '-t', 'ext4', image, '8G']);
      device = (await run('losetup', ['--find', '--show', image])).trim();
      atEnd(() => run('losetup', ['--detach', device]));
      await mount();
      atEnd(() => runToEnd('umount', ['--lazy', path]));
    },
  });
  return { cluster, path, mount, unmount: () => run('umount', ['--lazy', path]) };
}

/** Waits until the health report of a node has the text, or lacks it. */
export function healthSays(cluster: Cluster, text: string, isPresent = true, via = 'n1') {
  return eventually(`health ${isPresent ? 'reports' : 'clears'} "${text}"`, async () => {
    const report = await cluster.admin(via).call('GET', '/v1/health');
    return JSON.stringify(report).includes(text) === isPresent;
  });
}

/** Unmounts and mounts the store under writes and uploads, and verifies all of them after a crash. */
export async function remountUnderLoad(nodes: number, rounds: number) {
  const { cluster, path, mount, unmount } = await startOnRemovableDisk(nodes);
  const account = await objectAccount(cluster);
  const writers: Writer[] = [];
  for (const [seed, node] of cluster.names.entries()) {
    await cluster.createVolume(node, '32M', 'n1');
    writers.push(await Writer.start({ uri: cluster.uri(node, node), seed, requestsPerSecond: 100, zeroes: true }));
  }
  const uploads: Buffer[] = [];
  let isUploading = true;
  const uploading = (async () => {
    for (; isUploading; await sleep(50)) {
      const body = randomBytes(uploads.length % 2 === 0 ? 100 : 200_000);
      if ((await account.status('PUT', `box/${uploads.length}`, body)) === 201) uploads.push(body);
    }
  })();
  const progress = async () => {
    const goal = uploads.length + 3;
    await Promise.all(writers.map((writer) => writer.progress(30)));
    await eventually('uploads continue', () => uploads.length >= goal);
  };
  for (let round = 0; round < rounds; round++) {
    await progress();
    await unmount();
    const acknowledged = uploads.length;
    const snapshot = cluster.json('volume', 'snapshot', 'n1', `n1@${round}`);
    await healthSays(cluster, `${path} was unmounted`);
    expect(uploads.length).toBeLessThanOrEqual(acknowledged + 1);
    expect(readdirSync(path)).toEqual([]);
    await mount();
    await snapshot;
    await healthSays(cluster, 'store-failing', false);
  }
  await progress();
  isUploading = false;
  await Promise.all([uploading, ...writers.map((writer) => writer.pause())]);
  await cluster.killAll();
  await cluster.up();
  for (const writer of writers) {
    expect([writer.errors, writer.disconnects]).toEqual([[], 0]);
    await writer.verify();
  }
  for (const [index, body] of uploads.entries()) expect(body.equals(await account.read(`box/${index}`))).toBe(true);
  await unmount();
  expect(readdirSync(path)).toEqual([]);
  return { requests: writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0), uploads: uploads.length };
}
