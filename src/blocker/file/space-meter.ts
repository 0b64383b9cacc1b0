/**
 * Measures a store directory as du(1) does. The calls block, because a cached stat(2) costs a fraction of a round trip
 * through libuv's thread pool. A process that serves clients must not use the meter.
 */
import { lstatSync, readdirSync } from 'node:fs';
import { ArchipelagoError, hex16, isSystemError, type VolumeId } from '../../base/index.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type { VolumeLog } from '../store.ts';
import { BLOCKS, objectPath, PAGES, pagePath, volumePath } from './layout.ts';
import type { LogParts } from './parts.ts';
import { findLogs, READ_ATTEMPTS, readLog, readLost } from './stored-logs.ts';

const UNIT_BYTES = 512;

export function fileSpaceMeter(parts: LogParts): SpaceMeter {
  const { directory } = parts;
  return {
    async sizesOf(kind, names) {
      const pathOf = kind === 'object' ? objectPath : pagePath;
      return names.map(({ generation, index }) => measure(pathOf(directory, generation, index), false));
    },
    overheadOf: async (kind, generation) =>
      measure(`${directory}/${kind === 'object' ? BLOCKS : PAGES}/${hex16(generation)}`, false),
    sizeOfLog: async (volume) => measure(volumePath(directory, volume), true),
    peekLog: async (volume) => peekLog(parts, volume),
  };
}

function measure(path: string, isRecursive: boolean): number {
  try {
    const status = lstatSync(path, { throwIfNoEntry: false });
    if (status === undefined) return 0;
    const children = isRecursive && status.isDirectory() ? readdirSync(path) : [];
    return children.reduce((bytes, name) => bytes + measure(`${path}/${name}`, true), status.blocks * UNIT_BYTES);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return 0;
    throw ArchipelagoError.from(error, `measuring ${path}`);
  }
}

function peekLog(parts: LogParts, volume: VolumeId): VolumeLog | null {
  const { files } = parts;
  const directory = volumePath(parts.directory, volume);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    try {
      const { source } = findLogs(parts, directory, files.readdirSync(directory));
      if (source === null) return null;
      const { header, segments } = readLog(files, source.path);
      const lost = readLost(files, source);
      // A new owner removes the previous log file by file, so a read of that log may be incomplete.
      if (findLogs(parts, directory, files.readdirSync(directory)).source?.path === source.path)
        return { epoch: source.epoch, header, segments, isCacheLost: !source.isCached, lost };
    } catch (error) {
      const { path } = error as NodeJS.ErrnoException;
      if (!isSystemError(error, 'ENOENT')) throw ArchipelagoError.from(error, `reading ${directory}`);
      if (path === directory) return null;
    }
  }
  throw new ArchipelagoError('unavailable', `cannot get a consistent read of ${directory}: its owners change too fast`);
}
