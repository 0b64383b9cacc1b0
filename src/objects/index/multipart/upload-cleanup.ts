/** Aborts abandoned multipart uploads, and removes the parts of those that have ended, a few in each step. */

import { DAY_MS } from '../../../base/index.ts';
import type { TableEntry } from '../../../mapper/index.ts';
import { configurationKey, type ObjectKey, prefixEnd } from '../../core/keys.ts';
import { DEFAULT_ACCOUNT_LIMITS } from '../../core/limits.ts';
import { decodeLifecycle, uploadExpiry } from '../../lifecycle/rules.ts';
import { ENDED_UPLOADS, endedOf, parseUploadKey, partsOf, UPLOADS, uploadOf } from '../../multipart/records.ts';
import { objectOf } from '../../object-codec.ts';
import { readConfiguration } from '../buckets/bucket-steps.ts';
import type { MaintenanceTask } from '../maintenance.ts';
import type { ObjectService } from '../object-service.ts';
import { contentKeys } from '../piece-lists.ts';
import { entryPages } from '../scans.ts';
import type { Step } from '../step.ts';
import { TOMBSTONE_MS } from '../tombstones.ts';
import { endUpload, uploadKeys } from './upload-steps.ts';

/** The default of `AccountLimits.idleUploadDays`. */
export const ABANDONED_MS = DEFAULT_ACCOUNT_LIMITS.idleUploadDays * DAY_MS;
/** Uploads are not ordered by time, so each pass scans all of them. */
const SCAN_EVERY_MS = 10 * 60_000;
/** Such a step changes no more entries of the hash index than a page of a piece list does. */
const PARTS_A_STEP = 16;

export class UploadCleanup {
  readonly task: MaintenanceTask;
  private readonly service: ObjectService;
  /** The key at which the current pass continues. A pass covers the unfinished uploads, then the ended ones. */
  private cursor: Uint8Array = UPLOADS;
  private nextScanMs = 0;

  constructor(service: ObjectService) {
    this.service = service;
    this.task = service.maintenance.task('multipart-uploads');
  }

  /** Scans up to `limit` uploads. Returns true if the pass has more. */
  async sweep(limit: number): Promise<boolean> {
    const { clock } = this.service.options;
    if (clock.nowMs() < this.nextScanMs) return false;
    const isEnded = this.cursor[0] === ENDED_UPLOADS[0];
    const to = prefixEnd(isEnded ? ENDED_UPLOADS : UPLOADS);
    const { entries, next } = await this.task.scan({ from: this.cursor, to, limit });
    await this.task.each(entries, (entry) => (isEnded ? this.clear(entry) : this.abortIfAbandoned(entry)));
    this.cursor = next ?? (isEnded ? UPLOADS : ENDED_UPLOADS);
    if (next !== null || !isEnded) return true;
    this.nextScanMs = clock.nowMs() + SCAN_EVERY_MS;
    return false;
  }

  /** Removes the parts of all ended uploads without waiting for the next pass. */
  async clearEnded(): Promise<void> {
    for await (const entries of entryPages(this.task, ENDED_UPLOADS))
      await this.task.each(entries, (entry) => this.clear(entry));
  }

  private async abortIfAbandoned(scanned: TableEntry): Promise<void> {
    const { steps, clock, options } = this.service;
    const idleMs = options.limits === undefined ? ABANDONED_MS : options.limits.idleUploadDays * DAY_MS;
    const isAbandoned = (entry: TableEntry | null) =>
      entry !== null && clock.wallMs() - uploadOf(entry)!.touchedAtMs >= idleMs;
    if (!isAbandoned(scanned)) return;
    const key = parseUploadKey(scanned.key);
    await steps.run(null, [...uploadKeys(key), configurationKey('lifecycle', key)], (step) => {
      if (isAbandoned(step.get(scanned.key)) && !hasAbortRule(step, key)) endUpload(step, clock, key, null);
    });
  }

  /** An upload that has ended gets no more parts, so one scan finds all of them. */
  private async clear(ended: TableEntry): Promise<void> {
    const { steps, lists, clock, options } = this.service;
    const upload = parseUploadKey(ended.key);
    for await (const parts of entryPages(options.table, partsOf(upload), { limit: PARTS_A_STEP })) {
      const keys = parts.flatMap((part) => [part.key, ...contentKeys(upload.account, objectOf(part)!)]);
      await steps.run(null, keys, (step) => {
        for (const { key } of parts) {
          const part = objectOf(step.get(key));
          if (part === null) continue;
          lists.release(step, upload.account, part);
          step.remove(key);
        }
      });
    }
    const { result, endedAtMs } = endedOf(ended)!;
    if (result === null || clock.wallMs() - endedAtMs >= TOMBSTONE_MS)
      await steps.run(null, [ended.key], (step) => step.remove(ended.key));
  }
}

/** Whether a lifecycle rule sets the time at which the upload is aborted. */
function hasAbortRule(step: Step, { name, ...container }: ObjectKey): boolean {
  const stored = readConfiguration(step, { ...container, kind: 'lifecycle' });
  return stored !== null && uploadExpiry(decodeLifecycle(stored.text), name, 0) !== null;
}
