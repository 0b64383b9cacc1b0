/** The files that unfinished backups leave. A wrong clock costs time or space here, but never a finished backup. */
import { BACKUP_ID } from '../../api/backups/views.ts';
import { writerOf } from '../chunks/chunks.ts';
import { isComplete } from '../chunks/completeness.ts';
import { sweepSizeRecords } from '../chunks/size-records.ts';
import type { TargetContext } from '../context.ts';
import { readNeededChunks } from '../layers/chunk-groups.ts';
import { INCOMPLETE, INTERRUPTED, listNames, MANIFESTS, PENDING, RUNNING, UNCONFIRMED } from '../target/format.ts';

const HEARTBEAT_EXPIRY_MS = 10 * 60_000;
const LEFTOVER_EXPIRY_MS = 24 * 3_600_000;
/** How long the chunks of an interrupted backup stay for the next attempt. */
const GRACE_MS = 48 * 3_600_000;

/** The backups whose unreferenced files a prune spares, as `writerOf` their ids. */
export interface Writers {
  readonly running: ReadonlySet<string>;
  readonly interrupted: ReadonlySet<string>;
}

export async function expireLeftovers(context: TargetContext): Promise<void> {
  await expire(INCOMPLETE, LEFTOVER_EXPIRY_MS, context);
  await expire(PENDING, LEFTOVER_EXPIRY_MS, context);
  await sweepSizeRecords(context.target);
}

/** Removes the expired heartbeats and markers of backups, and returns the others. */
export async function sweepWriters(keepsInterrupted: boolean, context: TargetContext): Promise<Writers> {
  const writers = { running: new Set<string>(), interrupted: new Set<string>() };
  // In this order: a failing backup writes its marker before it removes its heartbeat. A killed one does neither.
  for (const [id, ageMs] of await expire(RUNNING, keepsInterrupted ? GRACE_MS : HEARTBEAT_EXPIRY_MS, context))
    writers[ageMs > HEARTBEAT_EXPIRY_MS ? 'interrupted' : 'running'].add(writerOf(id));
  for (const [id] of await expire(INTERRUPTED, keepsInterrupted ? GRACE_MS : -Infinity, context))
    writers.interrupted.add(writerOf(id));
  return writers;
}

/** Removes the markers of complete backups that died before their last check, so that listings need not repeat it. */
export async function confirmComplete({ target }: TargetContext, report: () => void): Promise<void> {
  for (const id of await listNames(target, UNCONFIRMED)) {
    // A marker without a manifest stays, because the write of the manifest may still take effect.
    const manifest = await readNeededChunks({ target }, id);
    if (manifest === null || !(await isComplete(target, manifest.table, report))) continue;
    await target.sync(MANIFESTS);
    await target.remove(`${UNCONFIRMED}/${id}`);
  }
}

/** Returns the age of each remaining file by its name. */
async function expire(directory: string, maxAgeMs: number, { target, clock }: TargetContext) {
  const ages = new Map<string, number>();
  for await (const { key, stat } of target.list(directory)) {
    const id = key.slice(directory.length + 1);
    const file = BACKUP_ID.test(id) ? await stat() : null;
    if (file === null) continue;
    const ageMs = clock.wallMs() - file.modifiedAtMs;
    if (ageMs >= maxAgeMs) await target.remove(key);
    else ages.set(id, ageMs);
  }
  return ages;
}
