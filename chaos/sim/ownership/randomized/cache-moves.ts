import { CachedStore, type TimedCacheDisk } from './cached-store.ts';
import type { Nemesis } from './nemesis.ts';

const MAX_FAULT_MS = 600;

type DiskFault = (nemesis: Nemesis, disk: TimedCacheDisk) => void;

const slowDisk: DiskFault = ({ sim, random }, disk) => {
  disk.slowChance = 0.3;
  sim.scheduler.in(MAX_FAULT_MS * random.unit(), () => {
    disk.slowChance = 0;
  });
};

const failingDisk: DiskFault = ({ sim, random }, disk) => {
  disk.error = new Error('simulated: I/O error');
  sim.scheduler.in(MAX_FAULT_MS * random.unit() ** 4, () => {
    disk.error = null;
  });
};

/** Flips a bit in some of the chunk files and index files. */
const flipBits: DiskFault = ({ random }, { segments }) => {
  for (const { chunks, index } of segments.values())
    for (const bytes of [chunks, index])
      if (bytes?.length && random.chance(0.4)) bytes[random.below(bytes.length)]! ^= 1 << random.below(8);
};

const truncateFiles: DiskFault = ({ random }, { segments }) => {
  for (const segment of segments.values())
    if (random.chance(0.2)) segment.chunks = segment.chunks.slice(0, random.below(segment.chunks.length + 1));
};

const deleteFiles: DiskFault = ({ random }, { segments }) => {
  const share = random.chance(0.5) ? 1 : 0.3;
  for (const number of segments.keys()) if (random.chance(share)) segments.delete(number);
};

/** An error or a deletion can suspend a cache until it is dropped or restarted, so those faults are rare. */
const DISK_FAULTS = [
  slowDisk,
  slowDisk,
  slowDisk,
  flipBits,
  flipBits,
  flipBits,
  truncateFiles,
  failingDisk,
  deleteFiles,
];

/** The owner may lose the volume between its snapshot point and the header that records it. */
function pauseDuringSnapshot(nemesis: Nemesis): void {
  const { sim, random } = nemesis;
  const { owner, setting } = sim;
  if (owner === null) return;
  nemesis.ask(owner, (control) => sim.snapshots.take(control));
  const store = owner.data?.store;
  if (!(store instanceof CachedStore)) return;
  store.beforeNextHeader = () => {
    nemesis.later(0, () => {
      nemesis.counts.dataPauses++;
      owner.dataHost.pause(setting.timing.leaseMs * (1.5 + random.unit()));
    });
  };
}

/** Unlike other store errors, a lack of space leaves the owner and its private chunks in service. */
function refuseWrites(nemesis: Nemesis): void {
  const { owner } = nemesis.sim;
  if (!owner?.data) return;
  nemesis.counts.storeErrors++;
  nemesis.sim.storeFailed = true;
  owner.data.store.faults.noSpace = 0.3;
  nemesis.later(MAX_FAULT_MS * nemesis.random.unit(), () => owner.applyStoreFaults());
}

export function startCacheMoves(nemesis: Nemesis): void {
  const { sim, random, counts } = nemesis;
  /** Each run draws one of the mean intervals. */
  const repeat = (meansMs: readonly number[], action: () => void) => {
    const meanMs = nemesis.oneOf(meansMs);
    const schedule = () =>
      nemesis.later(2 * meanMs * random.unit(), () => {
        action();
        schedule();
      });
    schedule();
  };
  repeat([400, 1_500], () => nemesis.ask(sim.owner ?? nemesis.pick(), (control) => sim.snapshots.take(control)));
  repeat([2_500, 20_000], () => pauseDuringSnapshot(nemesis));
  if (sim.setting.storeErrors) repeat([1_000], () => refuseWrites(nemesis));
  repeat([500], () => sim.snapshots.look(nemesis.pick()));
  repeat([200, 600, 3_000], () => {
    const to = nemesis.pick().name;
    counts.migrations++;
    nemesis.ask(nemesis.pick(), (control) => control.migrate(to));
  });
  repeat([1_500, 5_000], () => {
    counts.dataDeaths++;
    nemesis.target().killData();
  });
  repeat([400, 2_000], () => nemesis.oneOf(DISK_FAULTS)(nemesis, nemesis.target().cacheDisk!));
  let drops = 0;
  repeat([4_000, 20_000], () =>
    nemesis.ask(nemesis.pick(), async (control) => {
      await control.propose<'dropCaches'>({ type: 'dropCaches', dropId: ++drops });
    }),
  );
}
