/** A block file of a snapshot that was never hashed loses its end. */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { scrub } from '../support/scrub.ts';

const MIB = 1 << 20;

requireTools(['qemu-io'])('a truncated block', () => {
  daemonTest('fails reads and checks, and is rescued only on request', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const io = (name: string, ...commands: string[]) => qemuIo(cluster.uri(name, 'n1'), ...commands);
    const [image, target] = ['image', 'target'].map((name) => join(temporaryDirectory(), name)) as [string, string];
    const service = await serveObjects(cluster, 'box');
    const download = (path: string, offset: number) => {
      const headers = { range: `bytes=${offset}-${offset + 4095}` };
      return requestObject(service, 0, path, { method: 'GET', headers, timeoutMs: 60_000 });
    };
    await cluster.json('volume', 'create', 'db', '--size', '8M', '--account', 'demo');
    await io('db', 'write -P 1 0 2M', 'write -P 2 4M 1M');
    await cluster.json('volume', 'snapshot', 'db', 'monday');
    const copying = { method: 'PUT', headers: { 'x-copy-from': '/snapshots/monday' }, timeoutMs: 60_000 };
    expect(await requestObject(service, 0, 'box/copy', copying)).toMatchObject({ status: 201 });
    await cluster.down();
    const [block] = filesBelow(join(cluster.directory, 'store/blocks')).sort() as [string];
    const whole = readFileSync(block);
    truncateSync(block, MIB);
    await cluster.up();

    for (const name of ['db', 'monday']) {
      await io(name, 'read -P 2 4M 1M', 'read -P 0 5M 3M');
      await expect(io(name, 'read 1M 4k')).rejects.toThrow(/Input\/output error/);
      expect((await cluster.cli(['volume', 'check', name])).stdout).toMatch(/block 0: .* is truncated/);
    }
    expect((await cluster.cli(['volume', 'export', 'monday', image])).status).toBe(1);
    expect((await scrub(cluster)).names).toEqual(expect.arrayContaining(['db', 'monday']));
    // Only the damage record fails a read of the part that the file still has.
    for (const path of ['snapshots/monday', 'box/copy']) {
      await expect.poll(() => download(path, 4 * MIB), { timeout: 60_000 }).toMatchObject({ status: 206 });
      await expect.poll(() => download(path, 0), { timeout: 10_000 }).toMatchObject({ status: 500 });
    }

    const rescued = Buffer.alloc(8 * MIB)
      .fill(1, 0, MIB)
      .fill(2, 4 * MIB, 5 * MIB);
    const sourceDamage = 'the block at byte 0 is on record as damaged';
    expect(await cluster.json('backup', 'create', 'db', '--to', target)).toMatchObject({ sourceDamage });
    const restore = ['backup', 'restore', 'latest:db', 'copy', '--from', target];
    expect((await cluster.cli(restore)).error).toMatchObject({ code: 'corrupt' });
    await cluster.json(...restore, '--i-accept-loss');
    await io('copy', 'read -P 1 0 1M', 'read -P 2 4M 1M');
    await cluster.json('volume', 'export', 'monday', image, '--i-accept-loss');
    expect(rescued.equals(readFileSync(image))).toBe(true);

    writeFileSync(block, whole);
    await cluster.json('scrub', 'accept', block);
    expect(await scrub(cluster)).toMatchObject({ ok: true });
    await io('db', 'read -P 1 0 2M', 'read -P 0 2M 2M');
  });

  daemonTest('has no recorded length at level 7, where an older node could shorten the file', async () => {
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--nodes', '1', '--keep-level');
    const snapshot = async (name: string) => {
      await qemuIo(cluster.uri('db', 'n1'), 'write 0 1M');
      await cluster.json('volume', 'snapshot', 'db', name);
    };
    const lengths = join(cluster.directory, 'store/lengths');
    await cluster.createVolume('db', '8M');
    await snapshot('before');
    await cluster.json('cluster', 'upgrade', '--finish');
    await snapshot('after');
    await cluster.down();
    expect(filesBelow(lengths)).toHaveLength(1);
  });
});
