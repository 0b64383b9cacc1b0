/** Planted bugs of the table scenario. Each omits a rule of the object index, its owner or GC. */
import type { Generation } from '../../../src/base/index.ts';
import type { GcCycle, GcOptions } from '../../../src/mapper/gc/collector.ts';
import type { OpenTable } from '../../../src/mapper/index.ts';
import type { IndexCalls } from '../../../src/objects/calls.ts';
import { bareEntry } from '../../../src/objects/codec.ts';
import { hashmapKey } from '../../../src/objects/core/hashmaps.ts';
import { DiskMaps } from '../../../src/objects/index/disk-maps.ts';
import type { IndexClock } from '../../../src/objects/index/index-clock.ts';
import type { IndexOwner } from '../../../src/objects/index/index-owner.ts';
import type { ObjectService } from '../../../src/objects/index/object-service.ts';
import { Receipts } from '../../../src/objects/index/receipts.ts';
import { findDisk } from '../../../src/objects/index/stored-disks.ts';
import type { UploadGenerations } from '../../../src/objects/index/upload-generations.ts';
import type { PlantedBug } from '../scenario.ts';
import type { SimClones } from './disks.ts';

export interface Hooks {
  readonly owner?: (owner: IndexOwner) => void;
  readonly collection?: (collection: GcCycle) => void;
  readonly clone?: ConstructorParameters<typeof SimClones>[1];
}

export interface Bug extends PlantedBug {
  readonly hooks: Hooks;
}

/** The state of an owner with an open index. */
interface Owned {
  readonly table: OpenTable;
  readonly service: ObjectService;
  readonly generations: UploadGenerations;
  hasDroppedUnnamed: boolean;
  maintain(): Promise<void>;
  readonly calls: { mapDisk: IndexCalls['mapDisk'] };
}

interface InsideOwner {
  open(evenIfDrained: boolean): Promise<Owned>;
  expectLease(): Promise<void>;
}

interface InsideTable {
  durable(): Promise<void>;
  readonly decided: { clear(): void };
  readonly names: { isOrdered: boolean };
}

const insideOwner = (owner: IndexOwner): InsideOwner => owner as unknown as InsideOwner;
const insideTable = ({ table }: Owned): InsideTable => table as unknown as InsideTable;

/** Patches the open index before it serves a request. */
export function whenOpen(plant: (owned: Owned) => void): Hooks {
  return {
    owner(owner) {
      const open = insideOwner(owner).open.bind(owner);
      insideOwner(owner).open = async (evenIfDrained) => {
        const owned = await open(evenIfDrained);
        plant(owned);
        return owned;
      };
    },
  };
}

function whileCollecting(plant: (options: GcOptions) => Partial<GcOptions>): Hooks {
  return {
    collection(collection) {
      const inside = collection['context'] as { options: GcOptions };
      inside.options = { ...inside.options, ...plant(inside.options) };
    },
  };
}

export const BUGS: readonly Bug[] = [
  {
    name: 'files-uploads-are-candidates',
    mistake: 'GC sweeps the generations that uploads are still using',
    seed: 3,
    caughtBy: 'no-live-object-freed',
    hooks: whileCollecting(({ records }) => ({
      records: async () => (await records()).map(({ uploads: _, ...record }) => record),
    })),
  },
  {
    name: 'files-journal-does-not-count',
    mistake: 'GC deletes blocks that only the journal of the object index refers to',
    seed: 1,
    caughtBy: 'no-live-object-freed',
    hooks: {
      collection(collection) {
        // The validation of the log must still see the journal.
        const marking = collection['marking'];
        const readLog = marking['readLog'].bind(marking);
        marking['readLog'] = async (record) => {
          const log = await readLog(record);
          return log === null || log === 'unstable' ? log : { ...log, segments: [] };
        };
      },
    },
  },
  {
    name: 'files-commit-closed-names',
    mistake: "an upload is committed after its gateway's generation was closed",
    seed: 3,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ service }) => {
      Object.assign(service.options, { isOpen: () => true });
    }),
  },
  {
    name: 'files-graves-are-empty',
    mistake: 'GC deletes an overwritten or deleted object during a download',
    seed: 3,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ service: { tombstones } }) => {
      const entryFor = tombstones.entryFor.bind(tombstones);
      tombstones.entryFor = (...of) => ({ ...entryFor(...of), blocks: [] });
    }),
  },
  {
    name: 'files-answer-before-the-sync',
    mistake: 'a change is acknowledged before its journal record is durable',
    seed: 1,
    caughtBy: 'files-are-whole',
    hooks: whenOpen((owned) => {
      insideTable(owned).durable = () => Promise.resolve();
    }),
  },
  {
    name: 'files-go-on-from-what-failed',
    mistake: 'later changes build on a change whose journal append failed',
    seed: 16,
    caughtBy: 'files-are-whole',
    hooks: whenOpen((owned) => {
      insideTable(owned).decided.clear = () => undefined;
    }),
  },
  {
    name: 'files-outlive-what-they-count-on',
    mistake: 'a change is journaled although an earlier one was not',
    seed: 42,
    caughtBy: 'assertion: what is counted was counted before',
    hooks: whenOpen((owned) => {
      insideTable(owned).names.isOrdered = false;
    }),
  },
  {
    name: 'files-answer-without-a-lease',
    mistake: 'an owner that was paused serves requests from stale state',
    seed: 150,
    caughtBy: 'files-are-whole',
    hooks: {
      owner(owner) {
        insideOwner(owner).expectLease = () => Promise.resolve();
      },
    },
  },
  {
    name: 'files-clone-late',
    mistake: 'a volume is cloned from an object with a map whose generation is closed',
    seed: 8,
    caughtBy: 'no-live-object-freed',
    hooks: {
      clone(clone, registry) {
        // The registry refuses another generation too, so the closed one must look open.
        const record = registry.records().find(({ kind }) => kind === 'table')!;
        const uploads = [...new Set(record.uploads).add(clone.generation)];
        const volumes = registry['registry']['state']['volumes'];
        volumes.set(record.id, { ...volumes.get(record.id)!, record: { ...record, uploads } });
        return clone;
      },
    },
  },
  {
    name: 'files-keep-maps-for-ever',
    mistake: "a volume can be cloned from a map that has outlived the object's tombstone",
    seed: 26,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ generations }) => {
      const { neededAtMs } = generations as unknown as { neededAtMs: Map<Generation, number> };
      const take = generations.takeForMap.bind(generations);
      generations.takeForMap = async () => {
        const generation = await take();
        neededAtMs.set(generation, Number.POSITIVE_INFINITY);
        return generation;
      };
    }),
  },
  {
    name: 'files-give-up-what-maps-need',
    mistake: 'tombstones are purged on a full disk while the deleted objects can still be cloned',
    seed: 143,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ generations }) => {
      generations.closeMaps = () => generations.closeUnneeded();
    }),
  },
  {
    name: 'files-borrow-snapshots',
    mistake: 'an object copied from a snapshot depends on the original snapshot',
    seed: 2,
    caughtBy: 'no-live-object-freed',
    hooks: whenOpen(({ service }) => {
      const { snapshots } = service.options;
      const { keep } = snapshots;
      snapshots.keep = async (id) => {
        const kept = await keep(id);
        await snapshots.drop([kept.id]);
        return kept;
      };
    }),
  },
  {
    name: 'files-hashmap-has-snapshot-blocks',
    mistake: 'the stored hashmap of a snapshot refers to its blocks, which thus pass into the object index',
    seed: 3,
    caughtBy: 'assertion: a step refers only to blocks that GC must keep',
    hooks: whenOpen(({ service: { options, steps } }) => {
      const { keep } = options.snapshots;
      options.snapshots.keep = async (id) => {
        const kept = await keep(id);
        const blocks = [{ generation: kept.root!.generation, first: 0, count: kept.root!.blocks }];
        await steps.run(null, [], (step) => step.put({ ...bareEntry(hashmapKey(kept, 0)), blocks }));
        return kept;
      };
    }),
  },
  {
    name: 'files-leave-snapshots-behind',
    mistake: 'the hidden snapshot for a copy leaks if the owner crashes',
    seed: 10,
    caughtBy: 'files-are-whole',
    hooks: whenOpen((owned) => {
      owned.hasDroppedUnnamed = true;
    }),
  },
  {
    name: 'files-maps-are-not-synced',
    mistake: 'a volume is cloned from an object with a map that is not durable',
    seed: 34,
    caughtBy: 'corrupt',
    hooks: whenOpen((owned) => {
      const { table, service, generations, calls } = owned;
      const unsynced = { store: table.store, flush: async () => undefined };
      const maps = new DiskMaps({
        table: unsynced,
        generations,
        findDisk: (query) => findDisk(service, query),
      });
      calls.mapDisk = (query) => maps.map(query);
    }),
  },
  {
    name: 'files-stay-in-the-journal',
    mistake: 'an idle journal is never checkpointed, and keeps long-deleted objects alive',
    seed: 4,
    caughtBy: 'all-dead-objects-freed',
    hooks: whenOpen((owned) => {
      owned.maintain = () =>
        owned.service.maintenance.task('all').run(async () => {
          await owned.generations.closeUnneeded();
          await owned.service.sweep(100, owned.service.options.clock.nowMs());
        });
    }),
  },
  {
    name: 'files-tombstone-is-a-receipt',
    mistake: 'a DELETE takes the tombstone that another request has left for proof of its own success',
    seed: 3,
    caughtBy: 'exactly-once',
    hooks: whenOpen(({ service }) => {
      const remove = service.remove.bind(service);
      service.remove = (request) => remove(request);
    }),
  },
  {
    name: 'files-apply-expired-requests',
    mistake: 'an attempt that arrives after its receipt was removed is applied again',
    seed: 4,
    caughtBy: 'files-are-whole',
    hooks: whenOpen(({ service }) => {
      const { receipts, indexClock } = service as unknown as { receipts: Receipts; indexClock: IndexClock };
      const cleaner = new Receipts(service.options.table, indexClock);
      receipts.removeExpired = (recordedMs) => cleaner.removeExpired(recordedMs);
      Object.defineProperty(receipts, 'horizon', { get: () => '', set: () => undefined });
    }),
  },
];
