/** The real follower between two simulated sites, on their virtual clock. Each test ends with the model's checks. */
import { expect, it, vi } from 'vitest';
import { checkDisk } from '../../../chaos/sim/model/standby/checks.ts';
import { catchUp, createSchedule, follow, restart, sync } from '../../../chaos/sim/model/standby/following.ts';
import { CHUNK_BYTES, SIZES } from '../../../chaos/sim/model/standby/images.ts';
import { standbyPlanOf, withSites } from '../../../chaos/sim/model/standby/scenario.ts';
import { type Pair, SCHEDULE, type Site } from '../../../chaos/sim/model/standby/sites.ts';
import { createAs, write } from '../../../chaos/sim/model/standby/volumes.ts';
import { NO_DAMAGE } from '../../../src/api/client/snapshot-damage.ts';
import { LATEST } from '../../../src/backup/target/format.ts';
import { ArchipelagoError, pause, type VolumeId } from '../../../src/base/index.ts';
import { standbyMetrics } from '../../../src/services/standby/metrics.ts';
import { standbyView } from '../../../src/services/standby/views.ts';

const MINUTE_MS = 60_000;
/** It has 12 chunks with data. */
const BIG = { name: 'big', size: SIZES[3]!, share: 1 };

/** The standby applies a run with the group `db`. Only the test starts further runs. */
async function begin(pair: Pair): Promise<void> {
  const { primary, secondary } = pair;
  for (const name of ['data', 'log']) await createAs(primary, { name, size: SIZES[0]!, vm: 'db', share: 1 });
  await createSchedule(primary);
  const yearly = { name: SCHEDULE, body: { cron: '0 0 1 7 *' } };
  await primary.succeed(primary.anyNode().admin.request('updateSchedule', yearly));
  await run(primary);
  await follow(secondary);
  await sync(pair);
}

function itFollows(title: string, test: (pair: Pair) => Promise<void>): void {
  it(title, { timeout: 120_000 }, async () => {
    const { error } = await withSites(standbyPlanOf(1), async (pair, step) => {
      await step(1, () => begin(pair));
      await step(2, () => test(pair));
      pair.secondary.intercept = null;
      await step(3, () => catchUp(pair));
    });
    if (error !== null) throw error;
  });
}

async function run(site: Site): Promise<void> {
  const { last } = site.schedule!;
  await site.succeed(site.anyNode().admin.request('runSchedule', { name: SCHEDULE }));
  await site.expectWithin(60, 'a run', () => site.schedule!.last !== last);
}

const viewOf = (site: Site) => standbyView(site.registry, site.anyNode().services.cluster.clock.wallMs());

/** Creates and backs up a volume. Returns the requests for its chunks, each of which the link delays. */
async function addSlowVolume({ primary, secondary }: Pair, delayMs: number, vm?: string): Promise<string[]> {
  const { files } = primary.model.target;
  const before = new Set(files.keys());
  await createAs(primary, { ...BIG, vm });
  await run(primary);
  const own = new Set([...files.keys()].filter((key) => key.startsWith('chunks/') && !before.has(key)));
  const reads: string[] = [];
  let link: Promise<unknown> = Promise.resolve();
  secondary.intercept = async (_, request) => {
    if (!own.has(request.replace('read ', ''))) return;
    link = link.then(() => pause(primary.anyNode().services.cluster.clock, delayMs));
    await link;
    reads.push(request);
  };
  return reads;
}

const progressOf = (site: Site) => viewOf(site).behind?.groups.find(({ firstCopy }) => firstCopy)?.doneBytes ?? 0;

async function expectCurrentWithin(seconds: number, { primary, secondary }: Pair): Promise<void> {
  await write(primary);
  const startedAt = new Date(primary.anyNode().services.cluster.clock.wallMs()).toISOString();
  await run(primary);
  const isCurrent = () => viewOf(secondary).volumes.every(({ snapshotAt }) => snapshotAt >= startedAt);
  await secondary.expectWithin(seconds, 'the new run', isCurrent);
}

itFollows('sends an idle target few requests, and notices a run with and without its mark', async (pair) => {
  const { primary, secondary, time } = pair;
  const { files } = primary.model.target;
  for (const hasMark of [true, false]) {
    const dropMark = () => hasMark || files.delete([...files.keys()].find((key) => key.startsWith(LATEST)) ?? '');
    const requests: string[] = [];
    secondary.intercept = (_, request) => [
      dropMark(),
      /^(read|write|stat|list|remove) /.test(request) && requests.push(request),
    ];
    await time.pass(MINUTE_MS);
    requests.length = 0;
    await time.pass(2 * MINUTE_MS);
    expect(requests.map((request) => request.split('/')[0])).toEqual(
      Array(6).fill(hasMark ? 'read latest' : 'list manifests'),
    );
    await expectCurrentWithin(22, pair);
  }
});

itFollows('updates the other groups during a first copy, shows its progress, and syncs it', async (pair) => {
  const { secondary } = pair;
  await addSlowVolume(pair, 12_000);
  await secondary.expectWithin(70, 'progress', () => progressOf(secondary) > 0);
  for (let count = 0; count < 2; count++) await expectCurrentWithin(22, pair);
  const view = viewOf(secondary);
  const copy = { name: 'big', state: 'copying', firstCopy: true, lagSeconds: null, totalBytes: 12 * CHUNK_BYTES };
  expect(view.behind).toMatchObject({ groups: [copy], othersCurrent: true });
  expect(standbyMetrics(view).find(({ name }) => name.endsWith('first_copy_bytes'))!.values).toMatchObject([
    { labels: { group: 'big' }, value: 12 * CHUNK_BYTES },
  ]);
  const syncing = secondary.anyNode().admin.request('syncStandby');
  let result: unknown;
  void syncing.then((value) => (result = value));
  await secondary.expectWithin(300, 'the end of the sync', () => result !== undefined);
  expect(result).toMatchObject({ problem: null, pendingRun: null, volumes: [{ name: 'big' }, {}, {}] });
});

itFollows('keeps a group at one instant while a new member is copied, and shows its lag', async (pair) => {
  const { secondary } = pair;
  const { volumes } = viewOf(secondary);
  await write(pair.primary);
  await addSlowVolume(pair, 5000, 'db');
  await secondary.expectWithin(70, 'progress', () => progressOf(secondary) > 0);
  expect(viewOf(secondary)).toMatchObject({ volumes, behind: { groups: [{ name: 'vm=db', firstCopy: true }] } });
  expect(viewOf(secondary).behind!.groups[0]!.lagSeconds).toBeGreaterThan(20);
});

itFollows('applies no backup of damaged data, even if the volume has no other, and says why', async (pair) => {
  const { primary, secondary } = pair;
  const { volumes } = viewOf(secondary);
  const damage = { ...NO_DAMAGE, problem: 'block 0 is damaged', damagedBlocks: [0] };
  const spies = Array.from(primary.cluster.nodes.values(), ({ admin }) => {
    const request = admin.request as (id: string, input: unknown) => Promise<unknown>;
    const withDamage: typeof request = async (id, input) => (id === 'snapshotDamage' ? damage : request(id, input));
    return vi.spyOn(admin, 'request').mockImplementation(withDamage as never);
  });
  await write(primary);
  await createAs(primary, { name: 'new', size: SIZES[0]!, share: 1 });
  await run(primary);
  const isRefused = () => JSON.stringify(viewOf(secondary)).includes('was taken of damaged data');
  await secondary.expectWithin(60, 'the refusal', isRefused);
  expect(viewOf(secondary)).toMatchObject({ volumes: volumes.map(({ snapshotAt }) => ({ snapshotAt })) });
  for (const spy of spies) spy.mockRestore();
  await expectCurrentWithin(120, pair);
});

itFollows('resumes a first copy after the loss of its leader, with a newer backup', async (pair) => {
  const { primary, secondary } = pair;
  const reads = await addSlowVolume(pair, 5000);
  await secondary.expectWithin(120, 'progress', () => progressOf(secondary) >= 9 * CHUNK_BYTES);
  await write(primary);
  await run(primary);
  const before = new Set(reads.splice(0));
  await restart(secondary, secondary.cluster.log.leader!);
  await secondary.expectWithin(120, 'the volume', () => secondary.replicas.length === 3);
  // The index is read again, and the segment that had no checkpoint.
  expect(new Set(reads.filter((request) => before.has(request))).size).toBeLessThanOrEqual(4);
  await secondary.expectWithin(30, 'its cleanup', () => secondary.registry.replicas().length === 3);
});

itFollows('backs off after a transfer has filled the store, and names the cause', async (pair) => {
  const { primary, secondary, time } = pair;
  await createAs(primary, BIG);
  await run(primary);
  let attempts = 0;
  secondary.intercept = (_, request) => {
    attempts += Number(request === 'beginRestore');
    if (request === 'disk write') throw new ArchipelagoError('no-space', 'errno 28');
  };
  await time.pass(4 * MINUTE_MS);
  expect([attempts, viewOf(secondary)]).toMatchObject([
    1,
    {
      problem: { code: 'no-space', message: "volume 'big': the standby's store is full" },
      behind: { groups: [{ state: 'failed', retryAt: expect.any(String) }] },
    },
  ]);
  secondary.intercept = null;
  await sync(pair);
  expect(viewOf(secondary)).toMatchObject({ problem: null, behind: undefined });
});

itFollows('promotes the newest data of the other groups during a first copy, and names the volume', async (pair) => {
  const { primary, secondary } = pair;
  const { request } = secondary.anyNode().admin;
  await addSlowVolume(pair, 10_000);
  await secondary.expectWithin(100, 'a checkpoint', () => secondary.registry.replicas().length === 3);
  await write(primary);
  await run(primary);
  const startedMs = pair.nowMs;
  await secondary.succeed(request('syncStandby', { query: { skipFirstCopies: true } }));
  expect(pair.nowMs - startedMs).toBeLessThan(5000);
  const promotion = await secondary.succeed(request('promoteStandby', { body: {} }));
  expect(promotion).toMatchObject({ ok: true, omittedVolumes: ['big'], volumes: [{ name: 'data' }, { name: 'log' }] });
  expect(promotion.warnings).toContainEqual(expect.stringContaining("volume 'big' is omitted"));
  for (const { id, oldId } of promotion.volumes)
    await checkDisk(secondary, Number(id) as VolumeId, primary.volumes.get(Number(oldId) as VolumeId)!.image);
  await secondary.expectWithin(30, 'its cleanup', () => secondary.registry.replicas().length === 2);
});

itFollows('does not access the target between a recovery and its confirmation', async ({ primary, secondary }) => {
  const request = secondary.anyNode().admin.request;
  for (const command of [{ type: 'recover', incarnation: 1 }, { type: 'endAdoption' }] as const) {
    await secondary.succeed(secondary.anyNode().propose(command));
    await secondary.cluster.time.pass(1000);
  }
  const intercept = vi.fn();
  secondary.intercept = intercept;
  await run(primary);
  await secondary.cluster.time.pass(5 * MINUTE_MS);
  const refusal = 'is not confirmed';
  await expect(secondary.cluster.time.until(request('syncStandby', {}))).rejects.toThrow(refusal);
  await expect(secondary.cluster.time.until(request('promoteStandby', { body: {} }))).rejects.toThrow(refusal);
  expect(intercept).not.toHaveBeenCalled();
  secondary.intercept = null;
  expect(await secondary.succeed(request('confirmSiteRestore', { body: {} }))).toMatchObject({ standby: true });
});
