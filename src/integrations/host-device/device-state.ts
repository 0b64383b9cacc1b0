/** Whether the I/O of a device proceeds, waits or fails. It is read from the kernel and the helper, not from a node. */
import { join } from 'node:path';
import { type Clock, retryUntil } from '../../base/index.ts';
import { attributeOf, hasItsDevice } from './identity.ts';
import { type DeviceRecord, isHelperRunning, readIfPresent, readRecords, recordDirectory } from './record.ts';

const POLL_MS = 100;
/** Requests in flight count as waiting if none completes in this time. */
const SAMPLE_MS = 2_000;

export type DeviceState = 'ok' | 'waiting' | 'failed';

export interface DeviceActivity {
  /** True if requests are in flight, or would have to wait for a connection. */
  readonly isPending: boolean;
  /** Changes whenever a request completes. While a write is in flight, reads do not count: they pass a full store. */
  readonly progress: number;
}

export interface DeviceStatus {
  readonly record: DeviceRecord;
  readonly state: DeviceState;
}

/** Returns the state of each device of this host. The list is empty for other users than root, who cannot read it. */
export async function deviceStatuses(clock: Clock): Promise<DeviceStatus[]> {
  if (process.getuid?.() !== 0) return [];
  const directory = recordDirectory();
  const statusOf = async (record: DeviceRecord) =>
    (await hasItsDevice(directory, record)) ? [{ record, state: await stateOf(directory, record, clock) }] : [];
  return (await Promise.all((await readRecords(directory)).map(statusOf))).flat();
}

export async function stateOf(directory: string, record: DeviceRecord, clock: Clock): Promise<DeviceState> {
  const state = await connectionStateOf(directory, record);
  if (state !== 'ok') return state;
  const { progress } = await activityOf(directory, record);
  const proceeds = async () => {
    const now = await activityOf(directory, record);
    return !now.isPending || now.progress !== progress;
  };
  return (await retryUntil({ clock, timeoutMs: SAMPLE_MS, intervalMs: POLL_MS }, proceeds)) ? 'ok' : 'waiting';
}

/** The helper writes a state file while it has no connection. Helpers of version 0.7.0 write none. */
export async function connectionStateOf(directory: string, record: DeviceRecord): Promise<DeviceState> {
  if (record.driver === 'fuse' && !(await isHelperRunning(record))) return 'failed';
  const state = await readIfPresent(join(directory, `${record.id}.state`));
  return state === 'waiting' || state === 'failed' ? state : 'ok';
}

/**
 * The NBD driver counts no request as in flight while it has no connection to send it on. `inflight` never includes a
 * flush, and `stat` does only in newer kernels.
 */
export async function activityOf(directory: string, record: DeviceRecord): Promise<DeviceActivity> {
  const numbersIn = async (name: string) => (await attributeOf(record.device, name))?.match(/\d+/g)?.map(Number) ?? [];
  const [readsInFlight = 0, writesInFlight = 0] = await numbersIn('inflight');
  const { 0: reads = 0, 4: writes = 0, 8: started = 0, 11: discards = 0, 15: flushes = 0 } = await numbersIn('stat');
  const hasRequests = readsInFlight + writesInFlight + started > 0;
  return {
    isPending: hasRequests || (await connectionStateOf(directory, record)) === 'waiting',
    progress: writes + discards + flushes + (writesInFlight > 0 ? 0 : reads),
  };
}
