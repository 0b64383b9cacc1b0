/** Planted bugs in the durability of writes and their journal records. */
import { UNITS_PER_SUB_BLOCK } from '../../../../src/mapper/core/entry.ts';
import { extentsOf, type OpenMap, withUnits } from '../../../../src/mapper/index.ts';
import { alterRecords, type Bug } from './bug.ts';

interface MapInside {
  recordChange: OpenMap['recordChange'];
  readonly journal: {
    appendSyncMarker(writer: unknown, covered: number, limitBytes: number): Promise<boolean>;
    syncAndMark(): Promise<void>;
  };
  flush: OpenMap['flush'];
}

const inside = (map: OpenMap): MapInside => map as unknown as MapInside;

export const DURABILITY_BUGS: readonly Bug[] = [
  {
    name: 'write-answered-before-its-record',
    mistake: 'a change is recorded after its write was acknowledged',
    seed: 10,
    caughtBy: 'acknowledged-survives-death',
    hooks: {
      map(map) {
        const record = map.recordChange.bind(map);
        // The write is already acknowledged, so the error is lost.
        inside(map).recordChange = async (change) => void record(change).catch(() => undefined);
      },
    },
  },
  {
    name: 'header-before-its-pages',
    mistake: 'the header is written before its pages are durable',
    seed: 12,
    caughtBy: 'corrupt',
    hooks: {
      map(map) {
        const { store } = map;
        const [sync, writePage] = [store.sync.bind(store), store.writePage.bind(store)];
        let pages = false;
        store.writePage = (...page) => {
          pages = true;
          return writePage(...page);
        };
        store.sync = () => {
          if (!pages) return sync();
          pages = false;
          return Promise.resolve();
        };
      },
    },
  },
  {
    name: 'presence-bit-too-many',
    mistake: 'a presence bitmap has a bit too many',
    seed: 2,
    caughtBy: 'reads-are-current',
    hooks: alterRecords((entry) => {
      const { first } = extentsOf(entry).find(({ source }) => source > 0)!;
      return withUnits(entry, entry.sources[0], [{ first, end: first + UNITS_PER_SUB_BLOCK }]);
    }),
  },
  {
    name: 'flush-syncs-journal-only',
    mistake: 'a flush syncs the journal and not the data',
    seed: 11,
    caughtBy: 'flushed-survives-power-loss',
    hooks: {
      map(map) {
        const { store } = map;
        store.sync = () => store.syncJournal();
        store.syncObjects = () => Promise.resolve();
      },
    },
  },
  {
    name: 'flush-sets-no-mark',
    mistake: 'a flush writes no sync marker',
    seed: 1,
    caughtBy: 'flushed-survives-power-loss',
    hooks: {
      map(map) {
        inside(map).journal.appendSyncMarker = () => Promise.resolve(true);
      },
    },
  },
  {
    name: 'marker-synced-with-other-sector',
    mistake: 'a sync marker is synced together with frames that it covers in another sector',
    seed: 14,
    caughtBy: 'corrupt',
    hooks: {
      map(map) {
        const { store } = map;
        const { journal } = inside(map);
        const [sync, flush] = [store.sync.bind(store), journal.syncAndMark.bind(journal)];
        let isFlushing = false;
        journal.syncAndMark = () => {
          isFlushing = true;
          const flushed = flush();
          isFlushing = false;
          return flushed;
        };
        store.sync = () => (isFlushing ? (store.syncObjects?.() ?? sync()) : sync());
      },
    },
  },
  {
    name: 'flush-forgives-failed-sync',
    mistake: 'a flush succeeds after a failed sync',
    seed: 25,
    caughtBy: 'flushed-survives-power-loss',
    hooks: {
      map(map) {
        const flush = map.flush.bind(map);
        // The planted bug itself.
        inside(map).flush = () => flush().catch(() => undefined);
      },
    },
  },
  {
    name: 'handover-forgets-unsynced',
    mistake: "the new owner does not sync the previous owner's writes",
    seed: 3,
    caughtBy: 'flushed-survives-power-loss',
    hooks: {
      map(map) {
        map.store.unsynced = () => [];
      },
    },
  },
];
