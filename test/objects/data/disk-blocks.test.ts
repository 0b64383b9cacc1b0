/** Writing an unpacked disk image as blocks: the cases at block boundaries. */
import { describe, expect, it } from 'vitest';
import { type Generation, isZero } from '../../../src/base/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { DiskBlocks } from '../../../src/objects/data/disk-blocks.ts';
import { Interceptor, stateOf } from '../support.ts';

const generation = 7 as Generation;

/**
 * Writes strings as data and numbers as that many zeros. Each stored block is described by its index and its text, with
 * runs of zeros as `<count>`.
 */
async function write(...steps: (string | number)[]) {
  const stored: string[] = [];
  const writeBlock = async (of: Generation, index: number, bytes: Uint8Array) => {
    expect(of).toBe(generation);
    stored.push(`${index}: ${describeBytes(bytes)}`);
  };
  const disk = new DiskBlocks({ writeBlock }, generation);
  for (const step of steps) await (typeof step === 'string' ? disk.write(Buffer.from(step)) : disk.zero(step));
  const { size, blockBytes, blocks } = await disk.finish();
  expect(blockBytes).toBe(BLOCK_BYTES);
  expect(blocks.every((run) => run.generation === generation)).toBe(true);
  return { size, stored, runs: blocks.map(({ first, count }) => [first, count]) };
}

/** These tests put data only into the first and the last bytes of a block. */
function describeBytes(bytes: Uint8Array): string {
  const text = (part: Uint8Array) => Buffer.from(part).toString('latin1');
  const middle = bytes.subarray(16, -16);
  expect(isZero(middle)).toBe(true);
  const ends = bytes.byteLength > 32 ? `${text(bytes.subarray(0, 16))}\0${text(bytes.subarray(-16))}` : text(bytes);
  return ends.replaceAll(/\0+/g, (zeros) => `<${zeros.length + Math.max(0, middle.byteLength - 1)}>`);
}

describe('a disk image', () => {
  it('of zeros has no blocks', async () => {
    expect(await write(5, '', 2 * BLOCK_BYTES)).toEqual({ size: 2 * BLOCK_BYTES + 5, stored: [], runs: [] });
  });

  it('has one run for adjacent blocks, and a new run after a hole', async () => {
    const { size, stored, runs } = await write(
      'a',
      BLOCK_BYTES - 1,
      'b',
      2 * BLOCK_BYTES - 1,
      'c',
      BLOCK_BYTES - 1,
      'd',
    );
    expect(stored).toEqual(['0: a', '1: b', '3: c', '4: d']);
    expect({ size, runs }).toEqual({
      size: 4 * BLOCK_BYTES + 1,
      runs: [
        [0, 2],
        [3, 2],
      ],
    });
  });

  it('splits data that crosses a block boundary', async () => {
    expect((await write(BLOCK_BYTES - 2, 'abcde')).stored).toEqual([`0: <${BLOCK_BYTES - 2}>ab`, '1: cde']);
  });

  it('stores no empty block after data that ends on a boundary', async () => {
    expect((await write(BLOCK_BYTES - 2, 'ab')).runs).toEqual([[0, 1]]);
    expect((await write(BLOCK_BYTES - 2, 'ab', BLOCK_BYTES)).runs).toEqual([[0, 1]]);
  });

  it('never shows data of an earlier block in a gap', async () => {
    expect((await write('abcdefgh', BLOCK_BYTES - 6, 'x', 3, 'y', 1)).stored).toEqual(['0: abcdefgh', '1: <2>x<3>y']);
  });

  it.each<[string, (disk: DiskBlocks) => Promise<unknown>]>([
    ['write', (disk) => disk.write(Buffer.alloc(BLOCK_BYTES))],
    ['zero', (disk) => disk.zero(BLOCK_BYTES)],
    ['finish', (disk) => disk.finish()],
  ])('fails in %s when the store fails', async (_, step) => {
    const calls = new Interceptor();
    const disk = new DiskBlocks({ writeBlock: () => calls.run('writeBlock', () => undefined) }, generation);
    await disk.write(Buffer.from('a'));
    calls.fail('writeBlock', 'no-space');
    expect(await stateOf(step(disk))).toBe('no-space');
  });
});
