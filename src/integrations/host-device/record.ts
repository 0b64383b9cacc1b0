/**
 * What a keeper has written of its device: a file for each volume, with a name and a percent-encoded value in each
 * line.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';

export type HostDeviceDriver = 'nbd' | 'fuse';

export interface DeviceRecord {
  readonly id: string;
  readonly name: string;
  readonly readOnly: boolean;
  /** See `Attaching`. */
  readonly opening: number | null;
  readonly standsInFor: string | null;
  readonly driver: HostDeviceDriver;
  /** Its path. */
  readonly device: string;
  /** The node that serves it: a socket's path, or HOST:PORT. */
  readonly server: string;
  /** The keeper's process, and when that began in clock ticks since boot. */
  readonly keeper: number;
  readonly started: string;
}

export async function readRecords(directory: string): Promise<DeviceRecord[]> {
  const names = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return [];
    throw ArchipelagoError.from(error, `reading ${directory}`);
  });
  const ids = names.filter((name) => /^\d+$/.test(name)).sort((one, other) => Number(one) - Number(other));
  const records = await Promise.all(ids.map((id) => readRecord(directory, id)));
  return records.filter((record) => record !== null);
}

/** Null where there is none. */
export async function readRecord(directory: string, id: string): Promise<DeviceRecord | null> {
  const path = join(directory, id);
  try {
    return parseRecord(await readFile(path, 'utf8'), path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
}

function parseRecord(text: string, path: string): DeviceRecord {
  const values = new Map(text.split('\n').map((line) => line.split(' ', 2) as [string, string]));
  const value = (name: string): string => {
    const encoded = values.get(name);
    if (encoded === undefined)
      throw new ArchipelagoError('corrupt', `${path} is no record of a device: it has no ${name}`);
    return decodeURIComponent(encoded);
  };
  return {
    id: value('id'),
    name: value('name'),
    readOnly: value('readOnly') === 'yes',
    opening: values.has('opening') ? Number(value('opening')) : null,
    standsInFor: values.get('standsInFor') ?? null,
    driver: value('driver') as HostDeviceDriver,
    device: value('device'),
    server: value('server'),
    keeper: Number(value('keeper')),
    started: value('started'),
  };
}

/** Whether the keeper that wrote it lives. Another process may have its number by now. */
export async function isKept({ keeper, started }: DeviceRecord): Promise<boolean> {
  const stat = await readFile(`/proc/${keeper}/stat`, 'latin1').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT' || error.code === 'ESRCH') return '';
    throw error;
  });
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields[0] !== 'Z' && fields[19] === started;
}

/** For the notes beside a record, and for files of the kernel. Null if the file does not exist. */
export function readIfPresent(path: string): Promise<string | null> {
  return readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return null;
    throw error;
  });
}
