/** The GC fixture at feature level 4, with scoped cycles whose store operations are counted. */
import { checkScopedDeletions } from '../../../chaos/checkers/scoped-deletions.ts';
import type { VolumeId } from '../../../src/base/index.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { GcCycle } from '../../../src/mapper/index.ts';
import { ScopeMembers } from '../../../src/services/gc/scope-members.ts';
import { NOON } from '../../registry/harness.ts';
import { GcFixture } from './fixture.ts';

export class ScopedFixture extends GcFixture {
  /** The store calls of the last scoped cycle. A removal counts once for each name. */
  calls: string[] = [];
  isScanMarking = false;
  /** The check reads all maps, which then count as calls. */
  checksDeletions = true;

  constructor(level = 4) {
    super();
    this.raise(level);
  }

  raise(level: number): void {
    const { registry } = this.registry;
    while (registry.level < level) this.registry.do({ type: 'raiseLevel', level: registry.level + 1 });
  }

  /** Opens a volume, writes the blocks, takes a snapshot if it has a name, and releases the volume. */
  async fill(id: VolumeId, indexes: number[], snapshot?: string): Promise<VolumeId> {
    await this.open(id);
    await this.write(id, ...indexes);
    const result = snapshot === undefined ? id : await this.snapshot(id, snapshot);
    await this.release(id);
    return result;
  }

  /** Collects all pending removals. Returns false if the cycle has left something to the full scan. */
  async collectRemovals(): Promise<boolean> {
    const { registry } = this.registry;
    const removals = [...registry.removals.values()];
    this.calls = [];
    let reads = 0;
    const { nextGeneration, nextVolumeId } = registry;
    const cycle = new GcCycle(
      { cycle: 1, nextGeneration, nextVolumeId },
      {
        store: this.countingStore(),
        bootId: 'boot',
        closed: this.closed,
        records: async () => {
          await this.onLook(++reads);
          const members = new ScopeMembers();
          for (const record of registry.records()) members.put(record);
          return members.of(removals);
        },
        takeOver: () => Promise.resolve(),
        mayRemove: () => Promise.resolve(),
        clock: this.clock,
        maxOperationsPerSecond: 1_000_000,
        memoryBytes: 64 << 20,
      },
    );
    if (this.checksDeletions)
      checkScopedDeletions(
        cycle,
        () => [...registry.records()],
        (violation) => {
          if (violation !== null) throw violation;
        },
      );
    const isComplete = await cycle.runScoped(removals, () => this.isScanMarking);
    const { freedObjects, freedBytes } = cycle.progress;
    const result = { node: 'a', startedAt: NOON, finishedAt: NOON, freedObjects, freedBytes };
    const ids = removals.map(({ id }) => id);
    this.registry.do({ type: 'finishRemovals', ids, outcome: isComplete ? 'complete' : 'partial', ...result });
    return isComplete;
  }

  private countingStore(): BlockStore {
    return new Proxy(this.store, {
      get: (store, name: string) => {
        const member = Reflect.get(store, name);
        if (typeof member !== 'function') return member;
        return (...parameters: unknown[]) => {
          this.calls.push(...(name === 'remove' ? (parameters[1] as unknown[]).map(() => name) : [name]));
          return member.apply(store, parameters);
        };
      },
    });
  }
}
