/**
 * One run of a move: it walks the maps of snapshots, and moves the block objects that they name. It never takes a name
 * from a listing or from a volume's log, because an owner may still change those objects.
 */
import {
  ArchipelagoError,
  type Clock,
  type Generation,
  type PageRef,
  pause,
  RateLimiter,
  SerialQueue,
  settleAll,
  type VolumeId,
} from '../../base/index.ts';
import type { BlockStore, MoveOutcome, ObjectName, StoreClasses } from '../../blocker/index.ts';
import { IdSet, PageWalk } from '../../mapper/index.ts';
import type { MoveProgress, MoveReport } from '../../registry/index.ts';
import { MOVES_AT_ONCE } from './limits.ts';

/** The objects in flight. The mover also limits their bytes. */
const PARALLEL = 24;
/** For each set of visited ids. A set that is full only causes repeated work. */
const VISITED_BYTES = 8 << 20;
const SPACE_RETRY_MS = 1000;
/** A wait for the rate limit reports progress at this interval, so that the job does not count as stalled. */
const PULSE_MS = 1000;

export interface MovePlan {
  readonly className: string;
  readonly run: Generation;
  readonly snapshots: readonly { readonly id: VolumeId; readonly root: PageRef | null }[];
  /** Lower generations are inherited, and stay where they are. */
  readonly firstGeneration: number;
  /** A copy would spread their damage. */
  readonly damaged: readonly ObjectName[];
  /** 0 is no limit. */
  readonly bytesPerSecond: number;
}

export type MoveResult = Omit<MoveReport, 'clones'>;

export interface TransferOptions {
  readonly store: Pick<BlockStore, 'classes' | 'readPage'>;
  readonly clock: Clock;
  readonly exists: (snapshot: VolumeId) => Promise<boolean>;
  readonly report: (progress: MoveProgress) => void;
  /** True while the cluster has guests, to which the move yields. */
  readonly hasGuests?: () => boolean;
}

interface Named extends ObjectName {
  readonly snapshot: VolumeId;
}

export class MoveTransfer {
  private readonly plan: MovePlan;
  private readonly options: TransferOptions;
  private readonly limiter: RateLimiter | null;
  private readonly reservations = new SerialQueue();
  private readonly damaged = new IdSet(Number.POSITIVE_INFINITY);
  private readonly progress = { doneBlocks: 0, totalBlocks: 0, movedBytes: 0 };
  private readonly result = { movedBlocks: 0, damagedBlocks: 0 };
  private readonly staying = new Map<string, { class: string; blocks: number; bytes: number }>();
  private waiting: string | null = null;

  constructor(plan: MovePlan, options: TransferOptions) {
    this.plan = plan;
    this.options = options;
    this.limiter = plan.bytesPerSecond > 0 ? new RateLimiter(options.clock, plan.bytesPerSecond) : null;
    for (const { generation, index } of plan.damaged) this.damaged.add(generation, index);
  }

  async run(): Promise<MoveResult> {
    const { classes } = this.options.store;
    // Without classes, all data is in the default one.
    if (classes !== undefined) await this.moveAll(classes);
    const staying = [...this.staying.values()].sort((a, b) => (a.class < b.class ? -1 : 1));
    return { ...this.result, movedBytes: this.progress.movedBytes, staying };
  }

  private async moveAll(classes: StoreClasses): Promise<void> {
    const { className, run, firstGeneration } = this.plan;
    const mover = await classes.beginMove(className, run);
    for await (const _ of this.names()) this.progress.totalBlocks++;
    const admit = (dataBytes: number, sizeBytes: number) => this.admit(classes, dataBytes, sizeBytes);
    const visit = async (name: Named) => {
      const isSelected = name.generation >= firstGeneration && !this.damaged.has(name.generation, name.index);
      mover.isYielding = this.options.hasGuests?.() === true;
      const outcome = isSelected ? await mover.move(name, admit) : null;
      await this.count(classes, name, outcome);
      this.progress.doneBlocks++;
      this.report();
    };
    // An error ends the shared iterator, and with it the other loops.
    const names = this.names();
    const loop = async () => {
      for await (const name of names) await visit(name);
    };
    await settleAll(Array.from({ length: PARALLEL }, loop));
    await classes.endMove();
  }

  /** Yields each block object that a snapshot names. */
  private async *names(): AsyncGenerator<Named> {
    const visited = new IdSet(VISITED_BYTES);
    const found: ObjectName[] = [];
    const object = (generation: Generation, index: number) => {
      if (visited.add(generation, index)) found.push({ generation, index });
    };
    const walk = new PageWalk({ page: () => undefined, object }, new IdSet(VISITED_BYTES));
    for (const { id: snapshot, root } of this.plan.snapshots) {
      walk.add(root);
      for (let page = walk.next(); page !== null; page = walk.next()) {
        const bytes = await this.readPage(page, snapshot);
        if (bytes === null) walk.skip();
        else walk.supply(page, bytes);
        this.report();
        for (const name of found.splice(0)) yield { ...name, snapshot };
      }
    }
  }

  /** Returns null if GC has deleted the page. No other snapshot can then reach it. */
  private readPage({ generation, sequence }: PageRef, snapshot: VolumeId): Promise<Uint8Array | null> {
    return this.options.store.readPage(generation, sequence).catch(async (error: ArchipelagoError) => {
      if (error.code !== 'not-found' || (await this.options.exists(snapshot))) throw error;
      return null;
    });
  }

  /** `outcome` is null for an object that was not selected. */
  private async count(classes: StoreClasses, name: Named, outcome: MoveOutcome | null): Promise<void> {
    if (outcome?.kind === 'moved') this.result.movedBlocks++;
    if (outcome?.kind === 'moved' || outcome?.kind === 'present') return;
    const place = outcome?.kind === 'missing' ? null : await classes.locate(name);
    if (place?.className === this.plan.className) return;
    if (place === null ? await this.options.exists(name.snapshot) : this.damaged.has(name.generation, name.index))
      this.result.damagedBlocks++;
    if (place === null) return;
    const sum = this.staying.get(place.className) ?? { class: place.className, blocks: 0, bytes: 0 };
    this.staying.set(place.className, { ...sum, blocks: sum.blocks + 1, bytes: sum.bytes + place.sizeBytes });
  }

  private async admit(classes: StoreClasses, dataBytes: number, sizeBytes: number): Promise<void> {
    if (this.limiter !== null) await this.whileReporting(this.limiter.take(dataBytes));
    // A quota charges holes too.
    await this.reservations.run(() => this.reserveSpace(classes, sizeBytes));
    this.progress.movedBytes += dataBytes;
  }

  /** Like an upload, a move leaves the last free space of a class to guests. */
  private async reserveSpace(classes: StoreClasses, bytes: number): Promise<void> {
    const { className } = this.plan;
    const gate = classes.gateOf(className);
    // The statistics lag, and the other moves may be taking as much from the same free space.
    const sharedBytes = bytes * MOVES_AT_ONCE;
    while (!(await hasSpace(gate, bytes))) {
      this.waiting = `the class '${className}' has no free space`;
      this.report();
      await pause(this.options.clock, SPACE_RETRY_MS);
    }
    this.waiting = null;
    gate?.recordWritten(sharedBytes);
  }

  private async whileReporting(work: Promise<void>): Promise<void> {
    const { clock } = this.options;
    const pulse = () => {
      this.report();
      timer = clock.setTimer(PULSE_MS, pulse);
    };
    let timer = clock.setTimer(PULSE_MS, pulse);
    await work.finally(() => timer.cancel());
  }

  private report(): void {
    this.options.report({ ...this.progress, waiting: this.waiting });
  }
}

async function hasSpace(gate: ReturnType<StoreClasses['gateOf']>, bytes: number): Promise<boolean> {
  try {
    await gate?.admitData(bytes);
    return true;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'no-space') return false;
    throw error;
  }
}
