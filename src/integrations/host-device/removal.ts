/** Removes a device, its helper and its record, whichever of them are left. */
import { unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { ArchipelagoError, type Clock, isSystemError, retryUntil } from '../../base/index.ts';
import { signalHelper, startHelper } from './device-helper.ts';
import { hasItsDevice, whilePinned } from './identity.ts';
import { run, tryRun } from './programs.ts';
import { type DeviceRecord, isHelperRunning, readIfPresent, readRecord } from './record.ts';

/** A helper usually ends within a few milliseconds, so the first polls are frequent. */
const FAST_POLLING = { timeoutMs: 100, intervalMs: 2 };
const POLL_MS = 50;
/** Perl misses a signal that arrives just before it blocks, so the request is repeated. */
const REPEAT_MS = 1_000;
const TIMEOUT_MS = 30_000;

/** Resolves when the record is gone, or is that of a later helper. The helper may die at any point. */
export async function removeDevice(directory: string, record: DeviceRecord, clock: Clock): Promise<void> {
  const { id, device, backend, helperPid, started } = record;
  let nextRequestMs = clock.nowMs();
  const isGone = async () => {
    const now = await readRecord(directory, id);
    if (now?.helperPid !== helperPid || now.started !== started) return true;
    if (!(await isHelperRunning(record)))
      await startHelper({ directory, id, backend, forget: 'yes', ifKeeper: String(helperPid) });
    else if (clock.nowMs() >= nextRequestMs) {
      nextRequestMs = clock.nowMs() + REPEAT_MS;
      await endHelper(directory, record);
    }
    return false;
  };
  if (await retryUntil({ clock, ...FAST_POLLING }, isGone)) return;
  if (await retryUntil({ clock, timeoutMs: TIMEOUT_MS, intervalMs: POLL_MS }, isGone)) return;
  const hint = 'it may be in use again, or its I/O may be waiting; `archipelago volume mapped` shows that';
  throw new ArchipelagoError('timeout', `timed out waiting for ${device} to be removed`, { hint });
}

/**
 * Removes the device of a helper that died before it wrote its record. Resolves to false if a helper is running.
 */
export async function removeUnrecorded(directory: string, id: string): Promise<boolean> {
  if ((await readIfPresent(join(directory, `${id}.starting`))) === null) return true;
  return startHelper({ directory, id, forget: 'yes', ifKeeper: 'none' });
}

async function endHelper(directory: string, record: DeviceRecord): Promise<void> {
  const { device } = record;
  if (record.driver === 'nbd' || record.boot !== null) return signalHelper(record, 'SIGTERM');
  // A `fuse` helper of version 0.6.0 gets no signal, because it would detach whichever device has its number.
  const detach = () => run('losetup', '--detach', device);
  if (await whilePinned(device, () => hasItsDevice(directory, record), detach)) return;
  // It exits with the last copy of its mount. Unlinking the mount point removes those of other namespaces.
  const file = join(directory, `${record.id}.disk`);
  await unlink(file).catch(async (error: unknown) => {
    if (isSystemError(error, 'EBUSY')) await tryRun('umount', '--lazy', '--no-canonicalize', file);
    else if (!isSystemError(error, 'ENOENT')) throw error;
  });
}
