/** The order of volume lists and the coverage of volumes, over the real registry. */
import { expect, test } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { LoadView, VolumeRow } from '../../../src/api/admin.ts';
import type { Input } from '../../../src/api/handlers.ts';
import {
  BACKUP_BASE_LABEL,
  BACKUP_SESSION_LABEL,
  backupSnapshotName,
  type Clock,
  type ErrorCode,
  EXPORT_LABEL,
} from '../../../src/base/index.ts';
import { visitInSlices } from '../../../src/cluster/slices.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { LATEST_LEVEL, latestStartOf, type VolumeRecord } from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { volumeListHandlers } from '../../../src/services/volume-lists/handlers.ts';
import type { VolumeStats } from '../../../src/volume/index.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';

type Query = Input<'listVolumes'>['query'];

const GOLD = { tier: 'gold' };
const at = (hours: number) => new Date(Date.parse(NOON) + hours * 3_600_000).toISOString();
const hexId = (number: number) => String(number).padStart(16, '0');

function newCluster() {
  const harness = new RegistryHarness();
  const { registry } = harness;
  for (const name of ['a', 'b']) {
    const addresses = { peerId: `peer${name}`, controlAddresses: [], dataAddresses: [] };
    harness.do({ type: 'startNode', name, ...addresses, version: versionOf(LATEST_LEVEL) });
  }
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const live = { hours: 0, stats: [] as VolumeStats[], rates: [] as object[] };
  const clock: Clock = Object.create(systemClock, { wallMs: { value: () => Date.parse(at(live.hours)) } });
  const access = fakeClusterAccess({
    clock,
    registry,
    propose: () => Promise.reject(new Error('a list proposes nothing')),
    members: () => ['n1'],
    methods: () => ({ stats: () => live.stats, storedBlocks: () => [] }),
  });
  const handlers = volumeListHandlers(access, async () => ({ volumes: live.rates }) as LoadView);
  const { request } = localAdmin(handlers);
  const rows = async (query: Query) =>
    (await request('listVolumes', { query: { ...query, fields: 'name,children,coverage' } })) as VolumeRow[];
  const snapshot = ({ id }: VolumeRecord, name: string, hours: number, labels = {}) => {
    if (harness.volume(id).owner === null) harness.acquire(id, 'a');
    const held = { id, epoch: harness.volume(id).epoch, generation: harness.reserve(id) };
    const taken = harness.do({ type: 'snapshot', ...held, name, root: null, createdAt: at(hours) });
    return harness.do({ type: 'label', id: taken.id, labels });
  };
  return {
    harness,
    live,
    request,
    rows,
    snapshot,
    names: async (query: Query) => (await rows(query)).map(({ name }) => name).join(' '),
    backUp: (volume: VolumeRecord, hours: number) =>
      snapshot(volume, backupSnapshotName(volume.name, hexId(hours)), hours, {
        [`${BACKUP_BASE_LABEL}t`]: hexId(hours),
      }),
    /** Returns a function that records a run. */
    schedule(kind: 'snapshot' | 'backup', labels: Record<string, string>) {
      const scheduleId = hexId(registry.schedules.size);
      const target = kind === 'backup' ? { location: '/mnt/backups', id: scheduleId } : null;
      const schedule = { scheduleId, name: kind, labels, cron: '@hourly', keep: 2, target, createdAt: NOON };
      harness.do({ type: 'createSchedule', schedule });
      return (
        hours: number,
        succeeded: number,
        failed: number,
        named: (string | null)[],
        code: ErrorCode = 'io-error',
      ) => {
        const run = { scheduleId, startedAt: at(hours) };
        const failures = named.map((volume) => ({ volume, error: { code, message: 'm', hint: null } }));
        const bases = target && { location: target.location, targetId: target.id, key: 't' };
        harness.do({ type: 'beginRun', run, after: latestStartOf(registry.schedules.get(scheduleId)!) });
        harness.do({
          type: 'finishRun',
          run,
          finishedAt: at(hours),
          outcome: { succeeded, failed, pruned: 0, failures, ...(bases && { bases }) },
        });
        live.hours = hours;
      };
    },
  };
}

test('each order covers all pages, with ties in name order and unknown values last', async () => {
  const { harness, live, names, snapshot, backUp, schedule } = newCluster();
  const d = harness.create('d', { sizeBytes: 2 ** 30, createdAt: at(1) });
  const c = harness.create('c', { sizeBytes: 2 ** 34, createdAt: at(2), labels: GOLD });
  const b = harness.create('b', { sizeBytes: 2 ** 30, createdAt: at(4) });
  const a = harness.create('a', { sizeBytes: 2 ** 31, createdAt: at(3) });
  harness.acquire(b.id, 'b');
  snapshot(d, 'd@1', 1);
  backUp(b, 6);
  backUp(d, 5);
  schedule('snapshot', GOLD);
  live.stats = [
    { id: a.id, clients: 1, blocks: -1 },
    { id: b.id, clients: 0, blocks: 0 },
    { id: c.id, clients: 2, blocks: 3 },
    { id: d.id, clients: 0, blocks: 0 },
  ];
  live.rates = [{ id: String(b.id), readIops: 0, writeIops: 5 }];
  for (const [sort, asc, desc] of [
    ['name', 'a b c d', 'd c b a'],
    ['size', 'b d a c', 'c a b d'],
    ['created', 'd c a b', 'b a c d'],
    ['owner', 'd b a c', 'b d a c'],
    ['children', 'a b c d', 'd a b c'],
    ['schedules', 'a b d c', 'c a b d'],
    ['last-backup', 'a c d b', 'b d a c'],
    ['clients', 'b d a c', 'c a b d'],
    ['allocated', 'b d c a', 'c b d a'],
    ['iops', 'a c d b', 'b a c d'],
  ] as const)
    for (const order of ['asc', 'desc'] as const) {
      const pages = await Promise.all([0, 2].map((offset) => names({ kind: 'volume', sort, order, offset, limit: 2 })));
      expect(pages.join(' '), `${sort} ${order}`).toBe({ asc, desc }[order]);
    }
  await expect(names({ sort: 'size', after: 'a' })).rejects.toMatchObject({ code: 'invalid-argument' });
  expect(await names({ ids: `${d.id},${a.id},${a.id},999` })).toBe('a d');
  expect(await names({ ids: `${d.id},${a.id}`, owner: 'b' })).toBe('');
});

test('only finished backups count, and their snapshots are not those of the user', async () => {
  const { harness, rows, names, snapshot, backUp } = newCluster();
  const volume = harness.create('v');
  const row = async () => (await rows({ kind: 'volume' }))[0]!;
  snapshot(volume, backupSnapshotName('v', hexId(1)), 1);
  expect(await row()).toMatchObject({ children: 0, coverage: { schedules: [], lastSnapshot: null, lastBackup: null } });
  expect(await names({ without: 'backup' })).toBe('v');
  const old = snapshot(volume, 'old', 2);
  snapshot(volume, 'new', 3);
  const base = backUp(volume, 4);
  snapshot(volume, backupSnapshotName('v', hexId(5)), 5, { [BACKUP_SESSION_LABEL]: 'a/1' });
  snapshot(volume, 'export', 6, { [EXPORT_LABEL]: 'a' });
  // A later backup of an older snapshot has older data.
  harness.do({ type: 'label', id: old.id, labels: { [`${BACKUP_BASE_LABEL}t`]: hexId(7) } });
  expect(await row()).toMatchObject({
    children: 2,
    coverage: { lastSnapshot: { name: 'new', createdAt: at(3) }, lastBackup: { id: hexId(4), snapshotAt: at(4) } },
  });
  expect(await names({ without: 'backup' })).toBe('');
  expect(await names({ internal: 'exclude' })).toBe('new old v');
  expect(await rows({ internal: 'only' })).toMatchObject(Array(4).fill({ coverage: null }));
  harness.do({ type: 'remove', id: base.id, epoch: base.epoch });
  expect((await row()).coverage?.lastBackup).toEqual({ id: hexId(7), snapshotAt: at(2) });
});

test('a schedule covers the volumes with all its labels', async () => {
  const { harness, names, request, schedule } = newCluster();
  harness.create('both', { labels: { ...GOLD, site: 'x' } });
  harness.create('gold', { labels: GOLD });
  harness.create('none', { labels: { tier: 'tin', site: 'x' } });
  schedule('snapshot', GOLD);
  schedule('backup', { ...GOLD, site: 'x' });
  expect(await names({ without: 'schedule' })).toBe('none');
  expect(await names({ without: 'backup-schedule' })).toBe('gold none');
  expect(await request('countVolumes', { query: { without: ['backup', 'backup-schedule'] } })).toEqual({ total: 2 });
});

test('a schedule is not active for a volume while it fails for it, is overdue or is paused', async () => {
  const { harness, live, rows, names, backUp, schedule } = newCluster();
  const volumes = ['good', 'named', 'unnamed'].map((name) => harness.create(name, { labels: GOLD }));
  const states = async () => (await rows({ kind: 'volume' })).map((row) => row.coverage!.schedules[0]!.state).join(' ');
  const recordRun = schedule('backup', GOLD);
  for (const volume of volumes.slice(0, 2)) backUp(volume, 5);
  recordRun(5, 1, 2, ['named']);
  expect(await states()).toBe('active failed failed');
  expect(await names({ without: 'schedule' })).toBe('named unnamed');
  recordRun(6, 0, 0, [null]);
  backUp(volumes[0]!, 6);
  expect(await states()).toBe('failed failed failed');
  // Only the pruning fails.
  for (const volume of volumes) backUp(volume, 7);
  recordRun(7, 3, 0, [null]);
  live.hours = 8.9;
  expect(await states()).toBe('active active active');
  live.hours = 9.1;
  expect(await states()).toBe('overdue overdue overdue');
  recordRun(10, 3, 0, []);
  Object.defineProperty(harness.registry, 'awaitsAdoption', { value: true });
  expect(await states()).toBe('paused paused paused');
  expect(await names({ without: 'schedule' })).toBe('good named unnamed');
});

test('a backup does not count while its target is missing', async () => {
  const { harness, names, backUp, snapshot, schedule } = newCluster();
  const volumes = ['once', 'twice'].map((name) => harness.create(name, { labels: GOLD }));
  const recordRun = schedule('backup', GOLD);
  snapshot(volumes[1]!, 'elsewhere', 1, { [`${BACKUP_BASE_LABEL}other`]: hexId(1) });
  for (const volume of volumes) backUp(volume, 2);
  recordRun(3, 0, 0, [null], 'unavailable');
  expect(await names({ without: 'backup' })).toBe('');
  recordRun(4, 0, 0, [null], 'not-found');
  expect(await names({ without: 'backup' })).toBe('once');
  recordRun(5, 0, 2, ['once', 'twice'], 'not-found');
  expect(await names({ without: 'backup' })).toBe('');
});

test('a scan yields after a few costly items', async () => {
  const visited: number[] = [];
  const scan = visitInSlices(
    [600, 600, 1],
    (item) => visited.push(item),
    (item) => item,
  );
  expect(visited).toEqual([600, 600]);
  await scan;
  expect(visited).toHaveLength(3);
});
