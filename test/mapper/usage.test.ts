/** Space scans of real maps, compared with a model that lists the block objects of each volume, and with real GC. */
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { GcFixture } from '../../chaos/fixtures/gc.ts';
import { backupSnapshotName, type Generation, type VolumeId } from '../../src/base/index.ts';
import type { SpaceMeter } from '../../src/blocker/index.ts';
import { entryChange, plainEntry, type SpaceReport, scanSpace, withUnits } from '../../src/mapper/index.ts';
import type { SpaceScanOptions } from '../../src/mapper/usage/scan.ts';
import { LATEST_LEVEL, moveSnapshotName } from '../../src/registry/index.ts';
import { NOON } from '../registry/harness.ts';
import { runsInTier } from '../support/long-only.ts';
import { SEED } from '../support/seed.ts';
import { aged, partial } from './core/support.ts';

/** Each block object has another size, and nothing else takes space, so sums identify sets of objects. */
const sizeOf = (generation: number, index: number) => 1 + ((generation * 7919 + index * 104_729) % 1_000_003);
const bytesOf = (names: Iterable<string>) =>
  [...names].reduce((bytes, name) => bytes + sizeOf(...(name.split('/').map(Number) as [number, number])), 0);

function scan(fixture: GcFixture, options: Partial<SpaceScanOptions> = {}): Promise<SpaceReport> {
  const { store, clock } = fixture;
  const { registry } = fixture.registry;
  const meter: SpaceMeter = {
    sizesOf: (kind, names) =>
      Promise.all(
        names.map(async (name) =>
          kind === 'object' && (await store.objectExists(name)) ? sizeOf(name.generation, name.index) : 0,
        ),
      ),
    overheadOf: async () => 0,
    sizeOfLog: async () => 0,
    peekLog: (volume) => store.readLog(volume),
  };
  let reads = 0;
  return scanSpace({
    store,
    meter,
    bootId: 'boot',
    clock,
    async readRegistry() {
      await fixture.onLook(++reads);
      const { nextGeneration, nextVolumeId } = registry;
      return { records: registry.sortedRecords(), nextGeneration, nextVolumeId };
    },
    coversStore: true,
    labelKeys: ['team'],
    memoryBytes: 64 << 20,
    report: () => undefined,
    ...options,
  });
}

const usageOf = ({ volumes }: SpaceReport, id: VolumeId) => volumes.find((volume) => volume.id === id);

/** The generations of a block's sources, the oldest first. */
type Entry = readonly Generation[];

/** Applies each operation to the real maps and to plain copies of their entries. */
class Model {
  readonly fixture = new GcFixture();
  readonly entries = new Map<VolumeId, Map<number, Entry>>();
  /** Objects that a volume has created in its open generations. GC keeps them, whether or not the map has them. */
  private readonly created = new Map<VolumeId, Set<string>>();
  private count = 0;

  pick(choice: number, kind?: 'volume' | 'snapshot'): VolumeId | undefined {
    const ids = [...this.entries.keys()].filter((id) => kind === undefined || this.record(id).kind === kind);
    return ids[choice % ids.length];
  }

  record(id: VolumeId) {
    return this.fixture.registry.volume(id);
  }

  add(id: VolumeId, from: VolumeId | null, team: number): void {
    this.entries.set(id, new Map(from === null ? [] : this.entries.get(from)));
    this.fixture.registry.do({ type: 'label', id, labels: { team: team % 3 === 0 ? null : `t${team % 3}` } });
  }

  async apply([operation, choice, block]: readonly [string, number, number]): Promise<void> {
    const { fixture, entries } = this;
    const [volume, snapshot] = [this.pick(choice, 'volume'), this.pick(block, 'snapshot')];
    const name = `v${++this.count}`;
    if (operation === 'create' || volume === undefined) return this.add(fixture.create(name), null, choice);
    if (operation === 'clone' && snapshot !== undefined)
      return this.add(fixture.clone(snapshot, name), snapshot, choice);
    if (operation === 'remove') return this.remove(this.pick(choice)!);
    if (operation === 'release') return this.release(volume);
    if (this.record(volume).owner === null) await fixture.open(volume);
    const map = entries.get(volume)!;
    if (operation === 'snapshot') {
      this.add(await fixture.snapshot(volume, name), volume, block);
      this.created.delete(volume);
    } else if (operation === 'revert' && snapshot !== undefined && this.record(snapshot).originId === volume) {
      await fixture.revert(volume, snapshot);
      entries.set(volume, new Map(entries.get(snapshot)));
      this.created.delete(volume);
    } else if (operation === 'checkpoint') await fixture.map(volume).checkpoint();
    else if (operation === 'trim' || operation === 'shrink') {
      await fixture.record(volume, { kind: operation === 'trim' ? 'absent' : 'truncate', index: block });
      for (const index of map.keys()) if (operation === 'trim' ? index === block : index >= block) map.delete(index);
    } else await this.write(volume, block, operation === 'partial');
  }

  private async write(id: VolumeId, index: number, isPartial: boolean): Promise<void> {
    const generation = this.fixture.map(id).naming;
    const created = this.created.get(id) ?? new Set();
    if (!created.has(`${generation}/${index}`)) await this.fixture.createObject(id, index);
    this.created.set(id, created.add(`${generation}/${index}`));
    const before = (isPartial && this.entries.get(id)!.get(index)) || [];
    const sources = [...before.filter((each) => each !== generation).slice(-7), generation];
    let entry = plainEntry({ generation: sources[0]!, index });
    for (const [first, each] of sources.entries())
      entry = withUnits(entry, { generation: each, index }, [{ first, end: first + 1 }]);
    await this.fixture.record(id, entryChange(index, entry));
    this.entries.get(id)!.set(index, sources);
  }

  private async release(id: VolumeId): Promise<void> {
    if (this.record(id).owner !== null) await this.fixture.release(id);
    this.created.delete(id);
  }

  async remove(id: VolumeId): Promise<void> {
    await this.release(id);
    this.fixture.remove(id);
    this.entries.delete(id);
  }

  /** A cycle as the leader runs it, with the checkpoints before it. */
  async collect(): Promise<void> {
    for (const id of this.entries.keys())
      if (this.record(id).owner !== null && this.fixture.map(id).pages.hasDroppedBlocks)
        await this.fixture.map(id).checkpoint();
    await this.fixture.collect();
  }

  objectsOf(ids: readonly VolumeId[]): Set<string> {
    const ofMap = (id: VolumeId) =>
      [...this.entries.get(id)!].flatMap(([index, entry]) => entry.map((generation) => `${generation}/${index}`));
    return new Set(ids.flatMap((id) => [...ofMap(id), ...(this.created.get(id) ?? [])]));
  }

  usageOf(ids: readonly VolumeId[]) {
    const own = this.objectsOf(ids);
    const others = this.objectsOf([...this.entries.keys()].filter((id) => !ids.includes(id)));
    const sharedBytes = bytesOf([...own].filter((name) => others.has(name)));
    return { exclusiveBytes: bytesOf(own) - sharedBytes, sharedBytes };
  }
}

const OPERATIONS = 'write write write write partial partial snapshot snapshot clone clone trim shrink checkpoint';
const history = fc.array(
  fc.tuple(
    fc.constantFrom(...`${OPERATIONS} release revert remove create`.split(' ')),
    fc.nat(11),
    // Three leaves, with blocks at their edges.
    fc.constantFrom(0, 1, 2, 1023, 1024, 1025, 5000),
  ),
  { minLength: 20, maxLength: 70 },
);

describe('a space scan', () => {
  it('agrees with the model in one pass or in many, and predicts exactly what GC frees', async () => {
    const property = fc.asyncProperty(history, fc.nat(), async (operations, choice) => {
      const model = new Model();
      const { fixture } = model;
      for (const operation of operations) await model.apply(operation);
      const report = await scan(fixture);
      const ids = [...model.entries.keys()];
      expect(report.volumes).toHaveLength(ids.length);
      for (const id of ids) expect(usageOf(report, id)).toMatchObject({ ...model.usageOf([id]), problem: null });
      for (const [value, members] of Map.groupBy(ids, (id) => model.record(id).labels['team'] ?? null))
        expect(report.groups[0]).toContainEqual({
          value,
          volumes: members.length,
          unreadableId: null,
          ...model.usageOf(members),
        });
      const { exclusiveBytes, sharedBytes, unreferencedBytes } = report.store;
      expect(exclusiveBytes + sharedBytes + unreferencedBytes).toBe(bytesOf(await fixture.stored()));
      expect(await scan(fixture, { memoryBytes: await tightMemoryBytes(fixture) })).toEqual(report);

      await model.collect();
      const before = bytesOf(await fixture.stored());
      expect(before).toBe(exclusiveBytes + sharedBytes);
      const removed = model.pick(choice);
      if (removed === undefined) return;
      await model.remove(removed);
      await model.collect();
      expect(before - bytesOf(await fixture.stored())).toBe(usageOf(report, removed)!.exclusiveBytes);
    });
    await fc.assert(property, { seed: SEED, numRuns: runsInTier(50) });
  });

  /** Enough for the maps, but only for half of the items. */
  async function tightMemoryBytes(fixture: GcFixture): Promise<number> {
    const [pages, objects] = [await fixture.stored('page'), await fixture.stored()];
    const records = fixture.registry.registry.sortedRecords();
    const sets = pages.length + records.reduce((sum, { openGenerations }) => sum + 1 + openGenerations.length, 0);
    return 1500 + 420 * sets + 100 * (pages.length + objects.length);
  }

  /** A volume that has overwritten block 0 since its snapshot, and shares block 1 with it. */
  async function volumeWithSnapshot() {
    const fixture = new GcFixture();
    const volume = fixture.create('volume');
    const { naming } = await fixture.open(volume);
    await fixture.write(volume, 0, 1);
    const snapshot = await fixture.snapshot(volume, 'snapshot');
    await fixture.write(volume, 0);
    return { fixture, volume, snapshot, sharedBytes: sizeOf(naming, 1) };
  }

  it("counts a backup's snapshot with its volume, unless it is protected", async () => {
    const { fixture, volume, snapshot, sharedBytes } = await volumeWithSnapshot();
    const apart = await scan(fixture);
    const totalBytes = apart.store.exclusiveBytes + sharedBytes;
    fixture.registry.do({ type: 'label', id: volume, labels: { team: 'sales' } });
    fixture.registry.do({ type: 'rename', id: snapshot, name: backupSnapshotName('volume', '0'.repeat(16)) });
    const report = await scan(fixture);
    const whole = { exclusiveBytes: totalBytes, sharedBytes: 0 };
    expect(usageOf(report, volume)).toMatchObject(whole);
    expect(usageOf(report, snapshot)).toEqual({ ...usageOf(apart, snapshot), countsWithVolume: true });
    expect(report).toMatchObject({ store: whole, groups: [[{ value: 'sales', volumes: 1, ...whole }]] });
    fixture.registry.do({ type: 'protect', id: snapshot, isProtected: true });
    expect((await scan(fixture)).volumes).toEqual(apart.volumes);
  });

  it("counts a move's snapshot with its volume", async () => {
    const fixture = new GcFixture();
    const { registry } = fixture;
    registry.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    const id = fixture.create('volume');
    await fixture.open(id);
    await fixture.write(id, 0, 1);
    const goal = { class: 'default', inherited: false, bytesPerSecond: 0 };
    const name = moveSnapshotName(registry.do({ type: 'beginMove', id, ...goal, startedAt: NOON }).move!.id);
    const [generation, { epoch }] = [registry.reserve(id), registry.volume(id)];
    const { root, durable } = await fixture.map(id).createSnapshotPoint(generation);
    await durable;
    registry.do({ type: 'moveSnapshot', id, epoch, generation, name, root, createdAt: NOON });
    await fixture.write(id, 0);
    expect((await scan(fixture)).store).toMatchObject({ sharedBytes: 0, objectBytes: 0, unreferencedBytes: 0 });
  });

  it('reads a shared page once', async () => {
    const { fixture, snapshot, volume } = await volumeWithSnapshot();
    await fixture.release(volume);
    fixture.remove(volume);
    for (let count = 0; count < 50; count++) fixture.clone(snapshot, `clone${count}`);
    let reads = 0;
    const store = Object.create(fixture.store) as typeof fixture.store;
    store.readPage = (...page) => {
      reads++;
      return fixture.store.readPage(...page);
    };
    expect((await scan(fixture, { store })).volumes).toHaveLength(51);
    expect(reads).toBe(1);
  });

  it('takes several passes if its memory is short, and fails if no number of them suffices', async () => {
    const fixture = new GcFixture();
    const volume = fixture.create('volume');
    await fixture.open(volume);
    await fixture.write(volume, ...Array.from({ length: 320 }, (_, place) => 50 * place));
    const whole = await scan(fixture);
    let reads = 0;
    fixture.onLook = async () => void reads++;
    expect(await scan(fixture, { memoryBytes: 12_000 })).toEqual(whole);
    expect(reads).toBeGreaterThan(6);
    await expect(scan(fixture, { memoryBytes: 500 })).rejects.toMatchObject({ code: 'no-space' });
  });

  it('catches up with a snapshot that is cloned, removed and collected while it reads', async () => {
    const { fixture, volume, snapshot, sharedBytes } = await volumeWithSnapshot();
    const store = Object.create(fixture.store) as typeof fixture.store;
    let change: Promise<unknown> | undefined;
    store.readPage = async (...page) => {
      change ??= (async () => {
        const clone = fixture.clone(snapshot, 'clone');
        await fixture.open(clone);
        await fixture.write(clone, 0);
        await fixture.release(clone);
        await fixture.map(volume).checkpoint();
        fixture.remove(snapshot);
        await fixture.collect();
      })();
      await change;
      return fixture.store.readPage(...page);
    };
    const report = await scan(fixture, { store });
    expect(usageOf(report, snapshot)).toBeUndefined();
    expect(report.volumes).toMatchObject(Array(2).fill({ sharedBytes, problem: null }));
  });

  it('reads a volume again that has taken a snapshot meanwhile', async () => {
    const { fixture, volume } = await volumeWithSnapshot();
    let later = volume;
    fixture.onLook = async (read) => {
      if (read !== 2) return;
      await fixture.write(volume, 7);
      later = await fixture.snapshot(volume, 'later');
    };
    const report = await scan(fixture);
    expect(usageOf(report, later)).toMatchObject({ exclusiveBytes: 0 });
  });

  it('counts the blocks of a split leaf, without those that the journal has dropped', async () => {
    const fixture = new GcFixture();
    const id = fixture.create('volume');
    const blocks = Array.from({ length: 256 }, (_, at) => 4 * at);
    for (const _ of ['bases', 'own objects']) {
      await fixture.open(id);
      await fixture.write(id, ...blocks);
      await fixture.release(id);
    }
    const map = await fixture.open(id);
    for (const index of blocks) await map.recordChange(aged(index, [blocks]));
    const before = map.pageSequence;
    await map.checkpoint();
    expect(map.pageSequence - before).toBe(17);
    await map.recordChange({ kind: 'absent', index: 100 });
    await map.recordChange({ kind: 'truncate', index: 900 });
    const kept = blocks.filter((index) => index !== 100 && index < 900);
    const exclusiveBytes = bytesOf(kept.flatMap((index) => [`1/${index}`, `2/${index}`]));
    expect(usageOf(await scan(fixture), id)).toMatchObject({ exclusiveBytes });
  });

  it.each(['block', 'snapshot'])('marks a lost log of which only a %s is evidence', async (evidence) => {
    const fixture = new GcFixture();
    const id = fixture.create('disk');
    await fixture.open(id);
    await fixture.write(id, 1);
    if (evidence === 'snapshot') await fixture.snapshot(id, 'monday');
    await fixture.store.removeLog(id);
    expect(usageOf(await scan(fixture), id)?.problem).toMatch(/is missing from the store/);
  });

  it('on RADOS, lists the pools no more often while a first open is in flight', async () => {
    const fixture = new GcFixture();
    const id = fixture.create('disk');
    await fixture.open(id);
    await fixture.write(id, 1);
    const store = Object.assign(fixture.store, { kind: 'rados' });
    const list = vi.spyOn(store, 'list');
    const expected = usageOf(await scan(fixture), id);
    const listings = list.mock.calls.length;
    vi.spyOn(store, 'readLog').mockResolvedValueOnce(null);
    expect(usageOf(await scan(fixture), id)).toEqual(expected);
    expect(list).toHaveBeenCalledTimes(2 * listings);
  });

  it('marks a lost log and a missing page, and fails on any other error of the store', async () => {
    const { fixture, volume, snapshot } = await volumeWithSnapshot();
    const store = Object.create(fixture.store) as typeof fixture.store;
    store.readPage = () => Promise.reject(new Error('the disk has failed'));
    await expect(scan(fixture, { store })).rejects.toThrow('the disk has failed');
    await fixture.release(volume);
    await fixture.store.removeLog(volume);
    const { generation, sequence } = fixture.registry.volume(snapshot).root!;
    await fixture.store.remove('page', [{ generation, index: sequence }]);
    const report = await scan(fixture);
    expect(usageOf(report, volume)?.problem).toMatch(/is missing from the store/);
    expect(usageOf(report, snapshot)?.problem).toMatch(/page/);
    expect(report.groups[0]![0]!.unreadableId).not.toBeNull();
  });
});

describe('a map', () => {
  it('needs a checkpoint before GC only once it has dropped a block object', async () => {
    const fixture = new GcFixture();
    const id = fixture.create('volume');
    const map = await fixture.open(id);
    const base = map.naming;
    await fixture.write(id, 0);
    await fixture.snapshot(id, 'snapshot');
    await fixture.write(id, 1);
    for (const presence of [1, 3]) await map.recordChange(partial(0, map.naming, base, presence));
    await map.recordChange({ kind: 'absent', index: 9 });
    expect(map.pages.hasDroppedBlocks).toBe(false);
    await map.recordChange({ kind: 'plain', index: 0, generation: map.naming });
    expect(map.pages.hasDroppedBlocks).toBe(true);
    await map.checkpoint();
    expect(map.pages.hasDroppedBlocks).toBe(false);
  });
});
