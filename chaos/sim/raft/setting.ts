/**
 * The parameters of a run, drawn from its seed. They vary widely (limits, disk speed, fault mix), because a bug that
 * never shows with average parameters may show immediately with extreme ones.
 */
import type { Prng } from '../../../src/base/index.ts';
import type { CoreOptions } from '../../../src/raft/core/types.ts';

export interface ClientSetting {
  readonly count: number;
  readonly thinkMs: number;
  readonly keys: number;
  /** The fraction of operations that are writes. */
  readonly writes: number;
}

export interface Setting {
  /** The number of initial voters, and of spare nodes that can be added. */
  readonly voters: number;
  readonly spares: number;
  readonly faultsMs: number;
  /** True: disks are simulated per record, under the production storage. False: per batch. */
  readonly records: boolean;
  readonly diskMs: number;
  readonly networkMs: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly core: Partial<CoreOptions>;
  readonly snapshotChunkBytes: number;
  readonly clients: ClientSetting;
  /** Enables restores of disks from older copies, and the status records that detect them. */
  readonly restores: boolean;
  /** The choices for the number of entries retained for lagging followers. Each member draws its own. */
  readonly keepEntries: readonly number[];
}

export function drawSetting(random: Prng): Setting {
  const pick = <Value>(values: readonly Value[]): Value => values[random.below(values.length)] as Value;
  const voters = pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5]);
  const [electionTicks, heartbeatTicks] = pick([
    [4, 1],
    [6, 2],
    [10, 2],
    [10, 4],
  ] as const);
  const setting = {
    voters,
    spares: voters === 1 ? 2 : random.below(3),
    faultsMs: pick([3_000, 6_000, 12_000]),
    records: random.chance(0.25),
    diskMs: pick([1, 1, 10, 40]),
    networkMs: pick([1, 5, 20]),
    electionTicks,
    heartbeatTicks,
    // Some runs send one entry per message, so that followers are often partly caught up.
    core: { maxAppendBytes: pick([1, 200, 100_000]), maxInflightAppends: pick([1, 2, 128]) },
    snapshotChunkBytes: pick([16, 64, 100_000]),
    clients: {
      count: 2 + random.below(9),
      thinkMs: pick([2, 15, 60]),
      keys: 1 + random.below(3),
      writes: pick([0.2, 0.5, 0.8]),
    },
    keepEntries: random.chance(0.5) ? [pick([2, 8, 30, 200])] : [2, 8, 200],
  };
  const restores = !setting.records && random.chance(0.1);
  // Half of the runs serve their few learners as a large group does.
  return { ...setting, restores, core: { ...setting.core, maxEagerLearners: pick([0, 8]) } };
}
