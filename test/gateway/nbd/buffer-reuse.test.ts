/** A buffer that overflows the pool becomes garbage, which makes V8 run full collections. */
import { expect, it } from 'vitest';
import { NbdBufferPool } from '../../../src/gateway/nbd/buffers.ts';

it('reuses the buffers of 50 clients that each have four reads of 64 KiB in flight', () => {
  const pool = new NbdBufferPool(32 << 20);
  const takeAll = () => Array.from({ length: 200 }, () => pool.take(64 * 1024 + 28));
  const first = new Set(takeAll());
  for (const buffer of first) pool.release(buffer);
  expect(takeAll().filter((buffer) => !first.has(buffer)).length).toBe(0);
});
