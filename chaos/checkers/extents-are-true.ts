/**
 * Verifies the extents that a volume reports: holes read as zeros and, while no write is in flight, every sub-block of
 * a data extent contains data. Does not verify extent lengths.
 */
import { Violation } from './checker.ts';
import { SECTOR_BYTES } from './never-torn-nor-foreign.ts';

export interface ReportedExtent {
  readonly lengthBytes: number;
  readonly allocated: boolean;
}

export interface ExpectedVolume {
  readonly subBlockSectors: number;
  /** Throws if the range cannot be zeros. */
  expectZeros(first: number, count: number): void;
  /** Returns true if the range can only be zeros. */
  isZero(first: number, count: number): boolean;
}

export function checkExtents(
  volume: ExpectedVolume,
  extents: readonly ReportedExtent[],
  first: number,
  still: boolean,
): void {
  const { subBlockSectors } = volume;
  let at = first;
  for (const { lengthBytes, allocated } of extents) {
    const count = lengthBytes / SECTOR_BYTES;
    if (!Number.isInteger(count) || count === 0) fail(`an extent is ${lengthBytes} bytes long`);
    if (!allocated) volume.expectZeros(at, count);
    for (let sector = at; allocated && still && sector < at + count; ) {
      const next = Math.min(at + count, (Math.floor(sector / subBlockSectors) + 1) * subBlockSectors);
      if (volume.isZero(sector, next - sector))
        fail(`sectors ${sector} to ${next} are zeros, but are reported as data`);
      sector = next;
    }
    at += count;
  }
}

function fail(message: string): never {
  throw new Violation('extents-are-true', message);
}
