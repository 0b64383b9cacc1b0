/**
 * Simulated collectors: separate processes on the same disk, which can be slow, pause, overlap and overtake each other.
 */
import type { Clock } from '../../../src/base/index.ts';
import { GcCycle } from '../../../src/mapper/gc/collector.ts';
import { type ClosedLogs, decodeHeader, PageWalk } from '../../../src/mapper/index.ts';
import { TableWalk } from '../../../src/mapper/table/core/walk.ts';
import type { Removal } from '../../../src/registry/index.ts';
import { ScopeMembers } from '../../../src/services/gc/scope-members.ts';
import { checkNoneDead } from '../../checkers/all-dead-objects-freed.ts';
import { checkNoneMissing } from '../../checkers/no-live-object-freed.ts';
import { checkScopedDeletions } from '../../checkers/scoped-deletions.ts';
import { nextTurn } from '../turns.ts';
import type { SimRegistry } from './registry.ts';
import type { SteppedStore, StorageBackend } from './setting.ts';

/** A stopped clock, so that a collector never times out. */
const PATIENT_CLOCK: Clock = {
  nowMs: () => 0,
  wallMs: () => 0,
  setTimer(_delayMs, callback) {
    let cancelled = false;
    void nextTurn().then(() => cancelled || callback());
    return {
      cancel: () => {
        cancelled = true;
      },
    };
  },
};

export class SimCollector {
  readonly store: SteppedStore;
  /** Null while it runs. */
  outcome: { readonly error: unknown } | null = null;
  private readonly collection: GcCycle;

  constructor(
    disk: StorageBackend,
    registry: SimRegistry,
    seed: number,
    closed: ClosedLogs,
    plant?: (collection: GcCycle) => void,
    mayBeScoped = false,
  ) {
    const { begun, removals } = registry.beginRemovals();
    const isScoped = mayBeScoped && removals.length > 0;
    this.store = disk.open(seed);
    const { store } = this;
    const options = {
      store,
      bootId: `boot ${disk.boot}`,
      closed,
      // Reads the registry at some point between request and response.
      records: () => store.promise(() => (isScoped ? membersOf(registry, removals) : registry.records())),
      takeOver: () => Promise.resolve(),
      mayRemove: () => Promise.resolve(),
      clock: PATIENT_CLOCK,
      maxOperationsPerSecond: Number.POSITIVE_INFINITY,
      memoryBytes: 1 << 20,
    };
    this.collection = new GcCycle(isScoped ? begun : registry.beginCollection(), options);
    plant?.(this.collection);
    const ended = (error: unknown) => {
      this.outcome = { error };
    };
    (isScoped ? this.runScoped(registry, removals) : this.collection.run()).then(() => ended(null), ended);
  }

  private async runScoped(registry: SimRegistry, removals: readonly Removal[]): Promise<void> {
    checkScopedDeletions(
      this.collection,
      () => registry.records(),
      (violation) => {
        if (violation !== null) throw violation;
      },
    );
    // Safety must not depend on sparing the pages that another collector reads.
    await this.collection.runScoped(removals, () => false);
    registry.finishRemovals(removals);
  }

  get freed(): number {
    return this.collection.progress.freedObjects;
  }
}

function membersOf(registry: SimRegistry, removals: readonly Removal[]) {
  const members = new ScopeMembers();
  for (const record of registry.records()) members.put(record);
  return members.of(removals);
}

/** Checks that the disk holds exactly the reachable data. The disk must be idle and all volumes released. */
export async function expectNothingDead(store: SteppedStore, registry: SimRegistry): Promise<void> {
  const reached = { object: new Set<string>(), page: new Set<string>() };
  const object = (generation: number, index: number) => reached.object.add(`${generation}/${index}`);
  const maps = new PageWalk({
    page: ({ generation, sequence }) => reached.page.add(`${generation}/${sequence}`),
    object,
  });
  const tables = new TableWalk(({ generation, sequence }) => {
    reached.page.add(`${generation}/${sequence}`);
    return true;
  }, object);
  for (const { id, kind, root } of registry.records()) {
    const header = kind === 'snapshot' ? null : await store.readHeader(id);
    (kind === 'table' ? tables : maps).add(header ? decodeHeader(header, id).header.root : root);
  }
  for (let page = maps.next(); page !== null; page = maps.next())
    maps.supply(page, await store.readPage(page.generation, page.sequence));
  for (let page = tables.next(); page !== null; page = tables.next())
    tables.supply(page, await store.readPage(page.generation, page.sequence));
  const records = registry.records();
  const logs = new Set<number>();
  for await (const ids of store.listLogs()) for (const id of ids) logs.add(id);
  checkNoneDead('the log of volume', new Set(records.map(({ id }) => id)), logs);
  for (const kind of ['object', 'page'] as const) {
    const present = new Set<string>();
    for await (const names of store.list(kind, () => true))
      for (const { generation, index } of names) present.add(`${generation}/${index}`);
    checkNoneDead(kind, reached[kind], present);
    checkNoneMissing(reached[kind], present);
  }
}
