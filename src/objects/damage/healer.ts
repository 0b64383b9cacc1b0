/**
 * Restores a damaged block under its own name, which heals everything that uses it. Only the SHA-256 qualifies a copy:
 * a tenant could forge the checksums. No reference changes, so a race with GC at worst recreates a block of garbage.
 */

import { hash } from 'node:crypto';
import { ArchipelagoError, type Log, silentLog } from '../../base/index.ts';
import { type BlockStore, type ObjectName, storeCall } from '../../blocker/index.ts';
import { type DamageReport, damageKey } from '../../registry/index.ts';
import type { PieceCalls, Request } from '../calls.ts';
import { classField } from '../core/classes.ts';
import { blockHash, findMismatch, withoutTrailingZeros } from '../core/hashes.ts';
import { BLOCK_BYTES, isSameBlock, type Piece } from '../core/pieces.ts';
import { DamageRecord, nameOf } from './record.ts';
import { sampleDamage } from './samples.ts';

/** Further blocks that fail in downloads are left to a later download or to the scrub. */
const MAX_SUSPECTS = 16;

export interface HealerOptions {
  readonly blockStore: Pick<BlockStore, 'immutableObject' | 'evict' | 'restoreBlock'>;
  readonly index: Pick<PieceCalls, 'findBlock'>;
  /** Without it, damage is healed but not recorded. */
  readonly damage?: DamageRecord;
  readonly log?: Log;
}

/** Whether damage can cause this error of a read. A pool that is gone may only have been renamed. */
export function isDamageError(error: unknown): error is ArchipelagoError {
  for (let cause = error; cause instanceof ArchipelagoError; cause = cause.cause)
    if (cause.reason === 'pool-lost') return false;
  return error instanceof ArchipelagoError && ['corrupt', 'not-found', 'io-error'].includes(error.code);
}

export const hashedReport = (block: ObjectName, sha256: string): DamageReport => ({
  ...block,
  sha256,
  failedDigest: null,
});

/** The piece must have a block. */
export function pieceReport({ block, sha256, checksums }: Piece): DamageReport {
  return { ...block!, sha256, failedDigest: sha256 === null ? hash('sha256', checksums) : null };
}

export class Healer {
  readonly record: DamageRecord;
  private readonly options: HealerOptions;
  private readonly log: Log;
  private readonly suspects = new Set<string>();
  /** Tasks take turns, which bounds their memory. Each waiting one belongs to a request or to a suspect. */
  private lastTask: Promise<unknown> = Promise.resolve();

  constructor(options: HealerOptions) {
    this.options = options;
    this.record = options.damage ?? new DamageRecord(async () => undefined);
    this.log = options.log ?? silentLog;
  }

  /** Heals the blocks on record that should have the content of `copy`. */
  async offer(sha256: string, copy: ObjectName): Promise<void> {
    for (const entry of this.record.withDigest(sha256))
      if (entry.sha256 !== null)
        await this.inTurn(entry, async () => this.record.isDamaged(entry) && this.restore(entry, sha256, copy));
  }

  /** Returns false if `copy` lacks the hash, or if the store or the registry fails. */
  heal(block: ObjectName, sha256: string, copy: ObjectName): Promise<boolean> {
    return this.inTurn(block, () => this.restore(block, sha256, copy));
  }

  /** Like `heal`, with a copy that the hash index has in any class. */
  async healFromIndex({ sha256, ...block }: DamageReport): Promise<boolean> {
    const copy = sha256 === null ? null : await this.indexed(sha256, { damaged: nameOf(block) });
    return copy !== null && !isSameBlock(copy, block) && this.heal(block, sha256!, copy);
  }

  async indexed(
    sha256: string,
    scope: Pick<Request<'findBlock'>, 'class' | 'damaged'> = {},
  ): Promise<ObjectName | null> {
    return (await this.options.index.findBlock({ account: '', sha256, ...scope }))?.block ?? null;
  }

  /** Records a block that has failed a verification. A failure of the registry is only logged. */
  async report(report: DamageReport): Promise<void> {
    await this.inTurn(report, () => this.recordFailure(report));
  }

  /** Verifies the block of a piece that has failed in a download, and records it. It never rejects. */
  async suspect(piece: Piece): Promise<void> {
    const report = pieceReport(piece);
    const { record, suspects } = this;
    const key = damageKey(report);
    if (!record.isComplete || record.isDamaged(report) || suspects.has(key) || suspects.size >= MAX_SUSPECTS) return;
    suspects.add(key);
    await this.inTurn(report, async () => (await this.confirm(piece)) && this.recordFailure(report));
    suspects.delete(key);
  }

  /**
   * Clears a block on record that has passed its object's verification. The entry gets the hash of this content, which
   * overrules that of a snapshot. If the entry has it already, its healing may be unfinished, and the scrub repeats it.
   */
  async clear(block: ObjectName): Promise<void> {
    await this.inTurn(block, async () => {
      const bytes = await this.read(block);
      const sha256 = bytes && blockHash(bytes);
      if (sha256 === null || sha256 === this.record.entryOf(block)?.sha256) return false;
      await this.record.markHealed([hashedReport(block, sha256)]);
      return true;
    });
  }

  /** Returns `BLOCK_BYTES` from the store itself, or null if the block is missing or unreadable. */
  async read(block: ObjectName): Promise<Uint8Array | null> {
    const { blockStore } = this.options;
    const bytes = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    blockStore.evict?.(block);
    const object = blockStore.immutableObject(block.generation, block.index);
    try {
      await storeCall((waiter) => object.read(0, bytes, waiter));
      return bytes;
    } catch (error) {
      if (isDamageError(error)) return null;
      throw error;
    } finally {
      object.release();
      // The bytes may be damaged.
      blockStore.evict?.(block);
    }
  }

  private async confirm({ block, sha256, checksums, length, class: className }: Piece): Promise<boolean> {
    const bytes = await this.read(block!);
    if (bytes !== null) return findMismatch(checksums, 0, bytes.subarray(0, length)) !== null;
    // GC may have removed the block of an object that was deleted during the download.
    const held = sha256 === null ? null : await this.indexed(sha256, classField(className));
    return held !== null && isSameBlock(held, block!);
  }

  private async recordFailure(report: DamageReport): Promise<boolean> {
    if (!this.record.isComplete || this.record.isDamaged(report)) return false;
    await this.record.add([report]);
    // Another process may have healed the block between its verification and the record.
    return report.sha256 === null || !(await this.restore(report, report.sha256, report));
  }

  /** A block that is its own copy is written too, because the process that restored it may not have synced it. */
  private async restore(block: ObjectName, sha256: string, copy: ObjectName): Promise<boolean> {
    const bytes = await this.read(copy);
    if (bytes === null || blockHash(bytes) !== sha256) return false;
    const report = hashedReport(block, sha256);
    const damaged = await this.read(block);
    const samples = damaged === null ? [] : sampleDamage(damaged, bytes, this.record.countSamples());
    // After a crash, only the entry shows that nodes may still have the damaged bytes in their caches.
    await this.record.addSampled(report, samples);
    await this.options.blockStore.restoreBlock(block, withoutTrailingZeros(bytes));
    await this.record.markHealed([report]);
    this.log.warn({ ...nameOf(block), sha256 }, 'a damaged block was healed');
    return true;
  }

  private inTurn(block: ObjectName, task: () => Promise<boolean>): Promise<boolean> {
    const result = this.lastTask.then(task).catch((error: unknown) => {
      if (!(error instanceof ArchipelagoError)) throw error;
      this.log.error({ ...nameOf(block), error: error.message }, 'a damaged block could not be recorded or healed');
      return false;
    });
    // The caller receives the error.
    this.lastTask = result.catch(() => undefined);
    return result;
  }
}
