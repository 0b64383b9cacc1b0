/** A class whose pool is full, stalled, deleted or unsuitable. `ceph-20` runs this file again. */
import { beforeAll, expect, it } from 'vitest';
import { createClassPools, deletePool } from '../../../chaos/ceph/class-pools.ts';
import { type CephCluster, CLASS_POOLS, ceph, createErasureCodedPool } from '../../../chaos/ceph/cluster.ts';
import { crashesOf } from '../../../chaos/process/node-logs.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { SEED } from '../../support/seed.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { BLOCK, type ClassName, ClassSite, startClassCeph } from '../support/class-site.ts';
import { startCluster } from '../support/cluster.ts';
import { contentAt, firstDifference, sectorsFor } from '../support/content.ts';
import { finding, problems } from '../support/doctor.ts';
import { eventually, sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const TIMEOUT = { timeout: 20 * 60_000 };
const MIB = 1 << 20;
const SIZE = 32 * BLOCK;
/** Half of it is for overlays. The quarter of those that a class must leave is twice the smallest limit of a log. */
const LOG_BYTES = 2 * MIB;
const GUEST = { seed: SEED, maxBytes: 16 << 10, queueDepth: 8, requestsPerSecond: 100 };
const STOP_WITHIN_MS = 60_000;

/** One node with a guest in the class `cold`, and one in the class that fails. */
class Outage {
  readonly figures: Record<string, number> = {};
  private readonly site: ClassSite;
  private readonly bad: ClassName;
  private readonly pool: string;
  private good!: Writer;
  private victim!: Writer;
  private image!: Uint32Array;

  constructor(site: ClassSite, bad: ClassName) {
    this.site = site;
    this.bad = bad;
    this.pool = site.pools[bad];
  }

  async prepare(): Promise<void> {
    const { site, bad } = this;
    for (const [name, className] of Object.entries({ image: 'cold', leaver: bad } as const)) {
      await site.createVolume(name, SIZE, className);
      const client = await NbdClient.connect(site.uri(name));
      await client.write(0, sectorsFor(1, 0, SIZE)).finally(() => client.close());
    }
    this.image = await contentAt(site.uri('image'));
    // Its first read after a start searches all pools.
    const other = bad === 'default' ? 'fast' : 'default';
    await site.admin.request('cloneVolume', { name: 'image', body: { name: 'clone', class: other } });
    await site.createVolume('good', SIZE, 'cold');
    await site.createVolume('victim', SIZE, bad);
    site.configure({ volume: { writeLogBytes: LOG_BYTES } });
    await site.cluster.down();
    await site.cluster.up();
    // A small log takes only writes to a few blocks.
    this.good = await Writer.attach({ ...GUEST, region: { start: 0, end: 8 * BLOCK }, uri: site.uri('good') });
    this.victim = await Writer.attach({ ...GUEST, requestsPerSecond: 400, uri: site.uri('victim') });
  }

  async fill(): Promise<void> {
    const { site, bad, pool } = this;
    await this.withFullLog(async () => {
      await site.osdPool('set-quota', pool, 'max_bytes', '4096');
      const isFull = async () => new RegExp(`'${pool}'.*full_quota`).test(await site.osdPool('ls', 'detail'));
      await eventually('the pool is full', isFull);
    });
    await this.expectIsolation('full', `Ceph's pool '${pool}'`);
    expect((await site.move('leaver', 'cold')).report).toMatchObject({ movedBytes: SIZE, staying: [] });
    await site.beginMove('leaver', bad);
    const { progress } = await site.waitForMove('leaver', 'waits', (move) => Boolean(move.progress?.waiting));
    expect(progress!.waiting).toMatch(/free space|quota/);
    await site.osdPool('set-quota', pool, 'max_bytes', '0');
    expect((await site.finishMove('leaver')).report).toMatchObject({ movedBytes: SIZE, staying: [] });
    expect(firstDifference(await contentAt(site.uri('leaver')), this.image)).toBeNull();
    await this.victim.verifyAndReattach();
  }

  async stall(): Promise<void> {
    const { site, pool } = this;
    // Three OSDs cannot provide four replicas.
    await site.osdPool('set', pool, 'size', '4');
    await this.withFullLog(() => site.osdPool('set', pool, 'min_size', '4'));
    await this.expectIsolation('stalled', `the class '${this.bad}'`);
    await site.osdPool('set', pool, 'min_size', '2');
    await this.victim.verifyAndReattach();
  }

  async delete(): Promise<void> {
    await this.withFullLog(() => deletePool(this.site.ceph, this.pool));
    await this.expectIsolation('deleted', `class '${this.bad}'`);
    await this.good.stop();
    this.figures['requests'] = this.good.acknowledged;
    expect(crashesOf(this.site.cluster)).toEqual([]);
  }

  /** The victim is the only writer, so its log may take all of the node's memory. */
  private async withFullLog(fault: () => Promise<unknown>): Promise<void> {
    this.victim.resume();
    const isFull = async () => (await this.site.readMetric('write_log_held_bytes')) >= LOG_BYTES / 4;
    await eventually("the victim's log is full", isFull);
    await fault();
  }

  private async expectIsolation(fault: string, subject: string): Promise<void> {
    const { site, good, figures } = this;
    const { cluster } = site;
    const countLogged = () => site.readMetric('write_log_writes_total');
    await eventually('the victim logs no more', async () => {
      const before = await countLogged();
      await sleep(2000);
      return (await countLogged()) === before;
    });
    figures[`${fault}HeldBytes`] = await site.readMetric('write_log_held_bytes');
    const logged = await countLogged();
    good.resume();
    await good.progress(300);
    await eventually('the other class logs', async () => (await countLogged()) > logged + 100);
    await site.admin.request('snapshotVolume', { name: 'good', body: { name: `good@${fault}` } });
    await good.pause();
    expect(good.errors).toEqual([]);

    // The second stop has a search in flight that the stalled pool does not answer.
    for (let restart = 0; restart < (fault === 'stalled' ? 2 : 1); restart++) {
      this.victim.expectTheEnd();
      const beganMs = performance.now();
      await cluster.terminate('n1');
      const stopMs = Math.round(performance.now() - beganMs);
      figures[`${fault}StopMs${restart}`] = stopMs;
      expect(stopMs).toBeLessThan(STOP_WITHIN_MS);
      await cluster.up();
      expect(firstDifference(await contentAt(site.uri('clone')), this.image)).toBeNull();
    }
    await good.verifyAndReattach();
    good.resume();
    await good.progress(100);
    await good.pause();
    expect([good.errors, good.disconnects]).toEqual([[], 0]);
    expect(await problems(cluster)).toContainEqual(finding('error', 'ceph', subject));
  }
}

requireTools([...CEPH_TOOLS, 'ceph-mgr'])('a class', () => {
  let cephCluster: CephCluster;

  beforeAll(async () => {
    cephCluster = await startClassCeph();
  }, TIMEOUT.timeout);

  it.for([
    { bad: 'default', kind: 'encrypted' },
    { bad: 'fast', kind: 'plain' },
    { bad: 'default', kind: 'plain' },
    { bad: 'fast', kind: 'encrypted' },
  ] as const)('fails alone if it is $bad, and the store is $kind', TIMEOUT, async ({ bad, kind }, { annotate }) => {
    const outage = new Outage(await ClassSite.start(cephCluster, 1, kind === 'encrypted'), bad);
    await outage.prepare();
    await outage.fill();
    await outage.stall();
    await outage.delete();
    await annotate(`measured: ${JSON.stringify({ bad, kind, ...outage.figures })}`);
  });

  it('is refused an unsuitable pool', TIMEOUT, async () => {
    const { confFile, mapsPool, blocksPool } = cephCluster;
    const { fast, cold, spare } = CLASS_POOLS;
    const [cluster] = await Promise.all([
      startCluster({ nodes: 1 }),
      createClassPools(cephCluster, fast, 'foreign'),
      createErasureCodedPool(confFile, cold, { overwrites: false }),
    ]);
    const refusal = async (pool: string) => (await cluster.cli(['class', 'create', 'new', '--pool', pool])).error;
    const expectRefusal = async (pool: string, code: string, text: string) =>
      expect(await refusal(pool)).toMatchObject({ code, message: expect.stringContaining(text) });

    await expectRefusal(mapsPool, 'conflict', "holds the cluster's maps");
    await expectRefusal(blocksPool, 'conflict', "class 'default'");
    await expectRefusal(cold, 'conflict', 'lacks allow_ec_overwrites');
    await expectRefusal('missing', 'not-found', "Ceph has no pool 'missing'");
    await expectRefusal('foreign', 'forbidden', 'allow rw pool=foreign namespace=archipelago-');
    await cluster.json('class', 'create', 'fast', '--pool', fast);
    await expectRefusal(fast, 'conflict', "class 'fast'");
    await ceph(confFile, 'osd', 'pool', 'rename', fast, spare);
    await expectRefusal(spare, 'conflict', "class 'fast'");
    // A new process cannot look up the id of the renamed pool.
    await cluster.down();
    await cluster.up();
    await expectRefusal(spare, 'conflict', "class 'fast'");
    expect(await cluster.json('class', 'ls')).toMatchObject([{ name: 'default' }, { name: 'fast' }]);
  });
});
