/**
 * Device records, written by the device helper: one file per volume, with a name and a percent-encoded value on each
 * line.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';

export type HostDeviceDriver = 'nbd' | 'fuse';

/** The `waitSeconds` of a device that waits without a limit. keeper.pl has the same number. */
export const UNLIMITED_WAIT_SECONDS = 1_000_000_000;

export interface DeviceRecord {
  readonly id: string;
  readonly name: string;
  readonly readOnly: boolean;
  /** See `AttachRequest`. */
  readonly opening: number | null;
  readonly standsInFor: string | null;
  /** Null in the record of a device that was mapped before 0.6.0, or during the upgrade to it. */
  readonly clusterId: string | null;
  readonly driver: HostDeviceDriver;
  /** Path of the block device. It may be another program's by now: see identity.ts. */
  readonly device: string;
  /** The directory of the record, as the helper was given it. */
  readonly directory: string;
  readonly exportName: string;
  /** The identity of an NBD device. */
  readonly backend: string;
  /** The identity of a loop device. Null in records of version 0.6.0, and before Linux 5.15. */
  readonly diskseq: string | null;
  /** The kernel's boot id. Null in records of version 0.6.0. */
  readonly boot: string | null;
  /** NBD address of the serving node: a socket path or HOST:PORT. */
  readonly server: string;
  /** How long I/O waits for the node. Only helpers of version 0.7.0 and earlier have a limit. */
  readonly waitSeconds: string | null;
  /** The helper's pid; `started` is its start time in clock ticks since boot. */
  readonly helperPid: number;
  readonly started: string;
}

export function recordDirectory(): string {
  return process.env['ARCHIPELAGO_MAPPED'] || '/run/archipelago/mapped';
}

export async function readRecords(directory: string): Promise<DeviceRecord[]> {
  const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (isSystemError(error, 'ENOENT')) return [];
    throw ArchipelagoError.from(error, `reading ${directory}`);
  });
  const ids = names.filter((name) => /^\d+$/.test(name)).sort((one, other) => Number(one) - Number(other));
  const records = await Promise.all(ids.map((id) => readRecord(directory, id)));
  return records.filter((record) => record !== null);
}

/** Returns null if the volume has no record. */
export async function readRecord(directory: string, id: string): Promise<DeviceRecord | null> {
  const path = join(directory, id);
  try {
    return parseRecord(await readFile(path, 'utf8'), path);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
}

export function parseRecord(text: string, path: string): DeviceRecord {
  const values = new Map(text.split('\n').map((line) => line.split(' ', 2) as [string, string]));
  const invalid = (problem: string) =>
    new ArchipelagoError('corrupt', `${path} is not a valid device record: ${problem}`);
  const value = (name: string): string => {
    const encoded = values.get(name);
    if (encoded === undefined) throw invalid(`it has no ${name}`);
    try {
      return decodeURIComponent(encoded);
    } catch {
      throw invalid(`its ${name} is not percent-encoded UTF-8`);
    }
  };
  // With NaN, a running helper would count as dead, and a successor would lose the tie to the open.
  const number = (name: string): number => {
    const text = value(name);
    if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
    throw invalid(`its ${name} is not a number`);
  };
  const optional = (name: string) => (values.has(name) ? value(name) : null);
  return {
    id: value('id'),
    name: value('name'),
    readOnly: value('readOnly') === 'yes',
    opening: values.has('opening') ? number('opening') : null,
    standsInFor: values.get('standsInFor') ?? null,
    clusterId: optional('clusterId'),
    driver: value('driver') as HostDeviceDriver,
    device: value('device'),
    directory: value('directory'),
    exportName: value('export'),
    backend: optional('backend') ?? `${value('directory')}/${value('id')} ${value('server')} ${value('export')}`,
    diskseq: optional('diskseq'),
    boot: optional('boot'),
    server: value('server'),
    waitSeconds: optional('waitSeconds'),
    helperPid: number('keeper'),
    started: value('started'),
  };
}

/** Returns the arguments of a helper that adopts the record's NBD device, with its ties to an open and a cluster. */
export function successorValues(record: DeviceRecord): Record<string, string> {
  const { id, name, directory, server, driver, backend, opening, clusterId, standsInFor, waitSeconds } = record;
  const values = { id, name, directory, server, driver, backend, opening, clusterId, standsInFor, waitSeconds };
  const present = Object.entries(values).flatMap(([key, value]) => (value === null ? [] : [[key, String(value)]]));
  return { ...Object.fromEntries(present), export: record.exportName, readOnly: record.readOnly ? 'yes' : 'no' };
}

export function hasWaitLimit({ waitSeconds }: DeviceRecord): boolean {
  return waitSeconds !== null && Number(waitSeconds) < UNLIMITED_WAIT_SECONDS;
}

/** Returns whether the record's helper is running. The start time guards against pid reuse. */
export async function isHelperRunning(record: DeviceRecord): Promise<boolean> {
  if (!(await isOfThisBoot(record))) return false;
  const stat = await readFile(`/proc/${record.helperPid}/stat`, 'latin1').catch((error: NodeJS.ErrnoException) => {
    if (isSystemError(error, 'ENOENT', 'ESRCH')) return '';
    throw error;
  });
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields[0] !== 'Z' && fields[19] === record.started;
}

/** Start times and sequence numbers repeat after a reboot, which a directory outside /run survives. */
export async function isOfThisBoot({ boot }: DeviceRecord): Promise<boolean> {
  return boot === null || boot === (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim();
}

/** Reads a state file or a kernel file. Returns null if it does not exist. */
export function readIfPresent(path: string): Promise<string | null> {
  return readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (isSystemError(error, 'ENOENT')) return null;
    throw error;
  });
}

/** Volume ids are unique only within a cluster. An unknown cluster id matches any other. */
export function isOfOtherCluster(device: Pick<DeviceRecord, 'clusterId'>, clusterId: string | undefined): boolean {
  return device.clusterId !== null && clusterId !== undefined && device.clusterId !== clusterId;
}
