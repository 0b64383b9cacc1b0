/** No lost response and no long outage leaves the temporary record of an import, an export or a clone behind. */
import { beforeEach, expect, it, vi } from 'vitest';
import { localAdmin } from '../../../chaos/sim/local-admin.ts';
import { ArchipelagoError, EXPORT_LABEL } from '../../../src/base/index.ts';
import { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { decodeCommand } from '../../../src/registry/codec.ts';
import { LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import { trashHandlers } from '../../../src/services/trash/handlers.ts';
import { cloneHandlers } from '../../../src/services/volumes/clones.ts';
import { ExportSnapshots } from '../../../src/services/volumes/export-snapshots.ts';
import { Imports } from '../../../src/services/volumes/imports.ts';
import { renameVolume } from '../../../src/services/volumes/renaming.ts';
import { settle, TestClock } from '../../objects/support.ts';
import { NOON, ownedDisk, type RegistryHarness } from '../../registry/harness.ts';

let harness: RegistryHarness;
let clock: TestClock;
let cluster: ClusterAccess;
let hasQuorum: boolean;
/** The command or method that takes effect, but times out. */
let lost: string | null;

type Request = Pick<VolumeRecord, 'id' | 'epoch' | 'name'> & { exporter: string };

const METHODS: Record<string, (request: Request) => unknown> = {
  remove: ({ id }) => harness.do({ type: 'remove', id, epoch: harness.volume(id).epoch }),
  snapshot({ id, epoch, name, exporter }) {
    const generation = harness.reserve(id);
    return harness.do({ type: 'exportSnapshot', id, epoch, generation, name, root: null, createdAt: NOON, exporter });
  },
};

async function respond<Result>(name: string, execute: () => Result): Promise<Result> {
  if (!hasQuorum) throw new ArchipelagoError('unavailable', 'no quorum');
  const result = execute();
  if (name === lost) throw new ArchipelagoError('timeout', 'the response was lost');
  return result;
}

beforeEach(() => {
  [harness, clock, hasQuorum, lost] = [ownedDisk(), new TestClock(), true, null];
  connect();
});

/** Raises the level of `harness`, and makes it the registry of `cluster`. */
function connect(): void {
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { registry } = harness;
  const raft = {
    propose: (bytes: Uint8Array) => respond(decodeCommand(bytes).type, () => registry.apply(bytes, 1000, 1).result),
    readBarrier: () => respond('barrier', () => undefined),
  };
  const call = (_: string, method: string, request: Request) => respond(method, () => METHODS[method]?.(request) ?? []);
  const links = { call: call as never, memberNames: () => ['a'] };
  cluster = new ClusterAccess({ node: 'a', clock, raft, registry, links, livenessEpoch: () => harness.lifeOf('a') });
}

async function passMinutes(minutes: number): Promise<void> {
  await settle();
  for (let minute = 0; minute < minutes; minute++) {
    clock.advance(60_000);
    await settle();
  }
}

const newImports = () => new Imports(cluster, { nbd: { socket: '/run/nbd.sock' } } as never);
const beginExport = () =>
  new ExportSnapshots(cluster).begin({ volume: 'disk', name: 'temporary' }, new AbortController().signal);
const JOBS = [
  { kind: 'import', creation: 'create', begin: () => newImports().begin({ name: 'temporary', size: 512 }) },
  { kind: 'export', creation: 'snapshot', begin: beginExport },
];

it.each(JOBS)('cleans up after an $kind whose creation has timed out', async ({ creation, begin }) => {
  lost = creation;
  await expect(begin()).rejects.toMatchObject({ code: 'timeout' });
  await passMinutes(1);
  expect(harness.registry.isTaken('temporary')).toBe(false);
});

it.each(JOBS)('cleans up after an $kind that has ended during a long outage', async ({ begin }) => {
  const { job } = await begin();
  const ended = Promise.allSettled([job.result]);
  hasQuorum = false;
  job.cancel();
  await passMinutes(20);
  await ended;
  hasQuorum = true;
  await passMinutes(1);
  expect(harness.registry.isTaken('temporary')).toBe(false);
});

function cloneDisk(body: { name?: string; size?: number } = {}, source = 'disk') {
  const handlers = cloneHandlers(cluster, { exports: new ExportSnapshots(cluster) } as never);
  return localAdmin(handlers).request('cloneVolume', {
    name: source,
    query: { ifMissing: true },
    body: { name: 'copy', labels: { tier: 'gold' }, ...body },
  });
}
const snapshotCount = () => harness.registry.indexes.byLabel(EXPORT_LABEL).count('a');

it('clones a volume without leaving a snapshot, and repeats that only for the same request', async () => {
  const clone = await cloneDisk();
  expect([clone, snapshotCount()]).toMatchObject([{ kind: 'volume', origin: null, labels: { tier: 'gold' } }, 0]);
  expect(await cloneDisk()).toMatchObject({ id: clone.id });
  await expect(cloneDisk({ name: 'disk' }, 'copy')).rejects.toMatchObject({
    code: 'exists',
    message: expect.stringContaining("no clone of 'copy'"),
  });
  await expect(cloneDisk({ name: 'small', size: 512 })).rejects.toMatchObject({ code: 'invalid-argument' });
});

it.each(['snapshot', 'cloneLabelled'])('repeats the clone of a volume whose %s has timed out', async (step) => {
  lost = step;
  await Promise.all([expect(cloneDisk()).rejects.toMatchObject({ code: 'timeout' }), passMinutes(1)]);
  expect(snapshotCount()).toBe(0);
  lost = null;
  expect([await cloneDisk(), snapshotCount()]).toMatchObject([{ labels: { tier: 'gold' } }, 0]);
});

it('removes the snapshot of a clone at the start that follows a crash', async () => {
  const disk = harness.registry.byName('disk')!;
  void new ExportSnapshots(cluster).cloneVolume(disk, new AbortController().signal, () => new Promise(() => undefined));
  await settle();
  expect(snapshotCount()).toBe(1);
  await new ExportSnapshots(cluster).removeLeftovers();
  expect(snapshotCount()).toBe(0);
});

it('keeps the other imports when one fails', async () => {
  const imports = newImports();
  await imports.begin({ name: 'open', size: 512 });
  await Promise.allSettled(['disk', 'starting'].map((name) => imports.begin({ name, size: 512 })));
  await passMinutes(1);
  for (const name of ['open', 'starting', 'disk']) expect(harness.registry.isTaken(name)).toBe(true);
});

it('keeps a renamed export snapshot across a restart', async () => {
  const { job } = await beginExport();
  harness.do({ type: 'rename', id: harness.registry.byName('temporary')!.id, name: 'kept' });
  job.cancel();
  await Promise.allSettled([job.result]);
  await new ExportSnapshots(cluster).removeLeftovers();
  expect(harness.registry.isTaken('kept')).toBe(true);
});

it.each([null, 'rename'])('keeps a renamed export snapshot across a crash; lost response: %s', async (response) => {
  await beginExport();
  lost = response;
  await Promise.allSettled([renameVolume(cluster, 'temporary', 'kept'), passMinutes(2)]);
  await new ExportSnapshots(cluster).removeLeftovers();
  expect(harness.registry.isTaken('kept')).toBe(true);
});

it('removes an export snapshot at the end of the export if its rename was refused', async () => {
  const { job } = await beginExport();
  await expect(renameVolume(cluster, 'temporary', 'disk')).rejects.toMatchObject({ code: 'exists' });
  job.cancel();
  await Promise.allSettled([job.result]);
  expect(harness.registry.isTaken('temporary')).toBe(false);
});

it('keeps an export snapshot that was restored from the trash across a restart', async () => {
  await beginExport();
  const { id, epoch } = harness.registry.byName('temporary')!;
  harness.do({ type: 'trash', id, epoch, isDrained: false, removedAt: NOON, retentionMs: 60_000, blocks: null });
  await trashHandlers(cluster).restoreFromTrash({ name: 'temporary', body: { name: 'kept' } }, {} as never);
  await new ExportSnapshots(cluster).removeLeftovers();
  expect(harness.registry.isTaken('kept')).toBe(true);
});

it('a start keeps the export snapshots that 0.4.0 has stored, if they may have been renamed', async () => {
  harness = ownedDisk();
  harness.do({ type: 'raiseLevel', level: 4 });
  const names = ['disk@export-0123abcd', 'renamed'];
  for (const name of names) {
    const { id } = harness.snapshot(harness.registry.byName('disk')!.id, name);
    harness.do({ type: 'label', id, labels: { [EXPORT_LABEL]: 'a' } });
  }
  connect();
  await beginExport();
  await new ExportSnapshots(cluster).removeLeftovers();
  expect([...names, 'temporary'].filter((name) => harness.registry.isTaken(name))).toEqual(['renamed']);
  expect(harness.registry.byName('renamed')!.labels).toEqual({});
});

it.each(JOBS)(
  'keeps the record of an $kind if only a barrier shows that it has become permanent',
  async ({ kind, begin }) => {
    const { job } = await begin();
    const { id } = [...harness.registry.records()].find(({ name }) => name === 'temporary')!;
    vi.spyOn(cluster, 'barrier').mockImplementationOnce(async () => {
      await settle();
      harness.do(kind === 'import' ? { type: 'finishImport', id } : { type: 'rename', id, name: 'kept' });
    });
    job.cancel();
    await Promise.allSettled([job.result]);
    expect(harness.registry.byId(id)).not.toBeNull();
  },
);
