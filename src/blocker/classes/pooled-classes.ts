/** The part of `StoreClasses` that is the same for every driver with pools. */
import type { Generation } from '../../base/index.ts';
import type { ObjectName } from '../store.ts';
import { type ClassEntry, withClosed, withoutClass, withReopened } from './class-list.ts';
import { announceMove, beginRun, type Mover } from './mover.ts';
import type { ClassPlacement } from './placement.ts';
import { type Pool, unlessLost } from './pool.ts';

export abstract class PooledClasses<Of extends Pool> {
  abstract readonly placement: ClassPlacement<Of>;

  /** Frees the pool of a removed class for another class. */
  protected abstract releasePool(pool: Of): Promise<void>;

  get isInUse(): boolean {
    return this.placement.hasClasses;
  }

  async list(): Promise<readonly ClassEntry[]> {
    await this.placement.refresh();
    return this.placement.list.classes;
  }

  async close(className: string): Promise<number | null> {
    if (!(await this.list()).some(({ name }) => name === className)) return null;
    return (await this.placement.change((list) => withClosed(list, className))).revision;
  }

  async reopen(className: string): Promise<void> {
    await this.placement.change((list) => withReopened(list, className));
  }

  async remove(className: string, closedAt: number): Promise<void> {
    const pool = await this.placement.poolOf(className);
    await this.placement.change((list) => withoutClass(list, className, closedAt));
    await unlessLost(this.releasePool(pool));
  }

  expect(generation: Generation, className: string): void {
    this.placement.expect(generation, className);
  }

  async locate(name: ObjectName) {
    const copy = await this.placement.findIfAny(name);
    return copy && { className: copy.pool.className, sizeBytes: copy.sizeBytes };
  }

  beginMove(className: string, run: Generation, yieldingBytes?: number): Promise<Mover<Of>> {
    return beginRun(this.placement, className, run, yieldingBytes);
  }

  async endMove(): Promise<void> {
    await announceMove(this.placement);
  }

  /** Calls `undo` and rejects if the class was closed before an upload's new object existed. */
  async confirmUpload(pool: Of, undo: () => Promise<unknown>): Promise<void> {
    await this.placement.confirmOpen(pool).catch(async (error: unknown) => {
      await undo();
      throw error;
    });
  }
}
