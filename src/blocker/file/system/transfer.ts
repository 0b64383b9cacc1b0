/** Positional reads and writes on a file descriptor that loop over short transfers. */
import { forEachBounded, isSystemError, isZero } from '../../../base/index.ts';
import type { ObjectRange } from '../../store.ts';
import type { FileStatus, FileSystem } from './file-system.ts';
import { PAGE_MASK } from './residency.ts';

export type TransferDone = (error: NodeJS.ErrnoException | null) => void;

export type Reader = Pick<FileSystem, 'read'>;

/** Fills the first `length` bytes of `into`. Bytes beyond the end of the file read as zeros, and are not counted. */
export function readWhole(
  files: Reader,
  fd: number,
  into: Uint8Array,
  length: number,
  position: number,
  done: (error: NodeJS.ErrnoException | null, count: number) => void,
): void {
  let at = 0;
  const step = () => {
    files.read(fd, into, at, length - at, position + at, (error, count) => {
      if (error !== null) return done(error, at);
      at += count;
      if (count === 0) into.fill(0, at, length);
      if (count === 0 || at === length) return done(null, at);
      step();
    });
  };
  step();
}

/** No call crosses a multiple of `pieceBytes` in the file. */
export function writeWhole(
  files: FileSystem,
  fd: number,
  data: Uint8Array,
  position: number,
  done: TransferDone,
  pieceBytes = Number.POSITIVE_INFINITY,
): void {
  let at = 0;
  const step = () => {
    const length = Math.min(data.byteLength - at, pieceBytes - ((position + at) % pieceBytes));
    files.write(fd, data, at, length, position + at, (error, count) => {
      if (error !== null) return done(error);
      at += count;
      if (at === data.byteLength) return done(null);
      step();
    });
  };
  step();
}

/** The promise form of `writeWhole`, for paths that can afford a promise. */
export function writeAll(files: FileSystem, fd: number, data: Uint8Array, position: number): Promise<void> {
  return new Promise((resolve, reject) =>
    writeWhole(files, fd, data, position, (error) => (error === null ? resolve() : reject(error))),
  );
}

/** In a shared directory each write waits for the server's disk. */
const CONCURRENT_WRITES = 4;

/** The offsets of the ranges count from `position`. */
export function writeRanges(
  files: FileSystem,
  fd: number,
  ranges: readonly ObjectRange[],
  position = 0,
): Promise<void> {
  return forEachBounded(ranges, CONCURRENT_WRITES, ({ offset, bytes }) =>
    writeAll(files, fd, bytes, position + offset),
  );
}

export async function sizeOf(files: FileSystem, fd: number): Promise<number> {
  return (await statFile(files, fd)).size;
}

export function statFile(files: FileSystem, fd: number): Promise<FileStatus> {
  return new Promise((resolve, reject) =>
    files.fstat(fd, (error, status) => (error === null ? resolve(status) : reject(error))),
  );
}

export function truncateFile(files: FileSystem, fd: number, length: number): Promise<void> {
  return new Promise((resolve, reject) =>
    files.ftruncate(fd, length, (error) => (error === null ? resolve() : reject(error))),
  );
}

/** Throws system errors. */
export function writeWholeSync(
  files: FileSystem,
  fd: number,
  data: Uint8Array,
  length: number,
  position: number,
): void {
  let at = files.writeSync(fd, data, 0, length, position);
  while (at < length) at += files.writeSync(fd, data, at, length - at, position + at);
}

/**
 * Returns true if the range certainly has no hole. Node cannot query holes, so in a sparse file a page of zeros counts
 * as one.
 */
export async function isAllocated(
  files: FileSystem,
  path: string,
  fd: number,
  position: number,
  length: number,
): Promise<boolean> {
  const size = await sizeOf(files, fd);
  if (position + length <= size && (await files.promises.stat(path)).blocks * 512 >= size) return true;
  const skipped = position & PAGE_MASK;
  const pages = new Uint8Array((skipped + length + PAGE_MASK) & ~PAGE_MASK);
  await new Promise<void>((resolve, reject) => {
    readWhole(files, fd, pages, pages.byteLength, position - skipped, (error) =>
      error === null ? resolve() : reject(error),
    );
  });
  for (let at = 0; at < pages.byteLength; at += PAGE_MASK + 1)
    if (isZero(pages.subarray(at, at + PAGE_MASK + 1))) return false;
  return true;
}

/** A shared buffer of zeros, which must never be written to. */
export const ZEROS = new Uint8Array(262_144);

/**
 * Zeroes a range by overwriting only its non-zero pages. Node has no fallocate, so pages that hold data stay allocated,
 * but holes are not filled as they would be by writing zeros over the whole range.
 */
export function zeroData(files: FileSystem, fd: number, position: number, end: number, done: TransferDone): void {
  const piece = new Uint8Array(Math.min(ZEROS.byteLength, end - position + (position & PAGE_MASK)));
  const step = (at: number) => {
    if (at === end) return done(null);
    const length = Math.min(piece.byteLength - (at & PAGE_MASK), end - at);
    files.read(fd, piece, 0, length, at, (error, count) => {
      // The read only finds the holes. An unreadable piece counts as data, and the write may repair its sectors.
      if (isSystemError(error, 'EIO')) {
        piece.fill(1);
        return overwrite(at, 0, length);
      }
      if (error !== null) return done(error);
      // End of file.
      if (count === 0) return done(null);
      overwrite(at, 0, count);
    });
  };
  const overwrite = (start: number, from: number, count: number) => {
    const run = nextRun(start, piece, from, count);
    if (run === null) return step(start + count);
    writeWhole(files, fd, ZEROS.subarray(0, run.to - run.from), start + run.from, (error) => {
      if (error !== null) return done(error);
      overwrite(start, run.to, count);
    });
  };
  step(position);
}

/** Returns the first run of non-zero pages at or after `from`. `start` is the file offset of `bytes`. */
function nextRun(start: number, bytes: Uint8Array, from: number, count: number): { from: number; to: number } | null {
  let first = -1;
  for (let at = from; at < count; ) {
    const to = Math.min(count, at + PAGE_MASK + 1 - ((start + at) & PAGE_MASK));
    const zero = isZero(bytes.subarray(at, to));
    if (!zero && first < 0) first = at;
    if (zero && first >= 0) return { from: first, to: at };
    at = to;
  }
  return first < 0 ? null : { from: first, to: count };
}
