/** Watches the storage classes in the data process. Each has its own check, so that a stalled one delays no other. */
import type { ClassSpaceView } from '../../api/cluster.ts';
import { ArchipelagoError, type Clock, CoalescedRuns, DEFAULT_CLASS, withTimeout } from '../../base/index.ts';
import type { ClassEntry, NodeStore } from '../../blocker/index.ts';
import type { ClassesSample, StoreReport } from '../../cluster/protocol.ts';
import { StoreAccessWatch } from './store-access.ts';

const SAMPLES_PER_LIST = 3;
/** A class is unresponsive once a check has been in flight for this many samples. */
const UNRESPONSIVE_SAMPLES = 5;
/** After this time, the status uses the previous list: the monitors respond even while the maps pool stalls. */
const LIST_WAIT_MS = 200;

type WatchedStore = Pick<NodeStore, 'classes' | 'status'>;

export class ClassWatch {
  private readonly store: WatchedStore;
  private readonly clock: Clock;
  private readonly listings = new CoalescedRuns(() => this.readList());
  /** The last list that was read. Null before the first. */
  private entries: readonly ClassEntry[] | null = null;
  private listError: ArchipelagoError | null = null;
  private watches = new Map<string, StoreAccessWatch>();
  private samples = 0;

  constructor(store: WatchedStore, clock: Clock) {
    this.store = store;
    this.clock = clock;
  }

  /** Never waits for the store. Returns undefined until the first attempt to read the list has ended. */
  sample(): ClassesSample | undefined {
    const { classes } = this.store;
    if (!classes?.isInUse) return { listed: [], faults: [] };
    if (this.samples++ % SAMPLES_PER_LIST === 0 && this.listings.inFlight === null) void this.listings.run();
    const watchOf = (name: string) =>
      this.watches.get(name) ?? new StoreAccessWatch({ checkAccess: () => classes.checkAccess(name) });
    this.watches = new Map(this.names.map((name) => [name, watchOf(name)]));
    const faults = [...this.watches].flatMap(([name, watch]): ClassesSample['faults'] => {
      const fault = watch.sample();
      if (watch.waitingSamples >= UNRESPONSIVE_SAMPLES) return [{ name, state: 'unresponsive' }];
      return fault === undefined ? [] : [{ name, state: 'failing', ...fault }];
    });
    const { entries, listError } = this;
    if (entries === null && listError === null) return undefined;
    const listed = (entries ?? []).map(({ name, closedAt }) => ({ name, isClosed: closedAt !== undefined }));
    return { listed, faults, ...(listError && { listFault: faultOf(listError) }) };
  }

  /** Returns the status of the store. It has the space of each class if there is one besides the default one. */
  status(): Promise<StoreReport> {
    return this.store.classes?.isInUse ? this.measureClasses() : this.store.status();
  }

  private async measureClasses(): Promise<StoreReport> {
    const { store, listings, clock } = this;
    // A read that is late leaves the previous list in place.
    await withTimeout(listings.inFlight ?? listings.run(), LIST_WAIT_MS, clock).catch(() => undefined);
    const { names } = this;
    const [first, ...others] = await Promise.all([
      store.status(),
      // Health reports a class that cannot be measured as one that was not checked.
      ...names.slice(1).map((name) => store.status(name).catch(() => null)),
    ]);
    const { pool: _, ...status } = first;
    if (others.length === 0) return status;
    const classes = [first, ...others].map((each, place): ClassSpaceView => {
      const { name: pool, usedBytes = each?.usedBytes ?? 0, isLost = false } = each?.pool ?? {};
      const availableBytes = isLost ? null : (each?.availableBytes ?? null);
      const quotas = each?.quotas?.filter((quota) => quota.pool === pool) ?? [];
      return {
        name: names[place]!,
        usedBytes: availableBytes === null ? null : usedBytes,
        availableBytes,
        ...(isLost && { lost: true }),
        ...(quotas.length > 0 && { quotas }),
      };
    });
    return { ...status, classes };
  }

  private get names(): string[] {
    return [DEFAULT_CLASS, ...(this.entries ?? []).map(({ name }) => name).sort()];
  }

  private async readList(): Promise<void> {
    try {
      this.entries = await this.store.classes!.list();
      this.listError = null;
    } catch (error) {
      this.listError = ArchipelagoError.from(error, 'reading the list of classes');
    }
  }
}

function faultOf({ message, hint }: ArchipelagoError) {
  return { error: message, ...(hint !== null && { hint }) };
}
