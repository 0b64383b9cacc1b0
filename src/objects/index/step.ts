/**
 * Atomic steps on the object index. A step reads entries, decides, and changes entries; no other step interleaves.
 *
 * GC relies on one rule, which is asserted here: an entry may refer to a block only if the block's generation is open,
 * or if an entry that this very step has read refers to it. A block that has become unreachable thus stays unreachable.
 */
import { assert, type Feature, type Generation, supports } from '../../base/index.ts';
import { type BlockRun, type ByteString, type Decision, type TableEntry, toByteString } from '../../mapper/index.ts';
import { AccountOverload } from '../account-overload.ts';
import type { Attempt, Refusal } from '../calls.ts';
import { type AccountLimits, DEFAULT_ACCOUNT_LIMITS } from '../core/limits.ts';
import type { Receipts } from './receipts.ts';
import { type SampleQuery, sampleKeys } from './scans.ts';
import { UnscannedWrites, type Watch } from './unscanned-writes.ts';

/** A step whose keys keep changing under concurrent requests fails after this many runs. */
const MAX_RUNS = 32;

export interface StepOptions {
  /** A closed generation never reopens under the same owner. */
  readonly isOpen: (generation: Generation) => boolean;
  /** Throws `no-space` to refuse a step that makes the index grow. `dataBytes` is the size of its new data. */
  readonly admit?: (dataBytes: number) => void;
  /** The epoch of this ownership. */
  readonly epoch: number;
  readonly limits?: AccountLimits | undefined;
  /** The cluster's feature level, which may lag. Without it, all features are enabled. */
  readonly level?: (() => number) | undefined;
}

/** Ends one run of a step. */
class KeysNeeded extends Error {
  readonly keys: readonly Uint8Array[];

  constructor(keys: readonly Uint8Array[]) {
    super('the step needs more keys');
    this.keys = keys;
  }
}

/** Ends one run of a step, which cannot scan. */
class SampleNeeded extends Error {
  readonly query: SampleQuery;

  constructor(query: SampleQuery) {
    super('the step needs a sample of a key range');
    this.query = query;
  }
}

/** For each prefix that was scanned for a step, whether it had keys. An exact query also has a watch. */
type Samples = Map<ByteString, { readonly hadKeys: boolean; readonly watch: Watch | undefined }>;

export class Step {
  /** Whether this run has ended with changes. They may still fail to become durable. */
  hasChanged = false;
  /** See `UploadCommit.takenPostedBytes`. */
  takenPostedBytes = 0;
  /** The charge of the pending upload that this step has completed. */
  releasedBytes = 0;
  readonly limits: AccountLimits;
  readonly isOpen: StepOptions['isOpen'];
  readonly epoch: number;
  private readonly admit: StepOptions['admit'];
  private readonly level: number | undefined;
  private readonly read = new Map<ByteString, TableEntry | null>();
  private readonly written = new Map<ByteString, { readonly key: Uint8Array; readonly entry: TableEntry | null }>();
  private readonly checks: { readonly refused: Refusal; readonly applies: () => boolean }[] = [];
  private readonly samples: Samples | undefined;
  private finishers: (() => void)[] | undefined;
  private newDataBytes: number | null = null;

  constructor(
    { isOpen, admit, limits = DEFAULT_ACCOUNT_LIMITS, epoch, level }: StepOptions,
    keys: readonly Uint8Array[],
    found: readonly (TableEntry | null)[],
    samples?: Samples,
  ) {
    this.samples = samples;
    this.isOpen = isOpen;
    this.limits = limits;
    this.epoch = epoch;
    this.admit = admit;
    this.level = level?.();
    for (const [place, key] of keys.entries()) this.read.set(toByteString(key), found[place] ?? null);
  }

  supports(feature: Feature): boolean {
    return this.level === undefined || supports(this.level, feature);
  }

  /** Returns an entry, with this step's own changes. If the key was not loaded, the step starts again with it. */
  get(key: Uint8Array): TableEntry | null {
    const name = toByteString(key);
    const written = this.written.get(name);
    const entry = written === undefined ? this.read.get(name) : written.entry;
    if (entry === undefined) throw new KeysNeeded([key]);
    return entry;
  }

  /** Like `get`, without this step's own changes. */
  original(key: Uint8Array): TableEntry | null {
    this.need([key]);
    return this.read.get(toByteString(key)) ?? null;
  }

  /** Loads many keys with one new start, instead of one for each `get`. */
  need(keys: readonly Uint8Array[]): void {
    const missing = keys.filter((key) => !this.read.has(toByteString(key)));
    if (missing.length > 0) throw new KeysNeeded(missing);
  }

  /**
   * Whether such an entry remains. True is certain, because the step has read or written one. Unless the query is
   * exact, false may overlook an entry that a concurrent step has added. A step must use one query for each prefix.
   */
  hasAny(query: SampleQuery): boolean {
    const prefix = toByteString(query.prefix);
    for (const name of [...this.written.keys(), ...this.read.keys()]) {
      const entry = this.written.has(name) ? this.written.get(name)!.entry : this.read.get(name);
      if (entry && name.startsWith(prefix) && query.matches(entry)) return true;
    }
    const sample = this.samples?.get(prefix);
    if (sample === undefined || sample.hadKeys) throw new SampleNeeded(query);
    this.need(sample.watch?.keys ?? []);
    return false;
  }

  put(entry: TableEntry): void {
    this.written.set(toByteString(entry.key), { key: entry.key, entry });
  }

  remove(key: Uint8Array): void {
    this.written.set(toByteString(key), { key, entry: null });
  }

  /** Marks the step as one that a full store refuses. */
  grow(dataBytes = 0): void {
    this.newDataBytes = (this.newDataBytes ?? 0) + dataBytes;
  }

  /** Adds a change that depends on all other changes of the step. */
  changeAtEnd(change: () => void): void {
    this.finishers ??= [];
    this.finishers.push(change);
  }

  /** Adds a check that sees all changes of the step. The step's result type must include `Refused`. */
  refuseAtEnd(refused: Refusal, applies: () => boolean): void {
    this.checks.push({ refused, applies });
  }

  /** A step whose result is a refusal changes nothing, so a refusal may follow tentative changes. */
  decision<Result>(result: Result): Decision<Result> {
    const [put, remove]: [TableEntry[], Uint8Array[]] = [[], []];
    if (typeof result === 'object' && result !== null && 'refused' in result) return { result, put, remove };
    const refused = this.checks.find(({ applies }) => applies())?.refused;
    if (refused !== undefined) return { result: { refused } as Result, put, remove };
    if (this.finishers !== undefined) for (const finish of this.finishers) finish();
    for (const { key, entry } of this.written.values()) {
      if (entry === null) remove.push(key);
      else put.push(entry);
    }
    for (const { blocks } of put)
      for (const run of blocks) assert(this.mayReferTo(run), 'a step refers only to blocks that GC must keep');
    if (this.newDataBytes !== null) this.admit?.(this.newDataBytes);
    this.hasChanged = this.written.size > 0;
    return { result, put, remove };
  }

  private mayReferTo({ generation, first, count }: BlockRun): boolean {
    if (this.isOpen(generation)) return true;
    const known = [...this.read.values()].flatMap((entry) => entry?.blocks ?? []);
    for (let index = first; index < first + count; ) {
      const at = index;
      const run = known.find(
        (each) => each.generation === generation && each.first <= at && at < each.first + each.count,
      );
      if (run === undefined) return false;
      index = run.first + run.count;
    }
    return true;
  }
}

export class Steps {
  private readonly receipts: Receipts;
  private readonly options: StepOptions;
  private readonly unscanned = new UnscannedWrites();

  constructor(receipts: Receipts, options: StepOptions) {
    this.receipts = receipts;
    this.options = options;
  }

  /**
   * Runs `decide` as one step, at most once for all attempts with one id, and resolves when its changes are durable.
   * `decide` must have no effects outside the step, because it starts again whenever it needs a key beyond `keys`. Each
   * new start may wait for a journal sync, so `keys` should have all keys that are known in advance.
   */
  async run<Result>(
    attempt: Attempt | null,
    keys: readonly Uint8Array[],
    decide: (step: Step) => Result,
  ): Promise<Result> {
    let samples: Samples | undefined;
    let written: readonly TableEntry[] | undefined;
    try {
      for (let loaded = keys, runs = 0; runs < MAX_RUNS + (samples?.size ?? 0); runs++) {
        try {
          return await this.receipts.change(attempt, loaded, (found) => {
            const step = new Step(this.options, loaded, found, samples);
            const decision = step.decision(decide(step));
            written = decision.put;
            this.unscanned.add(written);
            return decision;
          });
        } catch (error) {
          if (error instanceof KeysNeeded) loaded = [...loaded, ...error.keys];
          else if (error instanceof SampleNeeded) {
            samples ??= new Map();
            loaded = [...loaded, ...(await this.sample(error.query, samples))];
          } else throw error;
        }
      }
    } finally {
      if (written !== undefined) this.unscanned.settle(written);
      if (samples !== undefined) for (const { watch } of samples.values()) if (watch) this.unscanned.unwatch(watch);
    }
    throw new AccountOverload('other requests kept changing the records that this request needs');
  }

  /** The watch is in `samples` before the scan starts, so that it also ends if the scan fails. */
  private async sample(query: SampleQuery, samples: Samples): Promise<Uint8Array[]> {
    const name = toByteString(query.prefix);
    const earlier = samples.get(name);
    const watch = earlier?.watch ?? (query.isExact ? this.unscanned.watch(query) : undefined);
    samples.set(name, { hadKeys: true, watch });
    const keys = await sampleKeys(this.receipts.table, query, earlier !== undefined);
    samples.set(name, { hadKeys: keys.length > 0, watch });
    return keys;
  }
}
