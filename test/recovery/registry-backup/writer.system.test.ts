/**
 * The registry backup in the store, with two nodes that may both act as leader and a store that delays, fails or loses
 * responses.
 */

import { gzipSync } from 'node:zlib';
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { ArchipelagoError, hex16, Prng, silentLog } from '../../../src/base/index.ts';
import { openMemoryStore, type PartName } from '../../../src/blocker/index.ts';
import type { LeaderWorkers } from '../../../src/cluster/leader-workers.ts';
import type { StateChange } from '../../../src/raft/index.ts';
import { findBackups } from '../../../src/recovery/registry-backup/reader.ts';
import { setOf } from '../../../src/recovery/registry-backup/sets.ts';
import { RegistryBackupWriter } from '../../../src/recovery/registry-backup/writer.ts';
import { invalidateSets, readCopies, removeSets } from '../../../src/recovery/registry-backups.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { LATEST_LEVEL, Registry } from '../../../src/registry/index.ts';
import { creation, epoch, RegistryHarness } from '../../registry/harness.ts';
import { longOnly } from '../../support/long-only.ts';

const CLUSTER = 'c'.repeat(32);
const NOTHING = new Uint8Array(0);
const NAMES = ['n1', 'n2'] as const;

/** One log, and the registry state at each index. */
class Group {
  readonly clock = new ManualClock();
  readonly store = openMemoryStore();
  readonly log: Uint8Array[] = [];
  private readonly changes: StateChange[][] = [];
  private known = { index: 0, entries: new Map<string, Uint8Array>() };
  readonly nodes = new Map(NAMES.map((name) => [name, new Node(this, name)]));
  readonly harness = new RegistryHarness();
  leader: string | null = null;
  term = 1;
  /** The outcome of a store operation: whether it takes effect, and whether it is acknowledged. */
  fate: () => { done: boolean; error: ArchipelagoError | null } = () => ({ done: true, error: null });

  constructor() {
    this.harness.registry.onStored((changes, index) => {
      this.changes[index] = [...changes];
    });
    this.commit({ type: 'raiseLevel', level: LATEST_LEVEL });
    this.commit({ type: 'requestCollection' });
    for (const name of NAMES)
      this.commit({
        type: 'startNode',
        name,
        peerId: `peer${name}`,
        controlAddresses: [],
        dataAddresses: [],
        version: '1.0.0',
      });
  }

  commit(command: Parameters<RegistryHarness['apply']>[0]): void {
    this.harness.apply(command);
    this.log.push(encodeCommand(command));
    if (this.leader !== null) this.nodes.get(this.leader as 'n1')?.catchUp();
  }

  create(name: string): void {
    this.commit(creation(name));
  }

  lead(name: 'n1' | 'n2'): void {
    this.leader = name;
    this.term++;
    this.nodes.get(name)?.lead(true);
  }

  async operate<Value>(operation: () => Promise<Value>): Promise<Value> {
    const { done, error } = this.fate();
    const value = done ? await operation() : null;
    if (error !== null) throw error;
    return value as Value;
  }

  async pass(ms: number): Promise<void> {
    for (let at = 0; at < ms; at += 100) {
      this.clock.advance(100);
      // Compression runs in real time.
      for (const { writer } of this.nodes.values()) await writer['writing']?.catch(() => undefined);
    }
  }

  /** Returns the registry state at a log index. */
  private at(index: number): Map<string, Uint8Array> {
    if (index < this.known.index) this.known = { index: 0, entries: new Map() };
    const { entries } = this.known;
    while (this.known.index < index) {
      for (const { key, value } of this.changes[++this.known.index] ?? []) {
        if (value === null) entries.delete(key);
        else entries.set(key, value);
      }
    }
    return entries;
  }

  /** Returns the newest backup in the store, after checking it against the registry state at its index. */
  async copy(): Promise<{ index: number; problems: readonly string[] } | null> {
    const { backups, problems } = findBackups(await readCopies(this.store.backups), CLUSTER);
    const [newest] = backups;
    if (newest === undefined) return null;
    const { index } = newest.origin;
    const expected = this.at(index);
    expect(newest.entries.size).toBe(expected.size);
    for (const [key, value] of expected)
      if (Buffer.compare(newest.entries.get(key) ?? NOTHING, value) !== 0) expect.fail(`${key} at ${index}`);
    return { index, problems };
  }
}

class Node {
  readonly registry = new Registry();
  readonly workers: LeaderWorkers;
  readonly writer: RegistryBackupWriter;
  private readonly group: Group;
  private applied = 0;
  private term = 0;

  constructor(group: Group, name: string) {
    this.group = group;
    const raft = {
      readBarrier: async () => {
        if (group.leader !== name) throw new ArchipelagoError('unavailable', `${name} does not lead`);
        this.catchUp();
      },
      status: () => ({ appliedIndex: this.applied, term: this.term }) as never,
    };
    const store = {
      writePart: (part: PartName, bytes: Uint8Array) => group.operate(() => group.store.backups.writePart(part, bytes)),
      hasPart: async (part: PartName) => (await group.store.backups.readPart(part)) !== null,
      listSets: async () => (await group.store.backups.listParts()).map(({ set }) => set),
      removeSets: (sets: readonly number[]) => group.operate(() => removeSets(group.store.backups, sets)),
      invalidateSets: (sets: readonly number[]) => group.operate(() => invalidateSets(group.store.backups, sets)),
    };
    const { clock } = group;
    this.writer = new RegistryBackupWriter({
      node: name,
      clusterId: CLUSTER,
      registry: this.registry,
      raft: () => raft,
      store,
      clock,
      log: silentLog,
    });
    this.workers = startWorkers({ registry: this.registry, clock }, this.writer);
  }

  catchUp(): void {
    const { log } = this.group;
    while (this.applied < log.length) this.registry.apply(log[this.applied++] as Uint8Array, this.applied, 1);
  }

  lead(leads: boolean): void {
    this.term = this.group.term;
    this.workers.leaderChanged(leads);
    if (leads) this.catchUp();
  }
}

it('has each change within a second, and starts a new full backup when it runs out of parts', async () => {
  const group = new Group();
  const { writer } = group.nodes.get('n1') as Node;
  expect(writer.behindMs).toBeNull();
  group.lead('n1');
  await group.pass(1000);
  expect(await group.copy()).toEqual({ index: 4, problems: [] });
  const parts = new Set<number>();
  const labels = Object.fromEntries(Array.from({ length: 64 }, (_, place) => [`label${place}`, 'x'.repeat(200)]));
  for (let round = 0; round < 50; round++) {
    for (let count = 0; count < 5; count++) group.commit(creation(`v${round}-${count}`, { labels }));
    await group.pass(900);
    expect(await group.copy()).toEqual({ index: group.log.length, problems: [] });
    expect(writer.behindMs).toBe(0);
    parts.add((await group.store.backups.listParts()).length);
  }
  expect(Math.max(...parts)).toBe(32);
});

longOnly(it)('reports its lag, and catches up when the store accepts writes again', async () => {
  const group = new Group();
  group.lead('n1');
  await group.pass(1000);
  const { writer } = group.nodes.get('n1') as Node;
  group.fate = () => ({ done: false, error: new ArchipelagoError('unavailable', 'the store is silent') });
  for (let count = 0; count < 2100; count++) group.create(`v${count}`);
  await group.pass(60_000);
  expect(await group.copy()).toMatchObject({ index: 4 });
  expect(writer.behindMs).toBe(60_000);
  await expect(writer.settle()).rejects.toMatchObject({ code: 'unavailable' });
  group.fate = () => ({ done: true, error: null });
  await group.pass(40_000);
  expect(await group.copy()).toEqual({ index: group.log.length, problems: [] });
  expect(writer.behindMs).toBe(0);
});

it('is deleted from a full store, so that it never refers to data that GC deletes', async () => {
  const group = new Group();
  group.lead('n2');
  await group.pass(1000);
  group.lead('n1');
  await group.pass(1000);
  group.create('a');
  const { writer } = group.nodes.get('n1') as Node;
  await writer.settle();
  expect(await group.copy()).toMatchObject({ index: 5 });
  group.create('b');
  const fates = [{ done: false, error: new ArchipelagoError('no-space', 'the store is full') }];
  group.fate = () => fates.pop() ?? { done: true, error: null };
  await writer.settle();
  expect(findBackups(await readCopies(group.store.backups), CLUSTER)).toEqual({ backups: [], problems: [] });
  await group.pass(2000);
  expect(await group.copy()).toMatchObject({ index: 6 });
});

it.for([
  { earlier: ['n1', 'n2'], leader: 'n1' },
  { earlier: ['n1', 'n2', 'n1'], leader: 'n2' },
] as const)('never leaves only an older backup while it is deleted: %j', async ({ earlier, leader }) => {
  const group = new Group();
  for (const name of earlier) {
    group.lead(name);
    await group.pass(1000);
    group.create(`v${group.term}`);
    await group.pass(1000);
    group.nodes.get(name)!.lead(false);
  }
  const newest = await group.copy();
  const { backups } = group.store;
  const removePart = backups.removePart.bind(backups);
  const left = new Set<number | undefined>();
  backups.removePart = async (name) => {
    const existed = await removePart(name);
    left.add((await group.copy())?.index);
    return existed;
  };
  // The new leader's own set is not the newest.
  group.lead(leader);
  const fates = [{ done: false, error: new ArchipelagoError('no-space', 'the store is full') }];
  group.fate = () => fates.pop() ?? { done: true, error: null };
  await group.nodes.get(leader)!.writer.settle();
  expect([...left]).toEqual([newest!.index, undefined]);
});

/** n1 is deposed while it deletes the backups from a full store. Its first deletion arrives late, and it then crashes. */
async function deleteBackupOfNextLeader(changesLater = true): Promise<{ group: Group; older: number }> {
  const group = new Group();
  for (const name of ['n2', 'n1'] as const) {
    group.lead(name);
    group.create(`of-${name}`);
    await group.pass(1000);
  }
  group.nodes.get('n2')!.lead(false);
  const older = group.log.length;
  const { backups } = group.store;
  const removePart = backups.removePart.bind(backups);
  vi.spyOn(backups, 'removePart').mockImplementation(async (name) => {
    if (group.leader === 'n2') return name.set === setOf(0, 'n2') ? removePart(name) : Promise.reject('crashed');
    group.nodes.get('n1')!.lead(false);
    group.lead('n2');
    await group.pass(1000);
    if (changesLater) group.create('newest');
    await group.pass(1000);
    return removePart(name);
  });
  group.create('refused');
  const fates = [{ done: false, error: new ArchipelagoError('no-space', 'the store is full') }];
  group.fate = () => fates.pop() ?? { done: true, error: null };
  await expect(group.nodes.get('n1')!.writer.settle()).rejects.toBe('crashed');
  return { group, older };
}

it.for([
  { deleted: 'with later changes', changesLater: true },
  { deleted: 'without later changes', changesLater: false },
])("does not pass for current after a deposed leader has deleted the next leader's, $deleted", async (when) => {
  const { group, older } = await deleteBackupOfNextLeader(when.changesLater);
  expect(await group.copy()).toEqual({
    index: older,
    problems: [`a registry backup in the store (${hex16(setOf(0, 'n2'))}) lacks its first part`],
  });
});

it.each(['save', 'settle'] as const)('is written again by %s after a deposed leader has deleted it', async (method) => {
  const { group } = await deleteBackupOfNextLeader();
  await group.nodes.get('n2')!.writer[method]();
  expect(await group.copy()).toEqual({ index: group.log.length, problems: [] });
});

it('ignores what is left of an older backup, unless that is damaged', async () => {
  const group = new Group();
  for (const name of NAMES) {
    group.lead(name);
    await group.pass(1000);
    group.create(`of-${name}`);
    await group.pass(1000);
  }
  const { backups } = group.store;
  const set = setOf(0, 'n1');
  await invalidateSets(backups, [set]);
  expect(await backups.listParts()).toContainEqual({ set, part: 1 });
  expect(await group.copy()).toEqual({ index: group.log.length, problems: [] });
  await backups.writePart({ set, part: 2 }, Buffer.from('damaged'));
  expect((await group.copy())?.problems).toHaveLength(1);
  await removeSets(backups, [set]);
  expect((await backups.listParts()).filter((part) => part.set === set)).toEqual([]);
});

/** Lets a node lead until its set has a full backup and an incremental part. */
async function leadAndChange(group: Group, name: 'n1' | 'n2'): Promise<void> {
  group.lead(name);
  await group.pass(1000);
  group.create(`v${group.term}`);
  await group.pass(1000);
  group.nodes.get(name)!.lead(false);
}

it('reports a deleted backup only until a later incarnation has ended its adoption', async () => {
  const group = new Group();
  for (const name of NAMES) await leadAndChange(group, name);
  await invalidateSets(group.store.backups, [setOf(0, 'n2')]);
  group.commit({ type: 'recover', incarnation: 1 });
  await leadAndChange(group, 'n1');
  expect((await group.copy())?.problems).toHaveLength(1);
  group.commit({ type: 'endAdoption' });
  await leadAndChange(group, 'n1');
  expect(await group.copy()).toEqual({ index: group.log.length, problems: [] });
});

it('does not pass for current if the only backup of a later incarnation was deleted', async () => {
  const group = new Group();
  await leadAndChange(group, 'n1');
  const older = group.log.length;
  group.commit({ type: 'recover', incarnation: 1 });
  await leadAndChange(group, 'n2');
  await invalidateSets(group.store.backups, [setOf(1, 'n2')]);
  expect(await group.copy()).toEqual({
    index: older,
    problems: [`a registry backup in the store (${hex16(setOf(1, 'n2'))}) lacks its first part`],
  });
});

it('deletes a damaged backup last, because it shows that the others may be outdated', async () => {
  const group = new Group();
  group.lead('n1');
  await group.pass(1000);
  const { backups } = group.store;
  const [intact] = await backups.listParts();
  await backups.writePart({ set: 1, part: 0 }, Buffer.from('damaged'));
  const removePart = vi.spyOn(backups, 'removePart');
  await removeSets(backups, [1, intact!.set]);
  expect([...new Set(removePart.mock.calls.map(([{ set }]) => set))]).toEqual([intact!.set, 1]);
  expect(await backups.listParts()).toEqual([]);
});

it('orders the deletions by incarnation, and then by the newest part of each backup', async () => {
  const { backups } = openMemoryStore();
  for (const { set, part, ...position } of [
    { set: 1, part: 0, incarnation: 1, index: 5 },
    { set: 1, part: 1, incarnation: 1, index: 20 },
    { set: 2, part: 0, incarnation: 1, index: 10 },
    { set: 3, part: 0, incarnation: 0, index: 99 },
  ]) {
    const head = JSON.stringify({ clusterId: CLUSTER, term: 1, savedAt: '', ...position });
    await backups.writePart({ set, part }, gzipSync(`${head}\n`));
  }
  const removePart = vi.spyOn(backups, 'removePart');
  await removeSets(backups, [1, 2, 3]);
  expect([...new Set(removePart.mock.calls.map(([{ set }]) => set))]).toEqual([3, 2, 1]);
});

it('removes the backups of earlier incarnations only once its own includes the adoption', async () => {
  const group = new Group();
  group.lead('n1');
  await group.pass(1000);
  const { workers } = group.nodes.get('n1') as Node;
  const sets = async () => new Set((await group.store.backups.listParts()).map(({ set }) => set)).size;
  group.commit({ type: 'recover', incarnation: 1 });
  group.lead('n2');
  workers.leaderChanged(false);
  const next = (group.nodes.get('n2') as Node).writer;
  await next.settle();
  expect(await sets()).toBe(2);
  group.commit({ type: 'endAdoption' });
  group.fate = () => ({ done: false, error: new ArchipelagoError('io-error', 'the disk has failed') });
  await expect(next.settle()).rejects.toMatchObject({ code: 'io-error' });
  expect(await sets()).toBe(2);
  group.fate = () => ({ done: true, error: null });
  await next.settle();
  expect(await sets()).toBe(1);
});

longOnly(it)('is always a consistent past state under random faults, and never regresses', async () => {
  for (let seed = 1; seed <= 8; seed++) {
    const chance = new Prng(seed);
    const group = new Group();
    group.fate = () => {
      const error = chance.chance(0.3) ? new ArchipelagoError('timeout', 'no answer') : null;
      return { done: error === null || chance.chance(0.5), error };
    };
    let newest = -1;
    let names = 0;
    for (let step = 0; step < 120; step++) {
      if (chance.chance(0.1) || step === 0) {
        const next = chance.chance(0.5) ? 'n1' : 'n2';
        const before = group.leader;
        group.lead(next);
        // The previous leader steps down immediately or later.
        if (before !== null && before !== next && chance.chance(0.7)) group.nodes.get(before as 'n1')?.lead(false);
      }
      if (chance.chance(0.2))
        for (const name of NAMES) if (name !== group.leader) group.nodes.get(name)?.workers.leaderChanged(false);
      for (let count = chance.below(4); count > 0; count--) {
        const old = group.harness.registry.byName(`v${chance.below(names + 1)}`);
        if (old !== null && chance.chance(0.5)) group.commit({ type: 'remove', id: old.id, epoch: epoch(0) });
        else group.create(`v${names++}`);
      }
      await group.pass(100 * chance.below(8));
      const found = await group.copy();
      expect(found?.index ?? -1, `seed ${seed}, step ${step}`).toBeGreaterThanOrEqual(newest);
      newest = found?.index ?? -1;
    }
    group.fate = () => ({ done: true, error: null });
    await group.pass(31_000);
    expect(await group.copy(), `seed ${seed}`).toEqual({ index: group.log.length, problems: [] });
  }
});

it('saves on request without waiting for a batch, and keeps the earlier backup if the store is full', async () => {
  const group = new Group();
  const { writer, workers } = group.nodes.get('n1') as Node;
  group.lead('n1');
  group.create('first');
  expect(await writer.save()).toBe(true);
  expect(await group.copy()).toMatchObject({ index: 5 });
  group.create('second');
  group.fate = () => ({ done: false, error: new ArchipelagoError('no-space', 'the store is full') });
  await expect(writer.save()).rejects.toMatchObject({ code: 'no-space' });
  expect(await group.copy()).toMatchObject({ index: 5 });
  workers.leaderChanged(false);
  expect(await writer.save()).toBe(false);
});

it('saves a change that was committed before the call, but that the leader had not applied', async () => {
  const group = new Group();
  group.lead('n1');
  await group.pass(1000);
  const node = group.nodes.get('n1') as Node;
  vi.spyOn(node, 'catchUp').mockImplementationOnce(() => undefined);
  group.create('late');
  await node.writer.save();
  expect(await group.copy()).toMatchObject({ index: group.log.length });
});

it('is not written by a leader that was deposed before its first backup', async () => {
  const group = new Group();
  group.lead('n2');
  await group.pass(1000);
  const before = await readCopies(group.store.backups);
  group.nodes.get('n1')!.lead(true);
  await group.pass(1000);
  expect(await readCopies(group.store.backups)).toEqual(before);
});

it('is not deleted from a full store by a leader that was deposed during its write', async () => {
  const group = new Group();
  group.lead('n1');
  await group.pass(1000);
  group.create('a');
  vi.spyOn(group, 'fate').mockImplementationOnce(() => {
    group.leader = 'n2';
    return { done: false, error: new ArchipelagoError('no-space', 'the store is full') };
  });
  await Promise.allSettled([group.nodes.get('n1')!.writer.settle()]);
  expect(await group.copy()).toMatchObject({ index: 4 });
});

it('loses its full backup first, so that an interrupted removal leaves no older state', async () => {
  const { backups } = openMemoryStore();
  const remove = vi.spyOn(backups, 'removePart').mockRejectedValue(new Error('interrupted'));
  await expect(removeSets(backups, [1])).rejects.toThrow('interrupted');
  expect(remove).toHaveBeenCalledExactlyOnceWith({ set: 1, part: 0 });
});
