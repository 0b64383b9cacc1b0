/** Ends the wait of a device: its requests in flight and all later ones fail. This needs no node. */
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { signalHelper, startHelper } from './device-helper.ts';
import { connectionStateOf } from './device-state.ts';
import { hasItsDevice } from './identity.ts';
import { type DeviceRecord, isHelperRunning, readRecord, successorValues } from './record.ts';

const POLL_MS = 100;
const TIMEOUT_MS = 30_000;

/** The device stays, failed, until it is unmapped. */
export async function abortDevice(directory: string, id: string, clock: Clock): Promise<void> {
  const hasFailed = async () => {
    const record = await readRecord(directory, id);
    if (record === null || !(await hasItsDevice(directory, record))) return true;
    const isRunning = await isHelperRunning(record);
    // The kernel fails the requests of a FUSE file system whose server has exited.
    if (record.driver === 'fuse' && !isRunning) return true;
    if (record.driver === 'fuse') signalHelper(record, 'SIGKILL');
    else if (!isRunning) await adoptIfOrphaned(directory, record);
    else if ((await connectionStateOf(directory, record)) === 'failed') return true;
    // A helper of version 0.7.0 dies of this signal, and its successor gets the next one.
    else signalHelper(record, 'SIGUSR1');
    return false;
  };
  if (await retryUntil({ clock, timeoutMs: TIMEOUT_MS, intervalMs: POLL_MS }, hasFailed)) return;
  throw new ArchipelagoError('timeout', `the device of volume ${id} is still waiting`, {
    hint: "its helper does not respond; see the helper's log, and restart this host's node",
  });
}

/** Starts a successor for the dead helper of an NBD device. */
export async function adoptIfOrphaned(directory: string, record: DeviceRecord): Promise<void> {
  if (record.driver !== 'nbd' || (await isHelperRunning(record))) return;
  await startHelper({ ...successorValues(record), directory });
}
