/** Moves between a replicated and an erasure-coded pool. `ceph-20` runs this file again. */
import { beforeAll, describe, expect, it } from 'vitest';
import { deletePool } from '../../../chaos/ceph/class-pools.ts';
import type { CephCluster } from '../../../chaos/ceph/cluster.ts';
import { type TracedOperation, traceOsds } from '../../../chaos/ceph/trace.ts';
import { crashesOf } from '../../../chaos/process/node-logs.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { SEED } from '../../support/seed.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { BLOCK, type ClassName, ClassSite, startClassCeph } from '../support/class-site.ts';
import { contentAt, firstDifference, sectorsFor } from '../support/content.ts';
import { eventually, sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const TIMEOUT = { timeout: 20 * 60_000 };
const BLOCKS = 64;
const SIZE = BLOCKS * BLOCK;
const SNAPSHOTS = 24;
/** All faults of one direction fit into a move at this rate. */
const SLOW_RATE = 64 << 10;
const STALE_RATE = 1 << 20;
const GUEST = { seed: SEED, maxBytes: 128 << 10, queueDepth: 4, requestsPerSecond: 40, zeroes: true };
const ECANCELED = -125;

const isOnBlock = ({ object }: TracedOperation) => object.startsWith('block.');

/** A volume `disk` in the class `fast`, with snapshots and a clone `vm`. Both have a guest at n1. */
class Family {
  readonly site: ClassSite;
  readonly snapshots = new Map<string, Uint32Array>();
  readonly writers: Writer[] = [];

  constructor(site: ClassSite) {
    this.site = site;
  }

  async create(snapshots: number): Promise<void> {
    const { site } = this;
    await site.createVolume('disk', SIZE, 'fast');
    const client = await NbdClient.connect(site.uri('disk'));
    await client.write(0, sectorsFor(1, 0, SIZE)).finally(() => client.close());
    const options = { ...GUEST, sequence: { next: 2 } };
    const disk = await Writer.attach({ ...options, uri: site.uri('disk'), content: await contentAt(site.uri('disk')) });
    for (let number = 0; number < snapshots; number++) {
      disk.resume();
      await disk.progress(10);
      await disk.pause();
      await site.admin.request('snapshotVolume', { name: 'disk', body: { name: `disk@${number}` } });
      this.snapshots.set(`disk@${number}`, disk.content.slice());
    }
    const origin = `disk@${snapshots >> 1}`;
    await site.admin.request('cloneSnapshot', { name: origin, body: { name: 'vm', class: 'default' } });
    const content = this.snapshots.get(origin)!;
    const vm = await Writer.attach({ ...options, seed: SEED + 1, requestsPerSecond: 5, uri: site.uri('vm'), content });
    this.writers.push(disk, vm);
    for (const writer of this.writers) writer.resume();
  }

  /** Restarts the nodes without caches, and compares all data. */
  async verify(): Promise<void> {
    const { site } = this;
    for (const writer of this.writers) await writer.stop();
    expect(this.writers.flatMap(({ errors, disconnects }) => [errors, disconnects])).toEqual([[], 0, [], 0]);
    site.configure({ store: { cacheBytes: 0 }, volume: { readAheadBytes: 0 } });
    await site.cluster.killAll();
    await site.cluster.up();
    for (const writer of this.writers) await writer.verify();
    for (const [name, content] of this.snapshots)
      expect(firstDifference(await contentAt(site.uri(name)), content), name).toBeNull();
    expect(crashesOf(site.cluster)).toEqual([]);
  }
}

/** Injects faults during the moves of `disk`. n2 is the leader and n3 the owner before each, so n1 keeps the guests. */
class Faults {
  readonly counts: Record<string, number> = {};
  private readonly site: ClassSite;
  private readonly guest: Writer;

  constructor({ site, writers }: Family) {
    this.site = site;
    this.guest = writers[0]!;
  }

  async moveUnderFaults(className: ClassName): Promise<void> {
    const { site } = this;
    const { cluster } = site;
    await this.assignRoles();
    await site.beginMove('disk', className, SLOW_RATE);
    await this.inject('moverKills', async (mover) => void process.kill(mover, 'SIGKILL'));
    await this.inject('moverPauses', async (mover) => {
      process.kill(mover, 'SIGSTOP');
      await this.guest.progress(80);
      process.kill(mover, 'SIGCONT');
    });
    for (const [role, node] of Object.entries({ owner: 'n3', leader: 'n2' })) {
      await this.inject(`${role}Kills`, async () => {
        await cluster.kill(node);
        await this.waitForFailover(node);
        await cluster.start(node);
      });
      await this.inject(`${role}Pauses`, async () => {
        cluster.signal(node, 'SIGSTOP');
        await this.waitForFailover(node);
        cluster.signal(node, 'SIGCONT');
      });
    }
    await this.waitForCopies();
    await site.move('disk', className);
  }

  /** Returns the number of deletions that Ceph has refused the stale mover. */
  async overtakeMover(there: ClassName, back: ClassName): Promise<number> {
    const { site, guest } = this;
    await this.assignRoles();
    await site.beginMove('disk', there, STALE_RATE);
    await this.waitForCopies();
    const mover = await this.findMover();
    site.cluster.signal('n2', 'SIGSTOP');
    await this.waitForFailover('n2');
    await site.move('disk', there);
    await site.move('disk', back);
    const trace = await traceOsds(site.ceph.confFile, async (read) => {
      // Its control process would kill it, and stays paused.
      process.kill(mover, 'SIGCONT');
      let before = 0;
      await eventually('the stale mover has become idle', async () => {
        await sleep(4000);
        const count = (await read()).filter(({ result }) => result === ECANCELED).length;
        const isIdle = count > 0 && count === before;
        before = count;
        return isIdle;
      });
    });
    site.cluster.signal('n2', 'SIGCONT');
    await site.cluster.ready();
    await guest.progress(20);
    return trace.filter(({ steps, result }) => result === ECANCELED && steps.includes('delete')).length;
  }

  private async inject(name: string, fault: (mover: number) => Promise<void>): Promise<void> {
    await this.assignRoles();
    await this.waitForCopies();
    await fault(await this.findMover());
    this.counts[name] = (this.counts[name] ?? 0) + 1;
    await this.guest.progress(20);
  }

  private async assignRoles(): Promise<void> {
    const { cluster, admin } = this.site;
    const succeeds = (request: Promise<unknown>) => request.then(Boolean, () => false);
    await cluster.ready();
    if ((await cluster.leader('n1')) !== 'n2')
      await eventually('n2 leads', () => succeeds(admin.request('transferLeader', { body: { to: 'n2' } })));
    await eventually('n3 owns the volume', () => succeeds(cluster.migrate('disk', 'n3')));
  }

  /** The move must resume by itself, and must not have ended. */
  private async waitForCopies(): Promise<void> {
    const first = await this.site.waitForMove('disk', 'has started', ({ progress }) => progress !== null);
    const isCopying = ({ progress, state }: typeof first) =>
      state !== 'running' || ![undefined, 0, first.progress!.movedBytes].includes(progress?.movedBytes);
    expect(await this.site.waitForMove('disk', 'copies', isCopying)).toMatchObject({ state: 'running' });
  }

  private findMover(): Promise<number> {
    const { cluster } = this.site;
    return eventually(
      'n2 has a mover',
      () => cluster.processesOf('n2').find(({ commandLine }) => commandLine.includes('/job/main.ts\0move\0'))?.pid,
    );
  }

  private async waitForFailover(node: string): Promise<void> {
    const { cluster } = this.site;
    await eventually('another node leads', async () => ![null, node].includes(await cluster.leaderOf(['n1'])));
    await this.guest.progress(20);
  }
}

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('moves between classes', () => {
  let ceph: CephCluster;

  beforeAll(async () => {
    ceph = await startClassCeph();
  }, TIMEOUT.timeout);

  describe.each(['encrypted', 'plain'])('in a store that is %s', (kind) => {
    it('survive kills and pauses of movers, leaders and owners', TIMEOUT, async ({ annotate }) => {
      const site = await ClassSite.start(ceph, 3, kind === 'encrypted');
      const family = new Family(site);
      await family.create(SNAPSHOTS);
      const faults = new Faults(family);
      await faults.moveUnderFaults('cold');
      expect((await site.countBlocks()).duplicates).toEqual([]);
      await faults.moveUnderFaults('fast');
      expect((await site.countBlocks()).duplicates).toEqual([]);
      const refusedDeletions = await faults.overtakeMover('cold', 'fast');
      expect(refusedDeletions).toBeGreaterThan(0);
      const blocks = await site.countBlocks();
      await family.verify();
      expect(blocks.duplicates).toEqual([]);
      expect(blocks.cold, 'only overwritten blocks wait for GC there').toBeLessThan(blocks.fast / 4);
      for (const name of ['disk', 'vm'])
        expect(await site.cluster.json('volume', 'check', name)).toMatchObject({ ok: true });
      const requests = family.writers.map(({ acknowledged }) => acknowledged);
      await annotate(`measured: ${JSON.stringify({ kind, ...faults.counts, refusedDeletions, requests, blocks })}`);
    });

    it('leave nothing in the old pool, and a read takes one operation', TIMEOUT, async ({ annotate }) => {
      const site = await ClassSite.start(ceph, 1, kind === 'encrypted');
      const family = new Family(site);
      await family.create(4);
      const { report } = await site.move('disk', 'cold');
      await site.admin.request('removeClass', { name: 'fast', query: {} });
      await deletePool(ceph, site.pools.fast);
      for (const writer of family.writers) await writer.progress(10);
      await family.verify();

      // The verification has left hints.
      await site.cluster.down();
      await site.cluster.up();
      const operations: Record<string, { reads: number; others: TracedOperation[] }> = {};
      for (const name of ['disk', 'disk@0']) {
        const client = await NbdClient.connect(site.uri(name));
        let reads = 0;
        const trace = await traceOsds(ceph.confFile, async () => {
          // In an order that is no stream. A block that the guest has zeroed may need no operation.
          for (let step = 0; step < BLOCKS; step++)
            if ((await client.read(((step * 37) % BLOCKS) * BLOCK, 512)).some(Boolean)) reads++;
        });
        await client.close();
        const onBlocks = trace.filter(isOnBlock);
        const others = onBlocks.filter(({ steps, result }) => result < 0 || !steps.includes('read'));
        const hits = onBlocks.length - others.length;
        // This allows for one search of both pools. A snapshot's reader needs one for each generation.
        expect(others.length, JSON.stringify(others)).toBeLessThanOrEqual(2);
        expect(hits).toBeGreaterThanOrEqual(reads);
        expect(hits).toBeLessThanOrEqual(BLOCKS);
        operations[name] = { reads: hits, others };
      }
      await annotate(`measured: ${JSON.stringify({ kind, moved: report!.movedBlocks, reads: BLOCKS, operations })}`);
    });
  });
});
