/**
 * Moves immutable block objects into one pool, under their names.
 *
 * Terms: a *run* is one attempt of a move, and its *stamp* exceeds those of all earlier runs and every owner's epoch.
 * A run may pause at any point, and continue after later runs have finished.
 *
 * Invariant: a run deletes a copy only after another has had its stamp or a higher one, and the store refuses to delete
 * a copy with a higher stamp. The copy with the highest stamp can thus be deleted only by a run that has left one
 * elsewhere.
 */
import { ArchipelagoError, BufferPool, type Generation, Semaphore } from '../../base/index.ts';
import { dataRanges, measureRanges } from '../ranges.ts';
import type { ObjectName } from '../store.ts';
import { type ClassPlacement, type Copy, RECENT_RUNS } from './placement.ts';
import type { Pool } from './pool.ts';

const FIRST_STAMP = 2 ** 52;
/** The data of the objects in flight. Each takes two buffers. */
const MAX_BYTES = 32 << 20;
/** An attempt fails if a healing or another run changes the object meanwhile. */
const MAX_ATTEMPTS = 8;

export type MoveOutcome =
  | { readonly kind: 'moved' | 'present'; readonly sizeBytes: number }
  /** With `overtaken`, a later run has decided where the object belongs. */
  | { readonly kind: 'missing' | 'overtaken' };

/** Resolves when an object may be written. `sizeBytes` includes its holes. */
export type Admit = (dataBytes: number, sizeBytes: number) => Promise<void>;

const isOvertaken = (error: unknown) => error instanceof ArchipelagoError && error.code === 'stale-epoch';

export class Mover<Of extends Pool = Pool> {
  /** While it is set, fewer bytes are in flight, because the requests of guests queue behind them in the OSDs. */
  isYielding = false;
  private readonly placement: ClassPlacement<Of>;
  private readonly target: Of;
  private readonly yieldingFactor: number;
  private readonly stamp: number;
  private readonly buffers = new BufferPool(2 * MAX_BYTES);
  private readonly memory = new Semaphore(Number.POSITIVE_INFINITY, MAX_BYTES);
  private readonly inFlight = new Map<string, Promise<MoveOutcome>>();
  /** The revision that has last announced this run. */
  private revision: number;
  private announcing: Promise<void> | null = null;

  /** `run` must be a generation that was allocated for this run. */
  constructor(placement: ClassPlacement<Of>, target: Of, run: Generation, revision: number, yieldingBytes = MAX_BYTES) {
    this.yieldingFactor = Math.max(1, MAX_BYTES / yieldingBytes);
    this.placement = placement;
    this.target = target;
    this.stamp = FIRST_STAMP + run;
    this.revision = revision;
  }

  /** No owner may ever change the object again. */
  move(name: ObjectName, admit: Admit): Promise<MoveOutcome> {
    // Two attempts with one stamp could delete each other's copies.
    const key = `${name.generation}/${name.index}`;
    const moving = this.inFlight.get(key) ?? this.repeat(name, admit).finally(() => this.inFlight.delete(key));
    this.inFlight.set(key, moving);
    return moving;
  }

  private async repeat(name: ObjectName, admit: Admit): Promise<MoveOutcome> {
    try {
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        const outcome = await this.attempt(name, admit);
        if (outcome !== null) return outcome;
      }
    } catch (error) {
      if (isOvertaken(error)) return { kind: 'overtaken' };
      throw error;
    }
    const what = `object ${name.generation}/${name.index}`;
    throw new ArchipelagoError('io-error', `each copy of ${what} in class '${this.target.className}' has differed`, {
      hint: 'the original was kept; see `ceph health detail`',
    });
  }

  /** Returns null if the attempt must be repeated. */
  private async attempt(name: ObjectName, admit: Admit): Promise<MoveOutcome | null> {
    const { target } = this;
    const copies = await this.placement.findAll(name);
    if (copies.length === 0) return { kind: 'missing' };
    const sources = copies.filter(({ pool }) => pool !== target);
    const sizeBytes = Math.max(...copies.map((copy) => copy.sizeBytes));
    const exists = sources.length < copies.length;
    // Also without a source: an earlier run may be about to delete this copy.
    if (exists && !(await target.stamp(name, this.stamp))) return null;
    if (sources.length === 0) return { kind: 'present', sizeBytes };
    const transfer = async () => {
      if (!exists && !(await this.copy(name, sources[0]!, admit))) return false;
      for (const { pool } of sources) if (!(await this.dropDuplicate(name, pool, sizeBytes))) return false;
      return true;
    };
    const weight = sizeBytes * (this.isYielding ? this.yieldingFactor : 1);
    return (await this.memory.run(transfer, { weight })) ? { kind: 'moved', sizeBytes } : null;
  }

  private async copy(name: ObjectName, { pool, sizeBytes }: Copy<Of>, admit: Admit): Promise<boolean> {
    const bytes = this.buffers.take(sizeBytes);
    try {
      if (!(await pool.read(name, bytes))) return false;
      const ranges = dataRanges(bytes);
      await admit(measureRanges(ranges), sizeBytes);
      return await this.target.create(name, ranges, this.stamp);
    } finally {
      this.buffers.release(bytes);
    }
  }

  /** Deletes the source's copy if it equals the target's. If they differ, it deletes the target's and returns false. */
  private async dropDuplicate(name: ObjectName, source: Of, sizeBytes: number): Promise<boolean> {
    const { target, stamp } = this;
    const [comparison] = await Promise.all([this.compare(name, source, sizeBytes), this.confirmKept(target)]);
    if (comparison === 'equal') await source.remove(name, stamp).catch((error) => this.retreat(name, source, error));
    if (comparison === 'different' && (await source.stamp(name, stamp))) {
      await this.confirmKept(source);
      await target.remove(name, stamp);
    }
    return comparison === 'equal';
  }

  /** If the source's copy has a higher stamp, this run's is the duplicate. It stays if a later run has stamped it. */
  private async retreat(name: ObjectName, source: Of, error: unknown): Promise<never> {
    if (!isOvertaken(error)) throw error;
    await this.confirmKept(source);
    await this.target.remove(name, this.stamp);
    throw error;
  }

  /**
   * Must follow the stamp on the copy that stays, and precede the deletion of another. A run that is no longer recent
   * announces itself again, because a search allows only for recent ones.
   */
  private async confirmKept(pool: Of): Promise<void> {
    const { placement } = this;
    for (;;) {
      await (pool === placement.defaultPool ? placement.refresh() : placement.confirmOpen(pool));
      if (placement.list.revision < this.revision + RECENT_RUNS) return;
      this.announcing ??= this.announce().finally(() => (this.announcing = null));
      await this.announcing;
    }
  }

  private async announce(): Promise<void> {
    this.revision = await announceMove(this.placement);
  }

  private async compare(name: ObjectName, source: Of, sizeBytes: number): Promise<'equal' | 'different' | 'changed'> {
    const [original, copy] = [this.buffers.take(sizeBytes), this.buffers.take(sizeBytes)];
    // After an error, a read may still own its buffer.
    const [sizeNow, ...found] = await Promise.all([
      source.sizeOf(name),
      source.read(name, original),
      this.target.read(name, copy),
    ]);
    const isEqual = Buffer.compare(original, copy) === 0;
    for (const bytes of [original, copy]) this.buffers.release(bytes);
    // A healing may have restored the end of a truncated object.
    if (sizeNow === null || sizeNow > sizeBytes || found.includes(false)) return 'changed';
    return isEqual ? 'equal' : 'different';
  }
}

/** Returns a mover for one run. The new revision makes the searches in flight continue; see `placement.ts`. */
export async function beginRun<Of extends Pool>(
  placement: ClassPlacement<Of>,
  className: string,
  run: Generation,
  yieldingBytes?: number,
) {
  const revision = await announceMove(placement);
  return new Mover(placement, await placement.poolForNew(className), run, revision, yieldingBytes);
}

/** Resolves to the new revision. It also ends a run: all processes then drop their hints. */
export async function announceMove<Of extends Pool>(placement: ClassPlacement<Of>): Promise<number> {
  await placement.refresh();
  return (placement.hasClasses ? await placement.change(({ classes }) => classes) : placement.list).revision;
}
