/** `gc adopt` with a real registry, real maps and an in-memory store, when backups are missing, stale or damaged. */

import { gzipSync } from 'node:zlib';
import { describe, expect, it, vi } from 'vitest';
import { GcFixture } from '../../../chaos/fixtures/gc.ts';
import {
  ArchipelagoError,
  type Clock,
  type Epoch,
  silentLog,
  USERS_LOST_LABEL,
  type VolumeId,
} from '../../../src/base/index.ts';
import type { NodeStore } from '../../../src/blocker/index.ts';
import { backupPartsInMemory } from '../../../src/blocker/memory-backup-parts.ts';
import type { KeptSnapshotQuery, MapSource } from '../../../src/cluster/recovery-messages.ts';
import { OpenTable, PageCache, type TableEntry } from '../../../src/mapper/index.ts';
import { bareEntry } from '../../../src/objects/codec.ts';
import { objectKey, snapshotKey } from '../../../src/objects/core/keys.ts';
import { objectEntry } from '../../../src/objects/object-codec.ts';
import { adopt } from '../../../src/recovery/adoption/adoption.ts';
import { blocksOf, epochOf, keptSnapshotsOf, listLogs } from '../../../src/recovery/log-inspection.ts';
import { storeBase } from '../../../src/recovery/registry-backup/base.ts';
import { type BackupOrigin, changesText } from '../../../src/recovery/registry-backup/format.ts';
import { packBackup } from '../../../src/recovery/registry-backup/full-backup.ts';
import { setOf } from '../../../src/recovery/registry-backup/sets.ts';
import { readCopies } from '../../../src/recovery/registry-backups.ts';
import {
  allDoubtsOf,
  type Command,
  doubtLabel,
  expectedLog,
  LATEST_LEVEL,
  LOG_IS_MISSING,
  logOf,
  type VolumeRecord,
} from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';
import { tokenNamed } from '../../registry/tokens.ts';
import { logWrites } from '../logged-writes.ts';

const CLUSTER = 'c'.repeat(32);
const SET = setOf(0, 'a');
const MIB = 1024 ** 2;
const ENTRY = { key: Buffer.from('key'), value: Buffer.from('value'), blocks: [] };

class Lost {
  readonly localBases = backupPartsInMemory();
  readonly harness = new GcFixture(undefined, LATEST_LEVEL);
  readonly store = this.harness.store as NodeStore;
  readonly here = new RegistryHarness();
  beforeCommand: () => unknown = () => undefined;

  async copy(): Promise<BackupOrigin> {
    const origin = { clusterId: CLUSTER, incarnation: 0, index: 1, term: 1, savedAt: '2026-01-31T12:00:00.000Z' };
    await this.store.backups.writePart(
      { set: SET, part: 0 },
      await packBackup(origin, this.harness.registry.registry.entries()),
    );
    return origin;
  }

  /** Creates a volume with one block of data. */
  async volume(name: string): Promise<VolumeId> {
    const id = this.harness.create(name);
    await this.harness.open(id);
    await this.harness.write(id, 2);
    await this.harness.release(id);
    return id;
  }

  /** Recovers the cluster from a stale registry. */
  recover(): void {
    this.here.startNode('z', { version: versionOf(LATEST_LEVEL) });
    this.here.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    this.here.do({ type: 'recover', incarnation: 1 });
  }

  /** Saves the current registry as the state that the cluster is later recovered from. */
  backUp(): void {
    this.here.registry.load(this.harness.registry.registry.entries());
  }

  /** Like `backUp`, and stores the base as a recovery does. The store's backup counts as newer. */
  async backUpAsBase(): Promise<void> {
    this.backUp();
    await this.storeBase(1, 0, 0);
  }

  /** Stores the recovered registry as the base of an incarnation. */
  storeBase(of: number, incarnation: number, index: number): Promise<void> {
    const origin = { clusterId: CLUSTER, incarnation, index, term: 1, savedAt: NOON };
    return storeBase(this.store.backups, this.localBases, of, { origin, entries: [...this.here.registry.entries()] });
  }

  /** Returns the reason for each doubtful volume, by name. */
  marks(): Record<string, string | null> {
    return Object.fromEntries(
      [...this.here.registry.records()].flatMap((record) =>
        allDoubtsOf(record) === null ? [] : [[record.name, allDoubtsOf(record)]],
      ),
    );
  }

  /** Stores an unreadable, outdated backup of an earlier leader. */
  damageOtherCopy(): Promise<void> {
    return this.store.backups.writePart({ set: setOf(0, 'b'), part: 0 }, Buffer.from('damaged'));
  }

  /** Creates a volume with a block of data and a snapshot. The volume stays open. */
  async withSnapshot(name: string) {
    const id = this.harness.create(name);
    await this.harness.open(id);
    await this.harness.write(id, 1);
    const snapshot = await this.harness.snapshot(id, `${name}-snapshot`);
    return { id, snapshot, root: this.harness.registry.volume(snapshot).root! };
  }

  /** Creates the object index with one entry, in its journal or in a checkpoint. */
  async table(place: string, entries: (held: { id: VolumeId; epoch: Epoch }) => TableEntry[] = () => [ENTRY]) {
    const { store, harness } = this;
    const { id } = harness.registry.do({ type: 'createTable', createdAt: NOON });
    const { record, generation } = harness.registry.acquire(id, 'a');
    const { epoch } = record;
    const takeover = await store.takeOver(id, epoch, true);
    const context = { blockStore: store, bootId: 'boot', cache: new PageCache(), log: silentLog };
    const table = await OpenTable.open({
      ...context,
      takeover,
      volume: id,
      epoch,
      initialRoot: null,
      naming: { generation },
    });
    await table.change([], () => ({ put: entries({ id, epoch }), remove: [], result: null }));
    const root = place === 'checkpoint' ? await table.checkpoint() : null;
    await table.close();
    harness.registry.release(id);
    return { id, root };
  }

  names(): string[] {
    return Array.from(this.here.registry.records(), ({ name }) => name);
  }

  /** The dry run must change nothing, and report what the real run does. */
  async adoptAsPlanned(acceptsLoss = false) {
    const state = async () => [
      [...this.here.registry.entries()],
      await listLogs(this.store),
      await this.store.backups.listParts(),
    ];
    const before = await state();
    const plan = await this.adopt({ dryRun: true });
    expect(await state()).toEqual(before);
    expect(await this.adopt({ acceptsLoss })).toEqual({ ...plan, collects: true });
    return plan;
  }

  adopt(options: { dryRun?: boolean; acceptsLoss?: boolean } = {}) {
    const { store, here } = this;
    const served = {
      readCopies: () => readCopies(store.backups),
      keptSnapshots: (query: KeptSnapshotQuery) => keptSnapshotsOf(store, query),
      listLogs: () => listLogs(store),
      storeClasses: () => null,
      epochOf: ({ id }: { id: VolumeId }) => epochOf(store, id),
      blocksOf: (source: MapSource) => blocksOf(store, source),
    };
    return adopt(
      {
        clusterId: CLUSTER,
        registry: here.registry,
        localBases: this.localBases,
        clock: { wallMs: () => 0 } as Clock,
        propose: async (command) => {
          this.beforeCommand();
          return here.do(command);
        },
        request: ((method: keyof typeof served, parameters: never) => served[method](parameters)) as never,
      },
      { dryRun: false, acceptsLoss: false, ...options },
    );
  }
}

it('finds a volume created after the last backup by its log, and protects it from GC', async () => {
  const lost = new Lost();
  await lost.copy();
  const id = await lost.volume('unseen');
  lost.harness.create('empty');
  lost.recover();
  const adopted = [
    { id: String(id), name: `found-${id}`, kind: 'volume', size: 12 * MIB, was: `found-${id}`, from: 'log' },
  ];
  expect(await lost.adopt({ dryRun: true })).toMatchObject({ adopted, gone: [], collects: false });
  expect([...lost.here.registry.volumes()]).toEqual([]);
  expect(await lost.adopt()).toMatchObject({ adopted, gone: [], collects: true });
  expect(lost.here.registry.byName(`found-${id}`)?.id).toBe(id);
  // The backup of this incarnation does not have the volume yet.
  expect(await lost.store.backups.listParts()).toHaveLength(1);
});

it('distrusts a backup with a damaged last part, and drops records whose data GC has deleted', async () => {
  const lost = new Lost();
  const { harness } = lost;
  const id = harness.create('disk');
  await harness.open(id);
  await harness.write(id, 1);
  const monday = await harness.snapshot(id, 'monday');
  await harness.record(id, { kind: 'absent', index: 1 });
  const tuesday = await harness.snapshot(id, 'tuesday');
  const origin = await lost.copy();
  harness.remove(monday);
  await harness.collect();
  await harness.release(id);
  const part = Buffer.from(changesText({ ...origin, index: 2, base: 1, part: 1 }, []));
  await lost.store.backups.writePart({ set: SET, part: 1 }, part);
  lost.recover();
  const { problems, adopted, gone } = await lost.adoptAsPlanned();
  expect(problems).toEqual([expect.stringMatching(/^part 1 of a registry backup .* is damaged/)]);
  expect(adopted.map((view) => view.id)).toEqual([String(id), String(tuesday)]);
  expect(gone).toEqual([
    { id: String(monday), name: 'monday', kind: 'snapshot', reason: expect.stringContaining('does not exist') },
  ]);
  expect(lost.here.registry.byId(monday)).toBeNull();
});

it('continues without a backup only if the loss of snapshots is accepted', async () => {
  const lost = new Lost();
  const id = await lost.volume('disk');
  lost.recover();
  await expect(lost.adopt()).rejects.toMatchObject({
    code: 'conflict',
    hint: expect.stringContaining('--i-accept-loss'),
  });
  expect(lost.here.registry.collection().suspended).toBe(true);
  expect(await lost.adopt({ acceptsLoss: true })).toMatchObject({ adopted: [{ id: String(id) }], collects: true });
});

it.each(['has', 'lacks'])(
  'keeps clones and reverted volumes without a log that the registry %s, when a backup is damaged',
  async (registry) => {
    const lost = new Lost();
    const { id, snapshot } = await lost.withSnapshot('reverted');
    lost.harness.clone(snapshot, 'clone');
    await lost.harness.revert(id, snapshot);
    lost.harness.remove(snapshot);
    lost.harness.create('empty');
    await lost.harness.collect();
    await lost.copy();
    await lost.damageOtherCopy();
    if (registry === 'has') lost.backUp();
    lost.recover();
    expect(await lost.adoptAsPlanned()).toMatchObject({ problems: [expect.any(String)], gone: [], doubtful: [] });
    expect(lost.names()).toEqual(['clone', 'empty', 'reverted']);
  },
);

it('keeps and marks volumes that lack a block or their log, or have grown since the backup', async () => {
  const lost = new Lost();
  const { harness } = lost;
  await lost.volume('holed');
  const [generation, index] = (await harness.stored())[0]!.split('/').map(Number);
  await lost.store.remove('object', [{ generation: harness.generation(generation!), index: index! }]);
  const grown = harness.create('grown');
  await lost.store.removeLog(await lost.volume('logless'));
  await lost.copy();
  await lost.damageOtherCopy();
  lost.backUp();
  harness.registry.resize(grown, 2048 * MIB);
  await harness.open(grown);
  await harness.write(grown, 20_000);
  await harness.release(grown);
  lost.recover();
  expect(await lost.adoptAsPlanned()).toMatchObject({
    gone: [],
    doubtful: [
      { name: 'holed', reason: expect.stringMatching(/^block 2: .* is missing/) },
      { name: 'grown', reason: expect.stringContaining(`up to byte ${20_001 * 65_536}`) },
      { name: 'logless', reason: 'its log is missing' },
    ],
  });
  expect(Object.keys(lost.marks())).toEqual(['grown', 'holed', 'logless']);
});

it('finds a volume whose data is only in its write log, with a size that covers it', async () => {
  const lost = new Lost();
  await lost.copy();
  const id = lost.harness.create('unseen');
  await logWrites(lost.store, await lost.harness.open(id), [0, 8 * MIB]);
  lost.recover();
  expect(await lost.adoptAsPlanned()).toMatchObject({ adopted: [{ name: `found-${id}`, size: 12 * MIB }] });
});

it('marks a volume whose write log has data beyond the size in the backup', async () => {
  const lost = new Lost();
  const { harness, store } = lost;
  const [grown, full] = [harness.create('grown'), harness.create('full')];
  await lost.copy();
  await lost.damageOtherCopy();
  harness.registry.resize(grown, 2048 * MIB);
  await logWrites(store, await harness.open(grown), [1024 * MIB]);
  await logWrites(store, await harness.open(full), [1024 * MIB - 4096]);
  lost.recover();
  await lost.adoptAsPlanned();
  expect(lost.marks()).toEqual({ grown: `it may have grown: it has data up to byte ${1024 * MIB + 65_536}` });
});

it('removes a volume only if it had been removed, is incomplete and was not opened since the recovery', async () => {
  const lost = new Lost();
  const { harness } = lost;
  const { id, snapshot } = await lost.withSnapshot('disk');
  await harness.release(id);
  const [clone, collected, opened, whole] = [
    harness.clone(snapshot, 'clone'),
    await lost.volume('collected'),
    await lost.volume('opened'),
    await lost.volume('whole'),
  ];
  lost.backUp();
  for (const each of [clone, collected, opened]) harness.remove(each);
  await harness.collect();
  harness.remove(whole);
  await lost.copy();
  lost.recover();
  lost.here.acquire(opened, 'z');
  expect(await lost.adoptAsPlanned()).toMatchObject({
    gone: [{ name: 'collected' }],
    doubtful: [{ name: 'clone' }, { name: 'opened' }],
  });
  expect(lost.names()).toEqual(['clone', 'disk', 'disk-snapshot', 'opened', 'whole']);
});

it('discards an unreadable log only if the loss is accepted, and never for a store timeout', async () => {
  const lost = new Lost();
  await lost.copy();
  const { id, root } = await lost.withSnapshot('unseen');
  await lost.harness.release(id);
  lost.recover();
  vi.spyOn(lost.store, 'readPage').mockRejectedValueOnce(new ArchipelagoError('timeout', 'the store is slow'));
  await expect(lost.adopt({ acceptsLoss: true })).rejects.toMatchObject({ code: 'timeout' });
  await lost.store.remove('page', [{ generation: root.generation, index: root.sequence }]);
  await expect(lost.adopt()).rejects.toMatchObject({ code: 'conflict', message: expect.stringContaining(`log ${id}`) });
  expect(lost.here.registry.collection().suspended).toBe(true);
  expect(await lost.adoptAsPlanned(true)).toMatchObject({ adopted: [], gone: [{ id: String(id) }] });
});

it('warns that a volume found by a log without a checkpoint may lack shared blocks', async () => {
  const lost = new Lost();
  const { snapshot } = await lost.withSnapshot('disk');
  await lost.copy();
  const clone = lost.harness.clone(snapshot, 'clone');
  await lost.harness.open(clone);
  await lost.harness.write(clone, 5);
  await lost.harness.map(clone).flush();
  lost.recover();
  expect((await lost.adoptAsPlanned()).doubtful).toMatchObject([
    { name: `found-${clone}`, reason: expect.stringContaining('read as zeros') },
  ]);
  expect(Object.keys(lost.marks())).toEqual([`found-${clone}`]);
});

/** The recovered registry has missed a revert, and the writes after it. */
async function missRevert(lost: Lost) {
  const { harness } = lost;
  const { id, snapshot, root } = await lost.withSnapshot('disk');
  lost.backUp();
  await harness.revert(id, snapshot);
  await harness.open(id);
  await harness.write(id, 7);
  await harness.release(id);
  return { id, root, logId: harness.registry.volume(id).reverted!.logId };
}

it('follows a revert although the new name of the volume is taken', async () => {
  const lost = new Lost();
  const { id, logId } = await missRevert(lost);
  lost.harness.registry.do({ type: 'rename', id, name: 'taken' });
  await lost.copy();
  lost.recover();
  lost.here.create('taken');
  expect(await lost.adoptAsPlanned()).toMatchObject({ changed: [{ name: 'disk' }] });
  expect(lost.here.volume(id).reverted?.logId).toBe(logId);
});

it('does not resume garbage collection when a client attaches between the plan and a revert', async () => {
  const lost = new Lost();
  const { id } = await missRevert(lost);
  await lost.copy();
  lost.recover();
  lost.beforeCommand = vi.fn().mockImplementationOnce(() => lost.here.acquire(id, 'z'));
  await expect(lost.adopt()).rejects.toMatchObject({
    code: 'conflict',
    message: expect.stringContaining('changed during the adoption'),
  });
  expect(lost.here.registry.collection().suspended).toBe(true);
});

it('does not return a volume to the log and name of an older backup', async () => {
  const lost = new Lost();
  const { harness } = lost;
  const { id, snapshot } = await lost.withSnapshot('test');
  await harness.revert(id, snapshot);
  await lost.copy();
  await harness.open(id);
  await harness.revert(id, snapshot);
  const { reverted } = harness.registry.do({ type: 'rename', id, name: 'database' });
  lost.backUp();
  lost.recover();
  expect(await lost.adoptAsPlanned()).toMatchObject({ changed: [], gone: [] });
  expect(lost.here.volume(id)).toMatchObject({ name: 'database', reverted });
});

it.each(['journal', 'checkpoint'])('finds the object index by its log, with entries in the %s', async (place) => {
  const lost = new Lost();
  const { id } = await lost.table(place);
  lost.recover();
  expect(await lost.adoptAsPlanned(true)).toMatchObject({
    adopted: [{ name: '/files', kind: 'table', from: 'log' }],
    gone: [],
  });
  expect(lost.here.registry.table()?.id).toBe(id);
});

it('does not mistake the registered object index for an unknown log', async () => {
  const lost = new Lost();
  await lost.table('checkpoint');
  lost.backUp();
  lost.recover();
  expect(await lost.adoptAsPlanned(true)).toMatchObject({ adopted: [], gone: [] });
});

it.each(['its root page is missing', 'the registry has another'])(
  'names the object index as a loss when %s',
  async (fault) => {
    const lost = new Lost();
    if (fault === 'its root page is missing') await lost.copy();
    const { id, root } = await lost.table('checkpoint');
    if (fault === 'its root page is missing')
      await lost.store.remove('page', [{ generation: root!.generation, index: root!.sequence }]);
    else await lost.copy();
    lost.recover();
    if (fault === 'the registry has another')
      lost.here.do({ type: 'adopt', volume: { ...lost.harness.registry.volume(id), id: (id + 1) as VolumeId } });
    await expect(lost.adopt()).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('object index'),
    });
    expect(lost.here.registry.collection().suspended).toBe(true);
  },
);

it('adopts the log of a missed revert as a separate volume if a shrink has begun since the recovery', async () => {
  const lost = new Lost();
  const { id, logId } = await missRevert(lost);
  await lost.copy();
  lost.recover();
  lost.here.do({ type: 'resize', id, epoch: lost.here.volume(id).epoch, sizeBytes: 512, shrink: true });
  expect(await lost.adoptAsPlanned()).toMatchObject({ doubtful: [{ name: 'disk' }] });
  expect(lost.here.registry.byName('disk-adopted')).toMatchObject({ id: logId, zeroFromBytes: null });
});

it('adopts the log of a missed revert as a separate volume if a client has opened the old log', async () => {
  const lost = new Lost();
  const { id, root, logId } = await missRevert(lost);
  await lost.copy();
  lost.recover();
  lost.here.acquire(id, 'z');
  const plan = await lost.adopt({ dryRun: true });
  expect(plan).toMatchObject({
    adopted: [{ name: 'disk-adopted' }],
    doubtful: [{ name: 'disk', reason: expect.stringContaining("'disk-adopted'") }],
  });
  lost.beforeCommand = () => {
    if (lost.names().includes('disk-adopted')) throw new Error('interrupted');
  };
  await expect(lost.adopt()).rejects.toThrow('interrupted');
  lost.beforeCommand = () => undefined;
  // After another recovery the volume counts as unopened again.
  lost.here.do({ type: 'recover', incarnation: 2 });
  lost.here.acquire(logId, 'z');
  expect(await lost.adoptAsPlanned()).toMatchObject({
    adopted: [],
    changed: [],
    gone: [],
    doubtful: [{ name: 'disk' }],
  });
  expect(lost.here.registry.byName('disk-adopted')).toMatchObject({ id: logId, root });
  expect([id, logId].map((each) => logOf(lost.here.volume(each)))).toEqual([id, logId]);
});

it('keeps and marks a volume and an object index that only the backup has, when their logs are missing', async () => {
  const lost = new Lost();
  const ids = [await lost.volume('disk'), (await lost.table('checkpoint')).id];
  await lost.copy();
  for (const id of ids) await lost.store.removeLog(id);
  lost.recover();
  expect(await lost.adoptAsPlanned()).toMatchObject({ gone: [], doubtful: [{ name: 'disk' }, { name: '/files' }] });
  expect(lost.marks()).toEqual({ disk: LOG_IS_MISSING, '/files': LOG_IS_MISSING });
});

it.each(['one owner', 'a refused open'])('sets and keeps the mark of a missing log after %s', async (history) => {
  const lost = new Lost();
  const create = async (name: string) =>
    history === 'one owner' ? (await lost.withSnapshot(name)).id : lost.volume(name);
  const known = await create('known');
  lost.backUp();
  for (const id of [known, await create('new')]) {
    await lost.store.removeLog(id);
    if (history === 'a refused open') await lost.store.takeOver(id, 2 as Epoch, true);
  }
  await lost.copy();
  lost.recover();
  lost.here.do({ type: 'label', id: known, labels: doubtLabel(LOG_IS_MISSING) });
  await lost.adoptAsPlanned();
  expect(lost.marks()).toEqual({ known: LOG_IS_MISSING, new: LOG_IS_MISSING });
});

it('clears the mark of a volume whose log was restored', async () => {
  const lost = new Lost();
  const id = await lost.volume('disk');
  await lost.copy();
  lost.backUp();
  lost.recover();
  lost.here.do({ type: 'label', id, labels: doubtLabel(LOG_IS_MISSING) });
  expect(await lost.adoptAsPlanned()).toMatchObject({ doubtful: [] });
  expect(lost.marks()).toEqual({});
});

it("verifies the volumes of an old backup file, which does not count as the store's backup", async () => {
  const lost = new Lost();
  const { id, snapshot } = await lost.withSnapshot('disk');
  await lost.backUpAsBase();
  await lost.harness.record(id, { kind: 'absent', index: 1 });
  await lost.harness.release(id);
  lost.harness.remove(snapshot);
  await lost.harness.collect();
  lost.recover();
  await expect(lost.adopt()).rejects.toMatchObject({
    code: 'conflict',
    message: expect.stringContaining('no registry backup'),
  });
  expect(await lost.adoptAsPlanned(true)).toMatchObject({ copy: null, doubtful: [{ name: 'disk-snapshot' }] });
});

it('applies the users and labels of a newer backup, except those changed since the recovery', async () => {
  const lost = new Lost();
  const [before, after] = [lost.harness.registry, lost.here];
  const add = (name: string, role: 'owner' | 'member' = 'owner') =>
    before.do({
      type: 'addUser',
      user: { account: 'demo', name, role, keyHash: 'old', changedAtMs: 0 },
      tokenSecret: 'f'.repeat(64),
    });
  const id = await lost.volume('disk');
  for (const name of ['changed', 'demoted', 'removed', 'revoked', 'twice']) add(name);
  before.do({ type: 'label', id, labels: { dropped: 'old', twice: 'old' } });
  await lost.backUpAsBase();
  for (const name of ['demoted', 'removed']) before.do({ type: 'removeUser', account: 'demo', name });
  add('demoted', 'member');
  add('made');
  for (const name of ['changed', 'revoked', 'twice'])
    before.do({ type: 'changeKey', account: 'demo', name, keyHash: 'new', changedAtMs: 1 });
  before.do({ type: 'label', id, labels: { dropped: null, twice: 'new', constructor: 'new' } });
  await lost.copy();
  lost.recover();
  after.do({ type: 'removeUser', account: 'demo', name: 'revoked' });
  after.do({ type: 'changeKey', account: 'demo', name: 'twice', keyHash: 'newest', changedAtMs: 2 });
  after.do({ type: 'label', id, labels: { twice: 'newest' } });
  const { changed, users = [] } = await lost.adoptAsPlanned();
  expect(changed).toMatchObject([{ name: 'disk' }]);
  expect(users.map(({ name, change }) => `${name} ${change}`)).toEqual([
    'changed key',
    'demoted removed',
    'demoted added',
    'removed removed',
    'made added',
  ]);
  const now = after.registry.users().map(({ name, role, keyHash }) => `${name} ${role} ${keyHash}`);
  expect(now).toEqual(['changed owner new', 'demoted member old', 'made owner old', 'twice owner newest']);
  expect(after.volume(id).labels).toEqual({ constructor: 'new', twice: 'newest' });
});

describe('a token signing secret that was rotated after the recovered state', () => {
  const [LEAKED, ROTATED, NEWEST] = ['a', 'b', 'c'].map((digit) => digit.repeat(64)) as [string, string, string];

  async function lostAfterRotation(rotation: Command = { type: 'rotateSecret', tokenSecret: ROTATED }): Promise<Lost> {
    const lost = new Lost();
    const before = lost.harness.registry;
    before.do({
      type: 'addUser',
      user: { account: 'demo', name: 'anna', role: 'owner', keyHash: 'k', changedAtMs: 0 },
      tokenSecret: LEAKED,
    });
    await lost.backUpAsBase();
    before.do(rotation);
    await lost.copy();
    lost.recover();
    return lost;
  }

  it('replaces the recovered one', async () => {
    const lost = await lostAfterRotation();
    expect(await lost.adoptAsPlanned()).toMatchObject({ secretRotated: true });
    expect(lost.here.registry.tokenSecret).toBe(ROTATED);
  });

  it('includes the S3 secret, unless S3 keys were issued since the recovery', async () => {
    const lostWithKeys = () => lostAfterRotation({ type: 'setS3Secret', secret: ROTATED, replace: false });
    const lost = await lostWithKeys();
    expect(await lost.adoptAsPlanned()).toMatchObject({ s3SecretChanged: true, secretRotated: false });
    expect(lost.here.registry.s3Secret).toBe(ROTATED);

    const reissued = await lostWithKeys();
    reissued.here.do({ type: 'setS3Secret', secret: NEWEST, replace: false });
    expect(await reissued.adoptAsPlanned()).toMatchObject({ s3SecretChanged: false });
    expect(reissued.here.registry.s3Secret).toBe(NEWEST);
  });

  it('does not replace one that was rotated since the recovery', async () => {
    const lost = await lostAfterRotation();
    lost.here.do({ type: 'rotateSecret', tokenSecret: NEWEST });
    expect(await lost.adoptAsPlanned()).toMatchObject({ secretRotated: false });
    expect(lost.here.registry.tokenSecret).toBe(NEWEST);
  });
});

it.each(['journal', 'checkpoint'])(
  'finds the snapshot of an object that was copied after the last backup, in the %s',
  async (place) => {
    const lost = new Lost();
    const { snapshot: snapshotId, root } = await lost.withSnapshot('disk');
    await lost.copy();
    await lost.table(place, (held) => {
      const {
        id,
        sizeBytes: size,
        blockSizeBytes: blockBytes,
      } = lost.harness.registry.do({ type: 'keepSnapshot', ...held, snapshotId, createdAt: NOON });
      const metadata = { upload: 'u', etag: '', contentType: '', headers: {}, deleteAt: null, modifiedAtMs: 0 };
      const key = objectKey({ account: 'demo', container: 'box', name: 'archive' });
      return [
        objectEntry(key, { size, blockBytes, blocks: [], snapshot: { id, root }, ...metadata }),
        bareEntry(snapshotKey(id)),
      ];
    });
    const [{ id, sizeBytes }] = [...lost.harness.registry.registry.records()].filter(({ name }) =>
      name.startsWith('/files/'),
    ) as [VolumeRecord];
    lost.recover();
    await lost.adoptAsPlanned();
    expect(lost.here.volume(id)).toMatchObject({ kind: 'snapshot', name: `/files/0/${id}`, root, sizeBytes });
  },
);

it('drops a hidden snapshot that no object refers to and whose data GC has deleted', async () => {
  const lost = new Lost();
  const { id, snapshot: snapshotId } = await lost.withSnapshot('disk');
  let kept = snapshotId;
  const table = await lost.table('journal', (held) => {
    kept = lost.harness.registry.do({ type: 'keepSnapshot', ...held, snapshotId, createdAt: NOON }).id;
    return [ENTRY];
  });
  await lost.harness.release(id);
  for (const each of [id, snapshotId]) lost.harness.remove(each);
  await lost.store.removeLog(id);
  lost.backUp();
  await lost.store.remove('page', [
    { generation: lost.here.volume(kept).root!.generation, index: lost.here.volume(kept).root!.sequence },
  ]);
  lost.recover();
  expect(await lost.adoptAsPlanned(true)).toMatchObject({ gone: [{ id: String(kept) }], doubtful: [] });
  expect(Array.from(lost.here.registry.records(), (record) => record.id)).toEqual([table.id]);
});

it('does not mark a volume as doubtful for blocks that its journal has dropped', async () => {
  const lost = new Lost();
  const { harness } = lost;
  const id = harness.create('disk');
  await harness.open(id);
  await harness.write(id, 0, 1, 2);
  await harness.map(id).checkpoint();
  await harness.write(id, 3);
  await harness.record(id, { kind: 'absent', index: 1 });
  await harness.record(id, { kind: 'truncate', index: 2 });
  const generation = harness.map(id).naming;
  await lost.store.remove(
    'object',
    [1, 2, 3].map((index) => ({ generation, index })),
  );
  const { epoch, sizeBytes } = harness.registry.resize(id, 2 * 65_536, true);
  harness.registry.do({ type: 'clearZeroFrom', id, epoch, zeroFromBytes: sizeBytes });
  await lost.copy();
  await lost.damageOtherCopy();
  lost.recover();
  expect(await lost.adoptAsPlanned()).toMatchObject({ adopted: [{ name: 'disk' }], doubtful: [] });
});

it.each(['unopened', 'opened'])(
  'follows a backup that two recoveries in a row have missed, for an %s volume',
  async (use) => {
    const lost = new Lost();
    const { id, logId } = await missRevert(lost);
    await lost.storeBase(1, 0, 0);
    lost.harness.registry.do({ type: 'rename', id, name: 'database' });
    lost.harness.registry.do({
      type: 'addUser',
      user: { account: 'demo', name: 'new', role: 'owner', keyHash: 'k', changedAtMs: 0 },
      tokenSecret: 'f'.repeat(64),
    });
    await lost.copy();
    lost.recover();
    if (use === 'opened') lost.here.acquire(id, 'z');
    await lost.storeBase(2, 1, 5);
    lost.here.do({ type: 'recover', incarnation: 2 });
    await lost.adoptAsPlanned();
    expect(Array.from(lost.here.registry.volumes(), logOf).filter((log) => [id, logId].includes(log))).toEqual(
      use === 'opened' ? [id, logId] : [logId],
    );
    expect(Object.keys(lost.marks())).toEqual(use === 'opened' ? ['database'] : []);
    expect(lost.here.volume(id).name).toBe('database');
    expect(lost.here.registry.users()).toMatchObject([{ name: 'new' }]);
  },
);

it('clears the mark once a revert has replaced a missing log, also after an interruption', async () => {
  const lost = new Lost();
  const { id, snapshot } = await lost.withSnapshot('disk');
  lost.backUp();
  await lost.harness.revert(id, snapshot);
  await lost.harness.collect();
  await lost.copy();
  lost.recover();
  lost.here.do({ type: 'label', id, labels: doubtLabel(LOG_IS_MISSING) });
  lost.beforeCommand = () => {
    if (lost.here.volume(id).reverted) throw new Error('interrupted');
  };
  await expect(lost.adopt()).rejects.toThrow('interrupted');
  lost.beforeCommand = () => undefined;
  await lost.adoptAsPlanned();
  expect(lost.marks()).toEqual({});
});

it.each([
  ['no backup', { [USERS_LOST_LABEL]: NOON }],
  ['a backup', {}],
])('records on the object index whether users were lost, when the store has %s', async (store, labels) => {
  const lost = new Lost();
  await lost.backUpAsBase();
  await lost.table('journal');
  if (store === 'a backup') await lost.copy();
  lost.recover();
  await lost.adoptAsPlanned(true);
  expect(lost.here.registry.table()?.labels).toEqual(labels);
});

it('revokes the NBD grants that a newer backup lacks or has changed, and restores none', async () => {
  const lost = new Lost();
  const before = lost.harness.registry;
  const id = await lost.volume('disk');
  const grant = (client: string, readOnly = false) =>
    ({ type: 'grantAccess', id, grant: { client, readOnly, snapshots: false } }) as const;
  for (const client of ['kept', 'leaked', 'reduced']) before.do(grant(client));
  await lost.backUpAsBase();
  before.do({ type: 'revokeAccess', id, client: 'leaked' });
  before.do(grant('reduced', true));
  before.do(grant('lost'));
  await lost.copy();
  lost.recover();
  lost.here.do(grant('new'));
  const { revokedGrants } = await lost.adoptAsPlanned();
  expect(revokedGrants).toEqual(['leaked', 'reduced'].map((client) => ({ volume: 'disk', client })));
  expect(lost.here.volume(id).access?.map(({ client }) => client)).toEqual(['kept', 'new']);
});

it('adds the member that a tenant has added, with its mark', async () => {
  const lost = new Lost();
  const before = lost.harness.registry;
  await lost.backUpAsBase();
  const user = { account: 'a', name: 'b', role: 'member', keyHash: 'h', changedAtMs: 1, addedByTenant: true } as const;
  before.do({ type: 'addUser', user, tokenSecret: 'a'.repeat(64) });
  await lost.copy();
  lost.recover();
  await lost.adoptAsPlanned();
  expect(lost.here.registry.users()).toEqual([user]);
});

it('revokes the tokens that a newer backup lacks, and restores none', async () => {
  const lost = new Lost();
  const before = lost.harness.registry;
  const { here } = lost;
  for (const name of ['kept', 'leaked']) before.do({ type: 'createToken', token: tokenNamed(name) });
  await lost.backUpAsBase();
  before.do({ type: 'removeToken', tokenId: tokenNamed('leaked').tokenId });
  before.do({ type: 'createToken', token: tokenNamed('lost') });
  await lost.copy();
  lost.recover();
  here.do({ type: 'createToken', token: tokenNamed('new') });
  expect(await lost.adoptAsPlanned()).toMatchObject({ revokedTokens: ['leaked'] });
  expect(here.registry.tokens().map(({ name }) => name)).toEqual(['kept', 'new']);
});

it('stores the lineage of an adopted volume', async () => {
  const lost = new Lost();
  const before = lost.harness.registry;
  const { id, snapshot: snapshotId } = await lost.withSnapshot('disk');
  before.do({ type: 'clone', snapshotId, name: 'copy', sizeBytes: null, createdAt: NOON });
  await lost.copy();
  lost.recover();
  await lost.adoptAsPlanned();
  expect(lost.here.registry.byName('copy')!.ancestorIds).toEqual([id]);
});

it.each(['user', 'secret', 'retention', 'protection'] as const)(
  'without a base, refuses to drop the %s that only a backup has',
  async (setting) => {
    const lost = new Lost();
    const { id } = await missRevert(lost);
    const user = { account: 'demo', name: 'new', role: 'owner', keyHash: 'k', changedAtMs: 0 } as const;
    const commands = {
      user: { type: 'addUser', user, tokenSecret: 'f'.repeat(64) },
      secret: { type: 'setS3Secret', secret: 'f'.repeat(64), replace: true },
      retention: { type: 'setTrashRetention', retentionMs: 3_600_000 },
      protection: { type: 'protect', id, isProtected: true },
    } as const;
    if (setting === 'secret') lost.here.do({ ...commands.secret, secret: 'e'.repeat(64) });
    lost.harness.registry.do(commands[setting]);
    await lost.copy();
    lost.recover();
    await expect(lost.adopt()).rejects.toThrow('run `gc adopt` on the recovered node');
    expect(await lost.adopt({ acceptsLoss: true })).toMatchObject({ collects: true });
  },
);

it('marks the pending shrinks that only a newer backup has', async () => {
  const lost = new Lost();
  const shrink = (id: VolumeId) => lost.harness.registry.resize(id, 512, true);
  shrink(await lost.volume('accepted'));
  const known = await lost.volume('known');
  await lost.backUpAsBase();
  shrink(known);
  shrink(await lost.volume('new'));
  await lost.copy();
  lost.recover();
  await lost.adoptAsPlanned();
  const reason = expect.stringContaining('shrink to 512 bytes');
  expect(lost.marks()).toEqual({ known: reason, new: reason });
});

it('marks a pending shrink when it clears the mark of a missing log', async () => {
  const lost = new Lost();
  const { id, snapshot } = await lost.withSnapshot('disk');
  await lost.backUpAsBase();
  await lost.harness.revert(id, snapshot);
  await lost.harness.collect();
  lost.harness.registry.resize(id, 512, true);
  await lost.copy();
  lost.recover();
  lost.here.do({ type: 'label', id, labels: doubtLabel(LOG_IS_MISSING) });
  await lost.adoptAsPlanned();
  expect(lost.marks()).toEqual({ disk: expect.stringContaining('shrink to 512 bytes') });
});

it('names the changes of a backup that it skips without a base', async () => {
  const lost = new Lost();
  const { registry } = lost.harness;
  const id = await lost.volume('disk');
  const user = { account: 'demo', name: 'dismissed', role: 'owner', keyHash: 'k', changedAtMs: 0 } as const;
  registry.do({ type: 'addUser', user, tokenSecret: 'f'.repeat(64) });
  lost.backUp();
  lost.recover();
  await lost.copy();
  expect((await lost.adopt({ dryRun: true })).problems).toEqual([]);
  registry.do({ type: 'removeUser', account: user.account, name: user.name });
  registry.do({ type: 'label', id, labels: { tier: 'gold' } });
  await lost.copy();
  const { problems } = await lost.adoptAsPlanned(true);
  expect(problems).toEqual([expect.stringMatching(/differs in: users or keys, labels$/)]);
});

it('without a base, revokes the NBD grants and the older tokens that a backup lacks', async () => {
  const lost = new Lost();
  const { registry } = lost.harness;
  const id = await lost.volume('disk');
  const create = (name: string, createdAtMs: number) => {
    const fields = { role: 'admin', secretHash: 'f'.repeat(64), expiresAtMs: null } as const;
    return { type: 'createToken', token: { ...fields, tokenId: name.repeat(16), name, createdAtMs } } as const;
  };
  for (const name of ['a', 'b']) registry.do(create(name, 0));
  for (const client of ['kept', 'revoked'])
    registry.do({ type: 'grantAccess', id, grant: { client, readOnly: false, snapshots: false } });
  lost.backUp();
  registry.do({ type: 'removeToken', tokenId: 'a'.repeat(16) });
  registry.do({ type: 'revokeAccess', id, client: 'revoked' });
  const { savedAt } = await lost.copy();
  lost.recover();
  lost.here.do(create('c', Date.parse(savedAt) + 1));
  expect(await lost.adoptAsPlanned()).toMatchObject({ revokedTokens: ['a'], revokedGrants: [{ client: 'revoked' }] });
});

it('a log that is missing and then restored does not erase the other reasons of a mark', async () => {
  const lost = new Lost();
  const [restored, missing] = [await lost.volume('restored'), await lost.volume('missing')];
  const reason = 'it may be incomplete';
  lost.harness.registry.do({ type: 'label', id: restored, labels: doubtLabel(`${LOG_IS_MISSING}; ${reason}`) });
  lost.harness.registry.do({ type: 'label', id: missing, labels: doubtLabel(reason) });
  await lost.copy();
  lost.backUp();
  await lost.store.removeLog(missing);
  lost.recover();
  await lost.adoptAsPlanned();
  expect(lost.marks()).toEqual({ restored: reason, missing: `${LOG_IS_MISSING}; ${reason}` });
  expect(expectedLog(lost.here.volume(missing))).toBe('anything');
});

it("reports the time of the leader's backup, also if the recovery started from a newer state", async () => {
  const lost = new Lost();
  const { savedAt, index } = await lost.copy();
  lost.backUp();
  await lost.storeBase(1, 0, index + 1);
  lost.recover();
  expect((await lost.adoptAsPlanned()).copy).toEqual({ savedAt, index });
});

it.each([
  { term: 1, problems: [] },
  { term: 2, problems: [expect.stringContaining('lacks its first part')] },
])('compares a deleted backup of term $term with a longer log of term 1', async ({ term, problems }) => {
  const lost = new Lost();
  const origin = await lost.copy();
  const index = origin.index + 1;
  const changes = changesText({ ...origin, index, term, base: index, part: 1 }, []);
  await lost.store.backups.writePart({ set: setOf(0, 'b'), part: 1 }, gzipSync(changes));
  lost.backUp();
  await lost.storeBase(1, 0, index + 1);
  lost.recover();
  expect((await lost.adoptAsPlanned()).problems).toEqual(problems);
});

it('applies a late backup of a later term, although the log of the recovered node was longer', async () => {
  const lost = new Lost();
  const { registry } = lost.harness;
  const user = { account: 'demo', name: 'dismissed', role: 'owner', keyHash: 'k', changedAtMs: 0 } as const;
  registry.do({ type: 'addUser', user, tokenSecret: 'f'.repeat(64) });
  const origin = await lost.copy();
  lost.backUp();
  await lost.storeBase(1, 0, origin.index + 2);
  lost.recover();
  registry.do({ type: 'removeUser', account: user.account, name: user.name });
  const late = await packBackup({ ...origin, index: origin.index + 1, term: 2 }, registry.registry.entries());
  await lost.store.backups.writePart({ set: setOf(0, 'b'), part: 0 }, late);
  await lost.adoptAsPlanned();
  expect(lost.here.registry.users()).toEqual([]);
});
