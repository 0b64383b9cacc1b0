/** A clone keeps its partial blocks as long as its origin exists, so every reader of snapshots must compose them. */
import { createHash, randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum, qemuIo, temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const [KIB, MIB] = [1 << 10, 1 << 20];
const BLOCK = 4 * MIB;
const sha256 = (...parts: Buffer[]) => createHash('sha256').update(Buffer.concat(parts)).digest();

/** The Merkle hash of four blocks, none of which ends in a zero. */
function merkleHash(content: Buffer): string {
  const leaf = (index: number) => sha256(content.subarray(index * BLOCK, (index + 1) * BLOCK));
  return sha256(sha256(leaf(0), leaf(1)), sha256(leaf(2), leaf(3))).toString('hex');
}

requireTools(['qemu-io', 'nbdcopy'])('snapshots with partial blocks', () => {
  daemonTest('have the right hash, export, download and copy', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const service = await serveObjects(cluster, 'box');
    const request = async (method: string, path: string, headers = {}) => {
      const response = await requestObject(service, 0, path, { method, headers, timeoutMs: 60_000 });
      if (typeof response === 'string' || response.status >= 300) throw new Error(`${method} ${path} failed`);
      return response.body;
    };
    const file = join(temporaryDirectory(), 'disk.raw');
    const content = randomBytes(4 * BLOCK);
    for (let end = BLOCK; end <= content.length; end += BLOCK) content[end - 1] = 1;
    writeFileSync(file, content);
    await cluster.json('volume', 'import', file, 'origin');
    await cluster.json('volume', 'snapshot', 'origin', 'image');
    await cluster.json('volume', 'clone', 'image', 'vm', '--account', 'demo');
    const storedBytes = () =>
      readdirSync(join(cluster.directory, 'store/blocks'), { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).blocks * 512, 0);
    const before = storedBytes();

    /** Each change is an offset, a length and a byte. */
    const snapshotAfter = async (name: string, ...changes: [number, number, number][]) => {
      for (const [offset, length, byte] of changes) content.fill(byte, offset, offset + length);
      const commands = changes.map(([at, length, byte]) => `write ${byte ? `-P ${byte}` : '-z'} ${at} ${length}`);
      await qemuIo(cluster.uri('vm', 'n1'), ...commands);
      await cluster.json('volume', 'snapshot', 'vm', name);
      return { name, expected: Buffer.from(content) };
    };
    const snapshots = [
      await snapshotAfter('monday', [4 * KIB, 512, 1], [BLOCK - 512, 4 * KIB, 2], [2 * BLOCK, 130 * KIB, 0]),
      // The second snapshot shares one partial block with the first, and has new ones over the same bases.
      await snapshotAfter('tuesday', [8 * KIB, 512, 3], [MIB - 512, 4 * KIB, 4], [2 * BLOCK + 512, 512, 5]),
    ];

    for (const { name, expected } of snapshots) {
      expect(await cluster.json('volume', 'hash', name)).toMatchObject({ hash: merkleHash(expected) });
      await cluster.json('volume', 'export', name, `${file}.${name}`);
      expect(readFileSync(`${file}.${name}`).equals(expected), `export of ${name}`).toBe(true);
      await request('COPY', `snapshots/${name}`, { destination: `/box/${name}` });
      for (const path of [`snapshots/${name}`, `box/${name}`]) {
        expect((await request('GET', path)).equals(expected), path).toBe(true);
        const body = await request('GET', path, { range: 'bytes=4000-70000' });
        expect(body.equals(expected.subarray(4000, 70_001)), `a range of ${path}`).toBe(true);
      }
    }
    expect(storedBytes() - before, 'no block was completed').toBeLessThan(2 * MIB);

    // Only the copy keeps the bases now.
    for (const name of ['vm', 'monday', 'tuesday', 'origin', 'image']) await cluster.json('volume', 'rm', name);
    await cluster.json('gc', 'run', '--now');
    await cluster.json('volume', 'clone', 'object:/demo/box/tuesday', 'restored');
    expect(await checksum(cluster.uri('restored', 'n1'))).toBe(sha256(content).toString('hex'));
  });
});
