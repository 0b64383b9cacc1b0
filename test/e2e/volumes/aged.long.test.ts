/** A full volume gets a month of daily snapshots with scattered writes. Its blocks then have many source objects. */

import { createHash, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { allocatedBytes } from '../../../chaos/process/store-files.ts';
import { ACCOUNT_LABEL, Prng } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { backupsAt } from '../support/backups.ts';
import { checksum, qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';

const [KIB, MIB] = [1 << 10, 1 << 20];
const SIZE = 16 * MIB;
const PAGE = 4 * KIB;
const DIFF_UNIT = 64 * KIB;
const DAYS = 30;
const WRITES_A_DAY = 8;
const RECLAIMED = { timeout: 180_000, interval: 2000 };

const sha256 = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

/** The volume `vm`, with its expected content. */
class AgingVolume {
  readonly content = randomBytes(SIZE);
  /** By snapshot name. */
  readonly checksums = new Map<string, string>();
  private readonly cluster: Cluster;
  private readonly prng = new Prng(1);

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  static async create(cluster: Cluster): Promise<AgingVolume> {
    const volume = new AgingVolume(cluster);
    const file = join(temporaryDirectory(), 'disk.raw');
    writeFileSync(file, volume.content);
    await cluster.json('volume', 'import', file, 'vm');
    await cluster.migrate('vm', 'n2');
    return volume;
  }

  /** Each day has a snapshot, and then writes. Returns their offsets. */
  async age(days: number): Promise<number[]> {
    const written: number[] = [];
    for (let left = days; left > 0; left--) {
      const day = this.checksums.size + 1;
      await this.cluster.admin('n1').request('snapshotVolume', { name: 'vm', body: { name: `day${day}` } });
      this.checksums.set(`day${day}`, sha256(this.content));
      const offsets = Array.from({ length: WRITES_A_DAY }, () => this.prng.below(SIZE / PAGE) * PAGE);
      for (const offset of offsets) this.content.fill(day, offset, offset + PAGE);
      await qemuIo(this.cluster.uri('vm', 'n1'), ...offsets.map((offset) => `write -P ${day} ${offset} ${PAGE}`));
      written.push(...offsets);
    }
    return written;
  }

  /** The owner is only paused, so its successor must fence the objects of the last day. */
  async failOver(): Promise<void> {
    await this.cluster.migrate('vm', 'n2');
    await this.age(1);
    this.cluster.signal('n2', 'SIGSTOP');
    await this.expectCurrent();
    await this.age(1);
    this.cluster.signal('n2', 'SIGCONT');
    await this.cluster.ready('n2');
    expect(await this.cluster.owner('vm')).not.toBe('n2');
  }

  async expectCurrent(name = 'vm'): Promise<void> {
    expect(await checksum(this.cluster.uri(name, 'n1')), name).toBe(sha256(this.content));
  }

  async expectSnapshots(): Promise<void> {
    for (const [name, expected] of this.checksums)
      expect(await checksum(this.cluster.uri(name, 'n3')), name).toBe(expected);
  }
}

async function remove(cluster: Cluster, ...names: string[]): Promise<void> {
  for (const name of names)
    await cluster.admin('n1').request('removeVolume', { name, query: { permanent: true, ifExists: true } });
}

requireTools(['qemu-io', 'nbdcopy'])('an aged volume', () => {
  daemonTest('keeps its data through a takeover, GC, backups, a revert, a shrink and a copy to an object', async () => {
    const cluster = await startCluster();
    const api = cluster.admin('n1').request;
    const service = await serveObjects(cluster, 'box');
    const volume = await AgingVolume.create(cluster);
    await api('labelVolume', { name: 'vm', body: { [ACCOUNT_LABEL]: 'demo' } });
    const backups = backupsAt(cluster.admin('n1'));
    await volume.age(18);
    await backups.roundTrip('vm');
    await volume.failOver();
    const contentOfDay21 = Buffer.from(volume.content);
    const written = await volume.age(DAYS - 20);
    await cluster.json('gc', 'run', '--now');
    await volume.expectSnapshots();

    // A diff also lists the data that folds have moved, but never more than was written since the import.
    const { extents } = await api('diffVolume', { name: 'day21', query: { to: 'vm' } });
    const isListed = (at: number) =>
      extents.some(({ offset, length, zero }) => !zero && offset <= at && at < offset + length);
    expect(written.filter((offset) => !isListed(offset))).toEqual([]);
    expect(extents.reduce((sum, { length }) => sum + length, 0)).toBeLessThanOrEqual(DAYS * WRITES_A_DAY * DIFF_UNIT);
    await volume.expectCurrent((await backups.roundTrip('vm')).id);

    await api('revertVolume', { name: 'vm', body: { snapshot: 'day21' } });
    contentOfDay21.copy(volume.content);
    await volume.expectCurrent();
    await volume.age(3);
    const shrunkSize = 9 * MIB + 512;
    await api('resizeVolume', { name: 'vm', body: { size: shrunkSize, shrink: true } });
    await api('resizeVolume', { name: 'vm', body: { size: SIZE } });
    volume.content.fill(0, shrunkSize);
    await volume.expectCurrent();

    const copy = { method: 'COPY', headers: { destination: '/box/copy' }, timeoutMs: 60_000 };
    expect(await requestObject(service, 0, 'snapshots/day30', copy)).toMatchObject({ status: 201 });
    // Only the object keeps the sources now.
    await remove(cluster, ...(await api('listVolumes', { query: {} })).map(({ name }) => name));
    await cluster.json('gc', 'run', '--now');
    const download = await requestObject(service, 2, 'box/copy', { method: 'GET', timeoutMs: 60_000 });
    expect(typeof download === 'string' ? download : sha256(download.body)).toBe(volume.checksums.get('day30'));
    await cluster.json('volume', 'clone', 'object:/demo/box/copy', 'clone');
    expect(await checksum(cluster.uri('clone', 'n2'))).toBe(volume.checksums.get('day30'));
  });

  daemonTest('takes about the space of its writes, and returns it when its snapshots are removed', async () => {
    const cluster = await startCluster({ store: 'file' });
    const storedBytes = async () => {
      await cluster.json('gc', 'run', '--now');
      return ['blocks', 'pages'].reduce((sum, kind) => sum + allocatedBytes(join(cluster.directory, 'store', kind)), 0);
    };
    const volume = await AgingVolume.create(cluster);
    const before = await storedBytes();
    await volume.age(DAYS - 2);
    await volume.failOver();
    const writtenBytes = DAYS * WRITES_A_DAY * PAGE;
    const addedBytes = (await storedBytes()) - before;
    expect(addedBytes).toBeGreaterThan(0.9 * writtenBytes);
    expect(addedBytes).toBeLessThan(4 * writtenBytes);

    await remove(cluster, ...volume.checksums.keys());
    // A block becomes one object again once nothing else uses its sources.
    await expect.poll(storedBytes, RECLAIMED).toBeLessThan(before + writtenBytes / 4);
    await volume.expectCurrent();
    await remove(cluster, 'vm');
    await expect.poll(storedBytes, RECLAIMED).toBe(0);
  });
});
