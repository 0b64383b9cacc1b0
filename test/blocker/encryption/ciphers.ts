/** The tests that the portable and the native cipher must both pass. */
import { expect, it } from 'vitest';
import type { SectorCipher } from '../../../src/blocker/encryption/xts.ts';
import { expectBytes, joined, pattern, zeros } from '../../contract/store-support.ts';

export const KEY = Buffer.from(
  '2718281828459045235360287471352662497757247093699959574966967627' +
    '3141592653589793238462643383279502884197169399375105820974944592',
  'hex',
);
/** The vector, its data unit, and the first and last 16 bytes of its ciphertext. */
const VECTORS = [
  [10, 0xff, '1c3b3a102f770386e4836c99e370cf9b', 'c4f36ffda9fcea70b9c6e693e148c151'],
  [11, 0xffff, '77a31251618a15e6b92d1d66dffe7b50', 'a4f9e27b42af8100cb9d59cef9645803'],
  [12, 0xff_ffff, 'e387aaa58ba483afa7e8eb469778317e', '2263a1eef52dd6888c309f5a7d712826'],
  [13, 0xffff_ffff, 'bf53d2dade78e822a4d949a9bc6766b0', '4c82f335abb152c4a93411373aaa8220'],
  [14, 0xff_ffff_ffff, '64497e5a831e4a932c09be3e5393376d', 'd609d273ad5b0d59631c531f6a0a57b9'],
] as const;

export function cipherContract(cipher: () => SectorCipher): void {
  const object = { key: KEY, index: 0 };

  it.for(VECTORS)('agrees with vector %i of IEEE 1619', ([, unit, first, last]) => {
    const plaintext = Uint8Array.from({ length: 512 }, (_, at) => at % 256);
    const sector = Buffer.alloc(512);
    cipher().encryptSectors(object, unit * 4096, plaintext, sector);
    expect([sector.toString('hex', 0, 16), sector.toString('hex', 496)]).toEqual([first, last]);
    cipher().decryptSectors(object, unit * 4096, sector);
    expectBytes(sector, plaintext);
  });

  it('decrypts holes and encrypted zeros to zeros, and keeps their neighbors', () => {
    const plaintext = joined(pattern(1, 512), zeros(9216), pattern(2, 512));
    const stored = zeros(plaintext.length);
    cipher().encryptSectors(object, 1024, plaintext, stored);
    expect(Buffer.from(stored).includes(Buffer.alloc(16))).toBe(false);
    // A hole between two sectors, and one that covers a whole unit.
    stored.fill(0, 512, 1024).fill(0, 2560, 7680);
    cipher().decryptSectors(object, 1024, stored);
    expectBytes(stored, plaintext);
  });

  it.for([0, 511])('takes a sector with a byte at %i for no hole', (at) => {
    const stored = zeros(512).fill(1, at, at + 1);
    const bytes = stored.slice();
    cipher().decryptSectors(object, 0, bytes);
    cipher().encryptSectors(object, 0, bytes, bytes);
    expectBytes(bytes, stored);
  });
}
