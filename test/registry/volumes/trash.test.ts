/** The commands of the trash and of protection. */
import { describe, expect, it } from 'vitest';
import type { Command } from '../../../src/registry/commands.ts';
import { epoch, GIB, id, life, MIB, NOON, RegistryHarness } from '../harness.ts';

const [DISK, BASE] = [id(1), id(2)];
const LATER = '2026-01-31T13:00:00.000Z';
const held = { id: DISK, epoch: epoch(1) };
const trash = { type: 'trash', ...held, isDrained: false, removedAt: NOON, retentionMs: 1000, blocks: 3 } as const;
const trashBase = { ...trash, id: BASE, epoch: epoch(0) };
const restore = { type: 'restoreFromTrash', id: DISK, name: 'disk' } as const;
const purge = (removedAt: string) =>
  ({ type: 'purgeTrash', entries: [{ id: DISK, removedAt }], isExpiry: true }) as const;

/** Node a owns `disk`, which has the snapshot `base`. */
function setUp(): RegistryHarness {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: 4 });
  harness.create('disk', { labels: { 'archipelago/removing': 'ganeti', tier: 'fast' } });
  harness.acquire(DISK, 'a');
  harness.snapshot(DISK, 'base');
  return harness;
}

describe('a record in the trash', () => {
  it('frees its name, and stays a root of garbage collection', () => {
    const harness = setUp();
    harness.do(trash);
    for (const registry of [harness.registry, harness.reload()]) {
      expect([registry.byName('disk'), registry.byName('id:1'), registry.byId(DISK)]).toEqual([null, null, null]);
      expect(Array.from(registry.records(), (record) => record.id)).toEqual([DISK, BASE]);
      expect(registry.indexes.byTrait.ids('hidden')).toEqual([]);
      expect(registry.trashed.totals()).toEqual({ entries: 1, allocatedBytes: 12 * MIB });
      expect(registry.removals.size).toBe(0);
    }
    harness.create('disk');
    harness.refuse(restore, 'exists');
    harness.refuse({ ...restore, name: 'id:7' }, 'invalid-argument');
    expect(harness.do({ ...restore, name: 'old' }).labels).toEqual({ tier: 'fast' });
    harness.refuse({ ...restore, name: 'again' }, 'not-found');
    expect(harness.registry.trashed.totals()).toEqual({ entries: 0, allocatedBytes: 0 });
  });

  it('keeps its generations open unless its owner has drained', () => {
    expect(setUp().do(trash)).toMatchObject({ owner: null, clean: false, openGenerations: [2] });
    expect(setUp().do({ ...trash, isDrained: true })).toMatchObject({ owner: null, clean: true, openGenerations: [] });
    const expired = setUp();
    expired.do({ type: 'expireNode', node: 'a', livenessEpoch: life(1), term: 1 });
    expect(expired.do({ ...trash, isDrained: true })).toMatchObject({ clean: false, openGenerations: [2] });
  });

  it('can be taken over, and refuses the commands of users', () => {
    const harness = setUp();
    harness.do(trash);
    harness.do(trashBase);
    const opener = { id: DISK, node: 'a', livenessEpoch: life(1) };
    harness.do({ type: 'acquire', ...held, ...opener });
    const owned = { id: DISK, epoch: epoch(2) };
    const commands: Command[] = [
      { ...trash, ...owned },
      { type: 'remove', ...owned },
      { type: 'reserveGeneration', ...owned },
      { type: 'resize', ...owned, sizeBytes: MIB, shrink: true },
      { type: 'revert', ...owned, snapshotId: BASE },
      { type: 'rename', id: DISK, name: 'other' },
      { type: 'open', ...opener, shared: false },
      { type: 'protect', id: DISK, isProtected: true },
      { type: 'clone', snapshotId: BASE, name: 'clone', sizeBytes: null, createdAt: NOON },
    ];
    for (const command of commands) harness.refuse(command, 'not-found', /is in the trash/);
    harness.do({ type: 'release', ...owned });
  });

  it('can lose the grant of one client, and keeps those of the others', () => {
    const harness = setUp();
    const grants = ['revoked', 'kept'].map((client) => ({ client, readOnly: false, snapshots: true }));
    for (const grant of grants) harness.do({ type: 'grantAccess', id: DISK, grant });
    harness.do(trash);
    harness.do({ type: 'revokeAccess', id: DISK, client: 'revoked' });
    expect(harness.do(restore).access).toEqual(grants.slice(1));
  });

  it('is not purged by a command from before its restore', () => {
    const harness = setUp();
    harness.do(trash);
    harness.do(restore);
    expect(harness.do(purge(NOON))).toEqual([]);
    harness.do({ ...trash, removedAt: LATER });
    expect(harness.do(purge(NOON))).toEqual([]);
    expect(harness.do(purge(LATER))).toEqual([DISK]);
    expect(harness.do(purge(LATER))).toEqual([]);
    expect([...harness.registry.removals.keys()]).toEqual([DISK]);
  });

  it('is listed in pages by the time of its removal', () => {
    const harness = setUp();
    harness.do(trashBase);
    harness.do({ ...trash, removedAt: LATER });
    const before = (position: string) => harness.registry.trashed.before(position).map((record) => record.id);
    expect([`${LATER}/10`, `${LATER}/1`, `${NOON}/2`].map(before)).toEqual([[BASE, DISK], [BASE], []]);
  });
});

it('a late command of a previous leader does not set the trash clock back', () => {
  const harness = setUp();
  for (const clockMs of [120_000, 60_000]) harness.do({ type: 'advanceTrashClock', clockMs });
  expect(harness.do(trash).trashed?.dueMs).toBe(121_000);
});

it('an unfinished import can be neither trashed nor protected', () => {
  const harness = setUp();
  const { id, epoch } = harness.create('image', { importer: { node: 'a', livenessEpoch: life(1) } });
  harness.refuse({ ...trash, id, epoch }, 'in-use', /imported/);
  harness.refuse({ type: 'protect', id, isProtected: true }, 'in-use', /imported/);
});

it('protection refuses removal, revert and shrinking, and is not inherited', () => {
  const harness = setUp();
  harness.do({ type: 'protect', id: DISK, isProtected: true });
  expect(harness.snapshot(DISK, 'later').protected).toBeUndefined();
  harness.release(DISK);
  harness.resize(DISK, 2 * GIB);
  const commands: Command[] = [
    trash,
    { type: 'remove', ...held },
    { type: 'revert', ...held, snapshotId: BASE },
    { type: 'resize', ...held, sizeBytes: GIB, shrink: true },
  ];
  for (const command of commands) harness.refuse(command, 'conflict', /is protected/);
  harness.do({ type: 'protect', id: DISK, isProtected: false });
  harness.do(trash);
});
