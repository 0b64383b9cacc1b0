/**
 * Writes a device's dirty pages back before an unmap. An unmount or the last close would do that too, but they wait for
 * as long as the device does, cannot be interrupted, and report no error.
 */
import { join } from 'node:path';
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import { activityOf } from './device-state.ts';
import { tryRunUntil } from './programs.ts';
import type { DeviceRecord } from './record.ts';
import { visibleMountOf } from './users.ts';

const PROGRAM = join(import.meta.dirname, 'write-back.pl');
const WRITES_LOST = 3;
const POLL_MS = 250;

export interface WriteBackLimits {
  /** How long the device may complete no request. */
  readonly stallMs: number;
  readonly totalMs: number;
}

/** Outlasts a failover, and the restart of a node. */
export const UNMAP_LIMITS: WriteBackLimits = { stallMs: 30_000, totalMs: 10 * 60_000 };

/** Resolves to false if a write-back has failed, now or unnoticed before. A `timeout` leaves the device as it is. */
export async function writeBack(
  directory: string,
  record: DeviceRecord,
  limits: WriteBackLimits,
  clock: Clock,
): Promise<boolean> {
  const { id, name, device } = record;
  const mount = await visibleMountOf(device);
  const args = [PROGRAM, join(directory, 'locks'), id, device, ...(mount === null ? [] : [mount])];
  const end = new AbortController();
  const result = await Promise.race([
    tryRunUntil(end.signal, 'perl', ...args),
    untilStalled(directory, record, limits, clock, end.signal),
  ]).finally(() => end.abort());
  if (result === null)
    throw new ArchipelagoError('timeout', `${device} of volume '${name}' stays mapped: its writes are still waiting`, {
      hint:
        'fix the cause that `archipelago health` shows, ' +
        `or discard them with \`archipelago volume unmap --force ${device}\``,
    });
  if (result.status === 0 || result.status === WRITES_LOST) return result.status === 0;
  throw new ArchipelagoError('io-error', `cannot write back the cache of ${device}: ${result.output}`);
}

async function untilStalled(
  directory: string,
  record: DeviceRecord,
  { stallMs, totalMs }: WriteBackLimits,
  clock: Clock,
  signal: AbortSignal,
): Promise<null> {
  const beganMs = clock.nowMs();
  let last = { progress: Number.NaN, atMs: beganMs };
  while (!signal.aborted && clock.nowMs() < Math.min(last.atMs + stallMs, beganMs + totalMs)) {
    const { progress } = await activityOf(directory, record);
    if (progress !== last.progress) last = { progress, atMs: clock.nowMs() };
    await pause(clock, POLL_MS, signal);
  }
  return null;
}
