/**
 * Finds what each volume, each snapshot and the object index keeps from garbage collection, by the collector's rules
 * (`gc/collector.ts`): its log, its checkpointed tree, everything that its journal mentions, and everything in its open
 * generations except superseded pages. An owner checkpoints before a cycle (`volume/gc/checkpoints.ts`), so an owned
 * volume keeps only the blocks of its current map.
 */
import {
  ArchipelagoError,
  type Clock,
  forEachBounded,
  type Generation,
  type PageRef,
  pause,
  type VolumeId,
} from '../../base/index.ts';
import type { BlockStore, CollectedKind, SpaceMeter } from '../../blocker/index.ts';
import { logEpochOf, logOf, openGenerationsOf } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { objectsOf } from '../core/entry.ts';
import { decodeHeader } from '../core/header.ts';
import { visitJournalReferences } from '../core/journal-references.ts';
import { Leaf } from '../core/leaf.ts';
import { decodePage } from '../core/page.ts';
import type { VolumeHeader } from '../core/types.ts';
import { visitLeaf } from '../core/walk.ts';
import { readCreatedLog, validateLog } from '../log-evidence.ts';
import { storedJournal } from '../stored-map.ts';
import { recordVisitor, TableWalk } from '../table/core/walk.ts';
import { type Inventory, ItemSet } from './inventory.ts';
import { NO_RUNS, type Runs } from './runs.ts';

/**
 * A read fails if GC removes the tree after a checkpoint or a removal, or if the owner is appending to the log. Only a
 * failure in the last round counts as damage.
 */
const ROUNDS = 4;
const RETRY_MS = 100;
/** The number of maps that are read concurrently. */
const PARALLEL = 8;
const MAP_ERRORS: ReadonlySet<string> = new Set(['corrupt', 'not-found', 'unavailable', 'unsupported-version']);

/** The registry at one index, which is no older than the request for it. */
export interface RegistryState {
  /** Includes the hidden records. */
  readonly records: readonly VolumeRecord[];
  readonly nextVolumeId: VolumeId;
  readonly nextGeneration: Generation;
}

/** Each phase of each pass counts from 0. */
export interface ScanProgress {
  readonly done: number;
  /** Null if it is unknown. */
  readonly total: number | null;
  readonly unit: 'maps' | 'blocks';
}

export interface UsageMarkingOptions {
  readonly store: Pick<BlockStore, 'kind' | 'cipher' | 'readPage' | 'list' | 'listLogs'>;
  readonly meter: SpaceMeter;
  readonly bootId: string;
  readonly clock: Clock;
  readonly readRegistry: () => Promise<RegistryState>;
  /** Whether garbage, and what only the object index uses, is added to the inventory too. */
  readonly coversStore: boolean;
  readonly report: (progress: ScanProgress) => void;
}

export interface Footprint {
  readonly record: VolumeRecord;
  /** Their union is what the record keeps. */
  readonly sets: Runs[];
  readonly header: VolumeHeader | null;
  /** Why the map cannot be read. `sets` is incomplete then. */
  readonly problem: string | null;
}

/** The entries that a journal has replaced or dropped. */
interface Changes {
  readonly blocks: readonly number[];
  /** A shrink has dropped all entries from this one on. */
  readonly droppedFrom: number;
}

export class UsageMarking {
  private readonly options: UsageMarkingOptions;
  private readonly inventory: Inventory;
  /** By log id, which changes with a revert. */
  private readonly footprints = new Map<VolumeId, Footprint>();
  /** The items at and below each page, so that a shared subtree is read once. */
  private readonly subtrees = new Map<string, Promise<Runs>>();
  /** The registry of the current round. */
  private records: readonly VolumeRecord[] = [];
  private mapCount = 0;

  constructor(options: UsageMarkingOptions, inventory: Inventory) {
    this.options = options;
    this.inventory = inventory;
  }

  async run(): Promise<Footprint[]> {
    const registry = await this.markMaps();
    const table = registry.records.find(({ kind }) => kind === 'table');
    if (table !== undefined) await this.markTable(table);
    await this.markListed(registry);
    return [...this.footprints.values()];
  }

  /**
   * Reads the registry again after the maps, and catches up with it. Otherwise a snapshot that was removed meanwhile
   * could be missing together with its new clone, and their blocks would seem exclusive to another map.
   */
  private async markMaps(): Promise<RegistryState> {
    const { footprints, options } = this;
    for (let round = 1; ; round++) {
      const registry = await options.readRegistry();
      this.records = registry.records;
      const present = new Set(registry.records.map(logOf));
      for (const id of footprints.keys()) if (!present.has(id)) footprints.delete(id);
      const unread = registry.records.filter((record) => record.kind !== 'table' && !this.isCurrent(record));
      this.mapCount = footprints.size + unread.filter((record) => !footprints.has(logOf(record))).length;
      await forEachBounded(mostClonedFirst(unread), PARALLEL, (record) => this.mark(record));
      if (unread.length === 0 || round === ROUNDS) return registry;
      if (!unread.every((record) => this.isCurrent(record))) await pause(options.clock, RETRY_MS);
    }
  }

  /** A snapshot, a release and a takeover each change the open generations. */
  private isCurrent(record: VolumeRecord): boolean {
    const footprint = this.footprints.get(logOf(record));
    if (footprint === undefined || footprint.problem !== null) return false;
    const { epoch, owner, openGenerations } = footprint.record;
    return (
      epoch === record.epoch &&
      owner?.node === record.owner?.node &&
      openGenerations.join() === record.openGenerations.join()
    );
  }

  private async markTable(table: VolumeRecord): Promise<void> {
    await this.mark(table);
    for (let round = 2; round <= ROUNDS && !this.isCurrent(table); round++) {
      await pause(this.options.clock, RETRY_MS);
      await this.mark(table);
    }
  }

  private async mark(record: VolumeRecord): Promise<void> {
    const footprint = await this.read(record).catch((error: unknown): Footprint => {
      if (!(error instanceof ArchipelagoError) || !MAP_ERRORS.has(error.code)) throw error;
      return { record, sets: [], header: null, problem: error.message };
    });
    this.footprints.set(logOf(record), footprint);
  }

  private async read(record: VolumeRecord): Promise<Footprint> {
    const { inventory } = this;
    const id = logOf(record);
    const isTable = record.kind === 'table';
    const log = await this.readLog(record);
    // A clone without a header still starts at its snapshot's root.
    const header = log?.header ? decodeHeader(log.header, id).header : null;
    const root = header === null ? record.root : header.root;
    const own = new ItemSet();
    const addKnownOnly = isTable && !this.options.coversStore;
    const add = (kind: CollectedKind, generation: Generation, index: number) =>
      addKnownOnly ? inventory.addIfKnown(kind, generation, index, own) : inventory.add(kind, generation, index, own);
    const addBlock = (generation: Generation, index: number) => add('object', generation, index);
    const replayed = log !== null && !isTable && record.owner !== null ? storedJournal(log, id) : null;
    const changes = { blocks: [...(replayed?.blocks.keys() ?? [])], droppedFrom: replayed?.droppedFrom ?? Infinity };
    const isChanged = changes.blocks.length > 0 || changes.droppedFrom < Infinity;
    let tree = NO_RUNS;
    if (isTable) await this.walkTable(root, add);
    else if (root !== null && isChanged) await this.addUnchanged(root, changes, own);
    else if (root !== null) tree = await this.subtreeOf(root);
    if (log !== null) inventory.addLog(id, own);
    if (replayed !== null) {
      for (const { generation, index } of [...replayed.blocks.values()].flatMap(objectsOf)) addBlock(generation, index);
    } else if (log !== null) {
      const visitKeys = isTable ? recordVisitor(this.options.store, id, addBlock) : undefined;
      visitJournalReferences(log.segments, id, header?.segment ?? 0, addBlock, visitKeys);
    }
    this.reportMaps();
    return { record, sets: [tree, inventory.retain(own.runs.build())], header, problem: null };
  }

  private async readLog(record: VolumeRecord) {
    if (record.kind === 'snapshot' || logEpochOf(record) === 0) return null;
    const { store, meter, clock } = this.options;
    const read = () => meter.peekLog(logOf(record));
    const log = await readCreatedLog(store, record, read, () => pause(clock, RETRY_MS));
    const damage = await validateLog(this.options, record, log, this.records);
    if (damage instanceof ArchipelagoError) throw damage;
    return log;
  }

  private subtreeOf(ref: PageRef): Promise<Runs> {
    const key = `${ref.generation}.${ref.sequence}.${ref.checksum}`;
    let subtree = this.subtrees.get(key);
    if (subtree === undefined) {
      subtree = this.readSubtree(ref).catch((error: unknown) => {
        this.subtrees.delete(key);
        throw error;
      });
      this.subtrees.set(key, subtree);
    }
    return subtree;
  }

  private async readSubtree(ref: PageRef): Promise<Runs> {
    const { inventory } = this;
    const page = decodePage(ref, await this.readPage(ref));
    const set = new ItemSet();
    inventory.add('page', ref.generation, ref.sequence, set);
    if (page instanceof Leaf) visitLeaf(page, (generation, index) => inventory.add('object', generation, index, set));
    else for (const child of page.children) if (child !== null) set.runs.addAll(await this.subtreeOf(child));
    return inventory.retain(set.runs.build());
  }

  /** Adds the pages at and below `ref`, and the blocks of the entries that the journal has not changed. */
  private async addUnchanged(ref: PageRef, changes: Changes, set: ItemSet): Promise<void> {
    const { inventory } = this;
    const page = decodePage(ref, await this.readPage(ref));
    inventory.add('page', ref.generation, ref.sequence, set);
    if (page instanceof Leaf) {
      const changed = new Set(changes.blocks);
      visitLeaf(page, (generation, index, block) => {
        if (block < changes.droppedFrom && !changed.has(block)) inventory.add('object', generation, index, set);
      });
      return;
    }
    const bySlot = Map.groupBy(changes.blocks, (block) => page.slotOf(block));
    for (const [slot, child] of page.children.entries()) {
      if (child === null || page.firstOf(slot) >= changes.droppedFrom) continue;
      const blocks = bySlot.get(slot) ?? [];
      const isChanged = blocks.length > 0 || page.firstOf(slot + 1) > changes.droppedFrom;
      if (isChanged) await this.addUnchanged(child, { ...changes, blocks }, set);
      else set.runs.addAll(await this.subtreeOf(child));
    }
  }

  private async walkTable(
    root: PageRef | null,
    add: (kind: CollectedKind, generation: Generation, index: number) => void,
  ): Promise<void> {
    // A table is a tree, so no page is reached twice.
    const walk = new TableWalk(
      () => true,
      (generation, index) => add('object', generation, index),
    );
    walk.add(root);
    for (let page = walk.next(); page !== null; page = walk.next()) {
      add('page', page.generation, page.sequence);
      walk.supply(page, await this.readPage(page));
    }
  }

  private readPage({ generation, sequence }: PageRef): Promise<Uint8Array> {
    this.reportMaps();
    return this.options.store.readPage(generation, sequence);
  }

  private reportMaps(): void {
    this.options.report({ done: this.footprints.size, total: this.mapCount, unit: 'maps' });
  }

  /** Adds what no map refers to: the rest of the open generations, and the garbage. */
  private async markListed({ nextGeneration, nextVolumeId }: RegistryState): Promise<void> {
    const { store, coversStore, report } = this.options;
    const { inventory } = this;
    const open = new Map<Generation, { footprint: Footprint; set: ItemSet }>();
    for (const footprint of this.footprints.values())
      for (const generation of openGenerationsOf(footprint.record))
        open.set(generation, { footprint, set: new ItemSet() });
    if (open.size === 0 && !coversStore) return;
    const isWanted = (generation: Generation) => {
      // A listing may run for long without a batch.
      report({ done, total: null, unit: 'blocks' });
      return open.has(generation) || (coversStore && generation < nextGeneration);
    };
    let done = 0;
    for (const kind of ['page', 'object'] as const) {
      for await (const batch of store.list(kind, isWanted)) {
        for (const { generation, index } of batch) {
          const user = open.get(generation);
          const header = user?.footprint.header;
          // The tree already has those pages below the header's limit that are not superseded.
          const isOld = kind === 'page' && header?.namingGeneration === generation && index < header.nextPageSequence;
          inventory.add(kind, generation, index, user === undefined || isOld ? null : user.set);
        }
        done += batch.length;
        report({ done, total: null, unit: 'blocks' });
      }
    }
    for (const { footprint, set } of open.values()) footprint.sets.push(inventory.retain(set.runs.build()));
    if (!coversStore) return;
    for await (const batch of store.listLogs())
      for (const id of batch) if (id < nextVolumeId && !this.footprints.has(id)) inventory.addLog(id, null);
  }
}

/** The blocks of an image get consecutive numbers if it is read first, and then each of its clones takes few runs. */
function mostClonedFirst(records: readonly VolumeRecord[]): VolumeRecord[] {
  const clones = new Map<VolumeId | null, number>();
  for (const { kind, originId } of records)
    if (kind === 'volume') clones.set(originId, (clones.get(originId) ?? 0) + 1);
  return records.toSorted((a, b) => (clones.get(b.id) ?? 0) - (clones.get(a.id) ?? 0));
}
