/**
 * Measures a store directory as du(1) does. The calls block, because a cached stat(2) costs a fraction of a round trip
 * through libuv's thread pool. A process that serves clients must not use the meter.
 */
import { lstatSync, readdirSync } from 'node:fs';
import { ArchipelagoError, hex16, isSystemError, type VolumeId } from '../../base/index.ts';
import type { SpaceMeter } from '../space-meter.ts';
import type { VolumeLog } from '../store.ts';
import { BLOCKS, objectPath, PAGES, pagePath, volumePath } from './layout.ts';
import { findNewestLog, READ_ATTEMPTS, readNewestLog } from './log/stored-logs.ts';
import type { FileStoreParts, LogParts } from './parts.ts';

const UNIT_BYTES = 512;

export function fileSpaceMeter(parts: FileStoreParts): SpaceMeter {
  const { runLogTask } = parts;
  const directory = parts.pin?.path ?? parts.directory;
  const measureOne = async (path: string, isRecursive: boolean) =>
    (await runLogTask('measurePaths', [path], isRecursive))[0] as number;
  return {
    sizesOf(kind, names) {
      const pathOf = kind === 'object' ? objectPath : pagePath;
      const paths = names.map(({ generation, index }) => pathOf(directory, generation, index));
      return runLogTask('measurePaths', paths, false);
    },
    overheadOf: (kind, generation) =>
      measureOne(`${directory}/${kind === 'object' ? BLOCKS : PAGES}/${hex16(generation)}`, false),
    sizeOfLog: (volume) => measureOne(volumePath(directory, volume), true),
    peekLog: (volume) => runLogTask('peekLog', volume),
  };
}

export function measurePaths(_parts: LogParts, paths: readonly string[], isRecursive: boolean): number[] {
  return paths.map((path) => measure(path, isRecursive));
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

export function peekLog(parts: LogParts, volume: VolumeId): VolumeLog | null {
  const directory = volumePath(parts.directory, volume);
  for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
    try {
      const source = readNewestLog(parts, directory);
      if (source === null) return null;
      const { header, segments, lost } = source;
      if (findNewestLog(parts, directory)?.path === source.path)
        return { epoch: source.epoch, header, segments, isCacheLost: !source.isCached, lost };
    } catch (error) {
      const { path } = error as NodeJS.ErrnoException;
      if (!isSystemError(error, 'ENOENT')) throw ArchipelagoError.from(error, `reading ${directory}`);
      if (path === directory) return null;
    }
  }
  throw new ArchipelagoError('unavailable', `cannot get a consistent read of ${directory}: its owners change too fast`);
}
