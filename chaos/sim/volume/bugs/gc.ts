/** Planted bugs that each omit a rule of garbage collection. */
import type { Generation } from '../../../../src/base/index.ts';
import type { GcCycle } from '../../../../src/mapper/gc/collector.ts';
import type { Marks } from '../../../../src/mapper/gc/marks.ts';
import type { Bug } from './bug.ts';

/** Makes the sweeps of a cycle work with altered marks. */
function alterMarks(collection: GcCycle, alter: (marks: Marks) => Partial<Marks>): void {
  const mark = collection['mark'].bind(collection);
  collection['mark'] = async (...parameters) => {
    const marks = await mark(...parameters);
    return { ...marks, ...alter(marks) };
  };
}

export const GC_BUGS: readonly Bug[] = [
  {
    name: 'scope-lacks-descendants',
    mistake: 'a scoped cycle marks only the volume and its own snapshots',
    seed: 18,
    caughtBy: 'scoped-deletions',
    hooks: {
      collection(collection) {
        const runScoped = collection.runScoped.bind(collection);
        collection.runScoped = (removals, ...rest) => {
          const { options } = collection['context'];
          const { records } = options;
          const writers = new Set(removals.map(({ scope }) => scope.path.at(-1)));
          Object.assign(options, {
            records: async () => (await records()).filter(({ gcScope }) => writers.has(gcScope?.path.at(-1))),
          });
          return runScoped(removals, ...rest);
        };
      },
    },
  },
  {
    name: 'scope-includes-inherited',
    mistake: 'a scoped cycle also deletes what the removed map has inherited',
    seed: 1,
    caughtBy: 'scoped-deletions',
    hooks: {
      collection(collection) {
        const runScoped = collection.runScoped.bind(collection);
        const firstGeneration = 0 as Generation;
        collection.runScoped = (removals, ...rest) =>
          runScoped(
            removals.map((removal) => ({ ...removal, scope: { ...removal.scope, firstGeneration } })),
            ...rest,
          );
      },
    },
  },
  {
    name: 'collect-open-generations',
    mistake: 'GC sweeps generations that are still being written',
    seed: 3,
    caughtBy: 'no-live-object-freed',
    hooks: {
      collection(collection) {
        alterMarks(collection, () => ({ open: new Set() }));
      },
    },
  },
  {
    name: 'collect-unborn-generations',
    mistake: 'GC sweeps generations that were allocated after the cycle started',
    seed: 25,
    caughtBy: 'no-live-object-freed',
    hooks: {
      collection(collection) {
        alterMarks(collection, () => ({ nextGeneration: Number.MAX_SAFE_INTEGER as Generation }));
      },
    },
  },
  {
    name: 'collect-unfinished-folds',
    mistake:
      "GC treats all pages of a volume's current generation as superseded, including those of a running checkpoint",
    seed: 13,
    caughtBy: 'no-live-object-freed',
    history:
      'a checkpoint writes its pages; GC reads the log with the old header; the header is written; ' +
      'GC deletes the pages',
    hooks: {
      collection(collection) {
        alterMarks(collection, ({ superseded }) => ({
          superseded: new Map([...superseded.keys()].map((generation) => [generation, Number.POSITIVE_INFINITY])),
        }));
      },
    },
  },
  {
    name: 'collect-no-pages',
    mistake: 'GC does not delete unreferenced map pages',
    seed: 1,
    caughtBy: 'all-dead-objects-freed',
    hooks: {
      collection(collection) {
        const storeSweep = collection['storeSweep'];
        const sweep = storeSweep.sweep.bind(storeSweep);
        storeSweep.sweep = async (kind, ...rest) => {
          if (kind !== 'page') await sweep(kind, ...rest);
        };
      },
    },
  },
  {
    name: 'removed-volume-leaves-its-log',
    mistake: 'GC does not delete the log of a volume that was removed while its owner crashed',
    seed: 2,
    caughtBy: 'all-dead-objects-freed',
    hooks: {
      collection(collection) {
        collection['storeSweep'].sweepLogs = () => Promise.resolve();
      },
    },
  },
];
