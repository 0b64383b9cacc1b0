/**
 * A disk that outlives every process. A power failure keeps or drops each unsynced sector, creation and deletion.
 *
 * Logs work as in the file driver: each epoch has a copy of the previous log, which is valid only in the boot that
 * created it until the first sync settles it. Objects use one of the drivers' two fences. 'guard' rejects changes from
 * an epoch below that of the last fence, as RADOS does. 'copy' replaces the object with a copy, while a process that
 * has the old file open keeps using it.
 *
 * An exact disk, like RADOS, applies each change atomically and loses no acknowledged write. With slots for
 * write logs, it also rejects the records and headers of a superseded owner, on which a write-home relies.
 */
import type { Prng, VolumeId } from '../../../src/base/index.ts';
import type { SimFile } from './file.ts';
import type { StoredSlots } from './slots.ts';
import type { SimVolumeStore } from './volume-store.ts';

export interface SimLog {
  readonly boot: number;
  settled: boolean;
  /** True once the log was sealed without a takeover. */
  isSealed?: boolean;
  header: Uint8Array | null;
  readonly segments: Map<number, SimFile>;
  /** Deleted segments, which a power failure may bring back. */
  readonly removed: Map<number, SimFile>;
  /** True if a crashed owner may have left unsynced data. */
  unsynced: boolean;
  /** The owner's store for this epoch. */
  owner: SimVolumeStore | null;
}

export type Fence = 'guard' | 'copy';

export class SimDisk {
  readonly objects = new Map<string, SimFile>();
  readonly pages = new Map<string, SimFile>();
  readonly logs = new Map<VolumeId, Map<number, SimLog>>();
  /** The files replaced by fencing copies that are not durable yet. A power failure may bring them back. */
  readonly replaced = new Map<string, SimFile>();
  readonly fence: Fence;
  readonly isExact: boolean;
  /** Null if the disk has no write logs. */
  readonly slots: Map<VolumeId, StoredSlots> | null;
  /** Rejects operations that need more space. */
  isFull = false;
  /** It stays the same on an exact disk. */
  boot = 1;
  powerFailures = 0;
  /** The number of completed operations of all stores. */
  operations = 0;
  readonly counts = { ambiguousAppends: 0 };

  constructor(fence: Fence = 'copy', isExact = false, hasSlots = false) {
    this.fence = fence;
    this.isExact = isExact;
    this.slots = hasSlots ? new Map() : null;
  }

  /** Fails the power. The processes must already be dead. */
  losePower(prng: Prng): void {
    this.powerFailures++;
    if (this.isExact) return;
    this.boot++;
    for (const [name, former] of this.replaced) {
      const file = this.objects.get(name);
      // A rename is atomic: if the new entry is lost, the old one survives, provided that it was durable.
      if (file !== undefined && (prng.chance(0.5) || (former.linked && !file.linked))) this.objects.set(name, former);
    }
    this.replaced.clear();
    for (const files of [this.objects, this.pages])
      for (const [name, file] of files) if (!file.losePower(prng)) files.delete(name);
    for (const logs of this.logs.values()) {
      for (const [epoch, log] of logs) {
        if (!log.settled) {
          logs.delete(epoch);
          continue;
        }
        for (const [number, file] of log.removed) if (file.linked && prng.chance(0.3)) log.segments.set(number, file);
        log.removed.clear();
        for (const [number, file] of log.segments) if (!file.losePower(prng)) log.segments.delete(number);
        log.unsynced = false;
      }
    }
  }

  hasHeader(volume: VolumeId): boolean {
    return [...(this.logs.get(volume)?.values() ?? [])].some(({ header }) => header !== null);
  }

  writeBack(prng: Prng): void {
    const files = [...this.objects.values(), ...this.pages.values()];
    for (const logs of this.logs.values())
      for (const log of logs.values()) if (log.settled) files.push(...log.segments.values());
    for (const file of files) if (file.isDirty && prng.chance(0.3)) file.writeBack(prng);
  }
}

export function settleLog(log: SimLog): void {
  if (log.settled) return;
  for (const file of log.segments.values()) file.capture()();
  log.settled = true;
}
