import { type Prng, SECTOR_BYTES } from '../../../src/base/index.ts';
import type { Range } from './content.ts';
import type { Volume } from './model.ts';

const MAX_IO_BYTES = 192 << 10;

/** `values` must not be empty. */
export function pick<Value>(prng: Prng, values: readonly Value[]): Value {
  return values[prng.below(values.length)]!;
}

/** Returns a whole number of sectors, from one sector to `maxBytes`. */
export function randomBytes(prng: Prng, maxBytes: number): number {
  return (1 + prng.below(Math.floor(maxBytes / SECTOR_BYTES))) * SECTOR_BYTES;
}

export function randomRange(prng: Prng, { content: { sizeBytes } }: Volume): Range {
  const length = randomBytes(prng, Math.min(sizeBytes, prng.chance(0.5) ? 8192 : MAX_IO_BYTES));
  return { offset: randomBytes(prng, sizeBytes - length + SECTOR_BYTES) - SECTOR_BYTES, length };
}
