/** Fixture for GC tests: real maps over an in-memory store and a real registry, advanced one step at a time. */
import { ArchipelagoError, type Clock, type Generation, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { type BlockStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { GcCycle, type GcOptions } from '../../../src/mapper/gc/collector.ts';
import { ClosedLogs, type MapChange, OpenMap, PageCache } from '../../../src/mapper/index.ts';
import { logOf, type VolumeRecord } from '../../../src/registry/index.ts';
import { RegistryHarness as RegistryStory } from '../../registry/harness.ts';

const NOON = '2026-01-31T12:00:00.000Z';
const BLOCK_BYTES = 64 * 1024;

/** A clock whose timers fire in the next event loop iteration and advance the time. */
class HastyClock implements Clock {
  private now = 0;
  nowMs = () => this.now;
  wallMs = () => 0;
  setTimer(delayMs: number, callback: () => void) {
    const timer = setImmediate(() => {
      this.now += delayMs;
      callback();
    });
    return { cancel: () => clearImmediate(timer) };
  }
}

export class GcFixture {
  readonly store: BlockStore = openMemoryStore();
  readonly registry = new RegistryStory();
  readonly maps = new Map<VolumeId, OpenMap>();
  readonly closed = new ClosedLogs();
  /** Called before each registry read, with its number in the cycle. */
  onLook: (look: number) => Promise<void> = async () => undefined;
  /** Called before the sweep lists anything. */
  onSweep: () => Promise<void> = async () => undefined;
  /** Overrides the result of a registry read, for planted bugs and unusual histories. */
  shown: (record: VolumeRecord) => VolumeRecord = (record) => record;
  readonly clock = new HastyClock();

  constructor() {
    this.registry.startNode('a');
    this.registry.startNode('b');
  }

  create(name: string): VolumeId {
    return this.registry.create(name, { sizeBytes: 2 ** 30, blockSizeBytes: BLOCK_BYTES }).id;
  }

  clone(snapshot: VolumeId, name: string): VolumeId {
    return this.registry.do({ type: 'clone', snapshotId: snapshot, name, sizeBytes: null, createdAt: NOON }).id;
  }

  /** Node a becomes the owner. */
  async open(id: VolumeId): Promise<OpenMap> {
    const { record, generation, clean } = this.registry.acquire(id, 'a');
    const takeover = await this.store.takeOver(logOf(record), record.epoch, clean);
    const map = await OpenMap.open({
      blockStore: this.store,
      takeover,
      volume: logOf(record),
      epoch: record.epoch,
      initialRoot: record.root,
      naming: { generation },
      bootId: 'boot',
      cache: new PageCache(),
      log: silentLog,
    });
    this.maps.set(id, map);
    return map;
  }

  /** A first write: an object under the naming generation, and its record. */
  async write(id: VolumeId, ...indexes: number[]): Promise<void> {
    const map = this.map(id);
    for (const index of indexes) {
      await this.createObject(id, index);
      await map.recordChange({ kind: 'plain', index, generation: map.naming });
    }
  }

  async createObject(id: VolumeId, index: number): Promise<void> {
    const map = this.map(id);
    await new Promise<void>((resolve, reject) => {
      const object = map.store.object(map.naming, index);
      if (object.create(0, new Uint8Array(512).fill(1), { storeDone: (error) => (error ? reject(error) : resolve()) }))
        resolve();
    });
  }

  record(id: VolumeId, change: MapChange): Promise<void> {
    return this.map(id).recordChange(change);
  }

  map(id: VolumeId): OpenMap {
    return this.maps.get(id) as OpenMap;
  }

  /** Returns the snapshot's id. */
  async snapshot(id: VolumeId, name: string): Promise<VolumeId> {
    const commit = await this.cut(id, name);
    return commit();
  }

  /** Runs a snapshot up to the command that registers it. */
  async cut(id: VolumeId, name: string): Promise<() => VolumeId> {
    const generation = this.registry.reserve(id);
    const { epoch } = this.registry.volume(id);
    const { root, durable } = await this.map(id).createSnapshotPoint(generation);
    await durable;
    return () => this.registry.do({ type: 'snapshot', id, epoch, generation, name, root, createdAt: NOON }).id;
  }

  async release(id: VolumeId): Promise<void> {
    await this.map(id).checkpoint();
    await this.map(id).close();
    this.registry.release(id);
  }

  /** Rolls the volume back to the snapshot. */
  async revert(id: VolumeId, snapshotId: VolumeId): Promise<void> {
    await this.release(id);
    if (this.registry.registry.level < 3) for (const level of [2, 3]) this.registry.do({ type: 'raiseLevel', level });
    this.registry.do({ type: 'revert', id, epoch: this.registry.volume(id).epoch, snapshotId });
  }

  remove(id: VolumeId): void {
    this.registry.do({ type: 'remove', id, epoch: this.registry.volume(id).epoch });
  }

  begin() {
    return this.registry.do({
      type: 'beginCollection',
      node: 'a',
      livenessEpoch: this.registry.lifeOf('a'),
      startedAt: NOON,
    });
  }

  collection(options: Partial<GcOptions> = {}): GcCycle {
    let looks = 0;
    const store = Object.create(this.store) as BlockStore;
    let swept = false;
    store.list = (kind, wanted) => {
      const names = this.store.list(kind, wanted);
      const { onSweep } = this;
      return (async function* () {
        if (!swept) await onSweep();
        swept = true;
        yield* names;
      })();
    };
    return new GcCycle(this.begin(), {
      store,
      bootId: 'boot',
      closed: this.closed,
      records: async () => {
        await this.onLook(++looks);
        return [...this.registry.registry.volumes()].map(this.shown);
      },
      takeOver: () => Promise.reject(new ArchipelagoError('internal', 'nothing has to be taken over')),
      mayRemove: () => Promise.resolve(),
      clock: this.clock,
      maxOperationsPerSecond: 1_000_000,
      memoryBytes: 64 << 20,
      ...options,
    });
  }

  /** Runs a cycle, and returns the number of block objects and pages that it removed. */
  async collect(options: Partial<GcOptions> = {}): Promise<number> {
    const collection = this.collection(options);
    await collection.run();
    return collection.progress.freedObjects;
  }

  async stored(kind: 'object' | 'page' = 'object'): Promise<string[]> {
    const names: string[] = [];
    for await (const batch of this.store.list(kind, () => true))
      names.push(...batch.map(({ generation, index }) => `${generation}/${index}`));
    return names.sort();
  }

  generation(value: number): Generation {
    return value as Generation;
  }
}
