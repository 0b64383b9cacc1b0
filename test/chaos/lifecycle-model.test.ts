/** The byte model of the lifecycle soak accepts what a disk may return, and nothing else. */
import { describe, expect, it } from 'vitest';
import { Content, stampedBytes, ZEROS } from '../../chaos/process/lifecycle/content.ts';

const sectors = (first: number, count = 1) => ({ offset: first * 512, length: count * 512 });
const disk = (...stamps: number[]) =>
  Uint8Array.from(stamps.flatMap((stamp, sector) => [...stampedBytes(sectors(sector), stamp)]));

function write(content: Content, sector: number, stamp: number): void {
  content.beginWrite(sectors(sector), stamp);
  content.acknowledgeWrite(sectors(sector), stamp);
}

function contentOf(...stamps: number[]): Content {
  const content = new Content(stamps.length * 512);
  for (const [sector, stamp] of stamps.entries()) write(content, sector, stamp);
  return content;
}

describe('the byte model', () => {
  it('rejects the loss of an acknowledged write', () => {
    const content = contentOf(1, 1);
    write(content, 1, 2);
    expect(content.observe(0, disk(1, 2))).toBeNull();
    expect(content.observe(0, disk(1, 1))).toBe('byte 512 has write #1 instead of write #2');
  });

  it('rejects a change of any byte, and misplaced data', () => {
    const content = contentOf(1, ZEROS, 1);
    for (let byte = 0; byte < content.sizeBytes; byte++) {
      const data = disk(1, ZEROS, 1);
      data[byte]! ^= 1;
      expect(content.observe(0, data)).toContain('torn or misplaced');
    }
    expect(content.observe(1024, disk(1))).toContain('torn or misplaced');
  });

  it('allows either outcome of an unacknowledged write in each sector, until it is read', () => {
    const content = contentOf(1, 1);
    content.beginWrite(sectors(0, 2), 2);
    expect(content.observe(0, disk(ZEROS, 1))).toBe('byte 0 has zeros instead of write #1 or write #2');
    expect(content.observe(0, disk(2, 1))).toBeNull();
    expect(content.observe(0, disk(2, 2))).not.toBeNull();
    expect(content.observe(0, disk(1, 1))).not.toBeNull();
  });

  it('allows a snapshot only the data of the time in which it was taken', async () => {
    const content = contentOf(1);
    write(content, 0, 2);
    const [, snapshot] = await content.during(async () => write(content, 0, 3));
    write(content, 0, 4);
    expect([1, 2, 3, 4].filter((stamp) => snapshot.copy().observe(0, disk(stamp)) === null)).toEqual([2, 3]);
  });

  it('expects zeros where a volume was shrunk and grown', () => {
    const content = contentOf(1, 1);
    content.resize(512);
    content.resize(1024);
    expect(content.observe(0, disk(1, 1))).toBe('byte 512 has write #1 instead of zeros');
  });

  it('requires a diff to list every change, and no data as zeros', () => {
    const [older, newer] = [contentOf(1, 1), contentOf(1, ZEROS, 2, ZEROS)];
    const trimmed = { ...sectors(1), zero: true };
    expect(newer.checkDiff(older, [trimmed, { ...sectors(2), zero: false }])).toBeNull();
    expect(newer.checkDiff(older, [trimmed])).toBe('byte 1024 has changed, but is not listed');
    expect(newer.checkDiff(older, [{ ...sectors(1, 2), zero: true }])).toContain('listed as zeros');
  });
});
