/** Map entries against the codecs of version 0.4.0, which has only their bitmap form. */
import { join } from 'node:path';
import fc from 'fast-check';
import { beforeAll, expect, it } from 'vitest';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { BlockMap } from '../../../src/mapper/core/block-map.ts';
import type { EntryChange } from '../../../src/mapper/core/types.ts';
import { SEED } from '../../support/seed.ts';
import { Segment, volume } from './segments.ts';
import { aged, generation } from './support.ts';

let released: typeof import('../../../src/mapper/core/page.ts') & typeof import('../../../src/mapper/core/replay.ts');

beforeAll(async () => {
  const core = join(await earlierVersion(4), 'src/mapper/core');
  released = { ...(await import(join(core, 'page.ts'))), ...(await import(join(core, 'replay.ts'))) };
});

function replay(change: EntryChange) {
  return released.decodeSegments([new Segment(1).append([change]).found], { volume, bootId: 'boot-a', fromSegment: 1 });
}

function load(change: EntryChange) {
  const map = new BlockMap(null);
  map.apply(change);
  const { root, pages } = map.checkpoint(generation(2), 1);
  return released.decodePage(root!, pages[0]!.bytes);
}

it('0.4.0 reads each entry with one base and whole sub-blocks', () => {
  const subBlocks = fc.uniqueArray(fc.nat(63), { minLength: 1, maxLength: 63, size: 'max' });
  const property = fc.property(subBlocks, fc.constantFrom(3, 900), (written, baseIndex) => {
    const change = aged(
      3,
      [written.flatMap((at) => Array.from({ length: 16 }, (_, unit) => at * 16 + unit))],
      baseIndex,
    );
    const word = (half: number) => written.reduce((bits, at) => bits + (at >> 5 === half ? 2 ** (at % 32) : 0), 0);
    const entry = { generation: 2, base: 1, baseIndex, presenceLow: word(0), presenceHigh: word(1) };
    expect(replay(change).changes).toEqual([{ kind: 'partial', index: 3, ...entry }]);
    expect(load(change)).toMatchObject({ rows: [entry] });
  });
  // Alternating sub-blocks are the only bitmap that has bit planes in memory.
  fc.assert(property, { seed: SEED, examples: [[Array.from({ length: 32 }, (_, at) => 2 * at), 3]] });
});

it('0.4.0 refuses the extent form in a journal and in a page', () => {
  for (const read of [replay, load])
    expect(() => read(aged(3, [[5]]))).toThrow(expect.objectContaining({ code: 'unsupported-version' }));
});
