/**
 * The registry decides what names, sizes and labels are allowed. The API and the CLI say it earlier, and so must allow
 * the same, no less and no more.
 */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { OPERATIONS } from '../../src/api/admin.ts';
import { parseBlockSize, parseSize } from '../../src/gateway/cli/options/sizes.ts';
import { checkedName } from '../../src/gateway/cli/options/volume-names.ts';
import type { Command } from '../../src/registry/commands.ts';
import { creation, KIB, MIB, RegistryHarness } from '../registry/harness.ts';

const PIB = 2 ** 50;
const createBody = OPERATIONS.createVolume.body(z);
const labelsBody = OPERATIONS.labelVolume.body(z);

function takenByRegistry(command: (story: RegistryHarness) => Command): boolean {
  const story = new RegistryHarness();
  return 'ok' in story.apply(command(story));
}

const takenByApi = (body: object) => createBody.safeParse({ name: 'd', size: MIB, ...body }).success;

function takenByCli(parse: () => unknown): boolean {
  try {
    parse();
    return true;
  } catch (error) {
    expect(error).toMatchObject({ code: 'invalid-argument', hint: expect.stringMatching(/./) });
    return false;
  }
}

/** Of what is near the rules: short and long, with characters that somebody treats specially. */
const text = fc.oneof(
  fc.string({
    unit: fc.constantFrom('a', 'Z', '9', '.', '_', '-', '/', '=', ' ', 'é', '\t', '\u0085', '\ud83d'),
    maxLength: 5,
  }),
  fc
    .tuple(fc.constantFrom('k', 'é', '💾', '_'), fc.constantFrom(62, 63, 64, 127, 128, 255, 256))
    .map(([unit, count]) => unit.repeat(count)),
);

describe('the API and the CLI allow what the registry allows', () => {
  it('as a name', () => {
    fc.assert(
      fc.property(text, (name) => {
        const taken = takenByRegistry(() => creation(name));
        expect([takenByApi({ name }), takenByCli(() => checkedName(name))]).toEqual([taken, taken]);
      }),
    );
  });

  it.each([
    [0, false],
    [511, false],
    [512, true],
    [4 * PIB, true],
    [4 * PIB + 512, false],
    [8 * PIB, false],
  ])('as a size: %d, %s', (size, taken) => {
    expect(takenByRegistry(() => creation('d', { sizeBytes: size }))).toBe(taken);
    expect([takenByApi({ size }), takenByCli(() => parseSize(String(size), '--size'))]).toEqual([taken, taken]);
  });

  it.each([
    [32 * KIB, false],
    [64 * KIB, true],
    [64 * KIB + 512, false],
    [3 * MIB, false],
    [64 * MIB, true],
    [128 * MIB, false],
  ])('as a block size: %d, %s', (blockSize, taken) => {
    expect(takenByRegistry(() => creation('d', { blockSizeBytes: blockSize }))).toBe(taken);
    expect([takenByApi({ blockSize }), takenByCli(() => parseBlockSize(String(blockSize)))]).toEqual([taken, taken]);
  });

  it('refuses a block size that only rounding makes a power of two', () => {
    const blockSize = 65536.00000000001;
    expect(takenByRegistry(() => creation('d', { blockSizeBytes: blockSize }))).toBe(false);
    expect(takenByApi({ blockSize })).toBe(false);
  });

  it('as a label, and as one to be removed', () => {
    fc.assert(
      fc.property(text, fc.option(text), (key, value) => {
        const labels = { [key]: value };
        const taken = takenByRegistry((story) => ({ type: 'label', id: story.create('d').id, labels }));
        expect(labelsBody.safeParse(labels).success).toBe(taken);
        if (value !== null)
          expect(takenByApi({ labels })).toBe(takenByRegistry(() => creation('d', { labels: { [key]: value } })));
      }),
    );
  });
});
