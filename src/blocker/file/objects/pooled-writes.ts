/** The writes to one object file that go through the thread pool. */
import { storeFull } from '../../upload-gate.ts';
import type { FileStoreParts } from '../parts.ts';
import { Residency } from '../system/residency.ts';
import { isAllocated, type TransferDone, writeWhole } from '../system/transfer.ts';

/**
 * The kernel caches new data in folios as large as the write, and on ext4 each later write walks through all blocks of
 * its folio. A range is therefore first written in pieces of this size, which halves the cost of 4 KiB overwrites.
 */
const FIRST_WRITE_PIECE_BYTES = 65_536;

export class PooledWrites {
  private readonly parts: FileStoreParts;
  private readonly file: { readonly path: string };
  /** The pages that large writes have put into the page cache. It includes no holes. */
  private readonly writtenInPieces = new Residency();

  constructor(parts: FileStoreParts, file: { readonly path: string }) {
    this.parts = parts;
    this.file = file;
  }

  write(fd: number, data: Uint8Array, offset: number, done: TransferDone): void {
    const { reserve, dataFiles } = this.parts;
    if (!reserve?.isTight) {
      writeWhole(dataFiles, fd, data, offset, done, this.choosePieceBytes(offset, data.byteLength));
      return;
    }
    // Guests must not use free space that belongs to the reserve. An overwrite in place needs no space.
    const isInPlace = () =>
      reserve.overwritesInPlace && isAllocated(dataFiles, this.file.path, fd, offset, data.byteLength);
    reserve
      .admitsGrowth(data.byteLength)
      .then((isAdmitted) => isAdmitted || isInPlace())
      .then((fits) => (fits ? writeWhole(dataFiles, fd, data, offset, done) : done(storeFull())), done);
  }

  truncated(): void {
    this.writtenInPieces.clear();
  }

  /** Returns undefined for a single call. In a shared directory each call would wait for the server. */
  private choosePieceBytes(offset: number, length: number): number | undefined {
    if (length <= FIRST_WRITE_PIECE_BYTES || this.parts.isShared || this.writtenInPieces.covers(offset, length)) return;
    this.writtenInPieces.mark(offset, length);
    return FIRST_WRITE_PIECE_BYTES;
  }
}
