/**
 * The names of the chunk files of 0.4.0 record no size. A backup that relies on such files therefore stores the sizes
 * at which they were intact, and the next one need not read them again. A lost or damaged record costs only reads.
 */
import { BACKUP_ID } from '../../api/backups/views.ts';
import { forEachBounded } from '../../base/index.ts';
import { ByteBudget } from '../byte-budget.ts';
import { PARALLEL_REQUESTS } from '../context.ts';
import { HashTable } from '../hash-table.ts';
import { MAX_CHUNKS } from '../table.ts';
import { hasCode } from '../target/errors.ts';
import { listNames, MANIFESTS, PENDING, SIZES, sha256 } from '../target/format.ts';
import type { Target } from '../target/target.ts';

const ENTRY_BYTES = 16;

export class SizeRecord {
  private readonly target: Target;
  private readonly baseIds: readonly string[];
  private readonly entries = new Set<string>();
  private readonly checks = new ByteBudget(Infinity, PARALLEL_REQUESTS);
  private inherited: Promise<HashTable> | null = null;

  constructor(target: Target, baseIds: readonly string[]) {
    this.target = target;
    this.baseIds = baseIds;
  }

  /** Adds a file if a base has recorded it with this size, or else if it passes the check. */
  async admit(name: string, sizeBytes: number, check: () => Promise<boolean>): Promise<boolean> {
    const entry = sha256(`${name} ${sizeBytes}`).slice(0, 2 * ENTRY_BYTES);
    this.inherited ??= this.readBases();
    const isWhole = this.entries.has(entry) || (await this.inherited).has(entry) || (await this.checks.run(0, check));
    if (isWhole) this.entries.add(entry);
    return isWhole;
  }

  /** The backup's manifest must be in the target, pending or not. */
  async write(id: string): Promise<void> {
    if (this.entries.size > 0)
      await this.target.write(`${SIZES}/${id}`, Buffer.from([...this.entries].join(''), 'hex'));
  }

  private async readBases(): Promise<HashTable> {
    const entries = new HashTable();
    await forEachBounded(this.baseIds, PARALLEL_REQUESTS, async (id) => {
      const content = await this.target.read(`${SIZES}/${id}`, MAX_CHUNKS * ENTRY_BYTES).catch((error: unknown) => {
        if (!hasCode(error, 'corrupt', 'io-error')) throw error;
      });
      for (let end = ENTRY_BYTES; content && end <= content.length; end += ENTRY_BYTES)
        entries.add(content.toString('hex', end - ENTRY_BYTES, end));
    });
    return entries;
  }
}

/** Removes the records whose backups have failed or were removed, also by 0.4.0. */
export async function sweepSizeRecords(target: Target): Promise<void> {
  const unused = new Set((await listNames(target, SIZES)).filter((id) => BACKUP_ID.test(id)));
  if (unused.size === 0) return;
  // In this order: a backup writes its manifest before it removes the pending one.
  for (const directory of [PENDING, MANIFESTS]) for (const id of await listNames(target, directory)) unused.delete(id);
  await forEachBounded(unused, PARALLEL_REQUESTS, (id) => target.remove(`${SIZES}/${id}`));
}
