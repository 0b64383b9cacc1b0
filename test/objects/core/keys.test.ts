/** The keys of the object index. They are a stored format. */
import { describe, expect, it } from 'vitest';
import type { VolumeId } from '../../../src/base/index.ts';
import * as keys from '../../../src/objects/core/keys.ts';

const place = { account: 'demo', container: 'box', name: 'dir/é' };
const text = (key: Uint8Array) => Buffer.from(key).toString().replaceAll('\0', '|');
/** The same bytes in the middle of a larger buffer, as an index page holds them. */
const embedded = (key: Uint8Array) => Uint8Array.from([1, 2, ...key, 3]).subarray(2, -1);

describe('keys', () => {
  it('have the layout that 0.3.0 stores', () => {
    expect(text(keys.accountKey('demo'))).toBe('ademo');
    expect(text(keys.containerKey('demo', 'box'))).toBe('cdemo|box');
    expect(text(keys.objectKey(place))).toBe('odemo|box|dir/é');
    expect(text(keys.tombstoneKey(place, 'u1'))).toBe('gdemo|box|dir/é|u1');
    expect(text(keys.diskKey(place, 'u1', 'raw'))).toBe('ddemo|box|dir/é|u1|raw');
    expect(text(keys.snapshotKey(42 as VolumeId))).toBe('s0000000000000042');
    expect(text(keys.expiriesFrom(70))).toBe('x000000000070');
    expect(text(keys.expiryKey(1_800_000_000, place))).toBe('x001800000000|demo|box|dir/é');
  });

  it('of a listing start with a prefix that ends in a separator', () => {
    expect([keys.containersOf('demo'), keys.objectsOf('demo', 'box')].map(text)).toEqual(['cdemo|', 'odemo|box|']);
  });

  it('can be parsed again', () => {
    expect(keys.parseSnapshotKey(embedded(keys.snapshotKey(Number.MAX_SAFE_INTEGER as VolumeId)))).toBe(
      Number.MAX_SAFE_INTEGER,
    );
    expect(keys.parseExpiryKey(embedded(keys.expiryKey(70, place)))).toEqual({ seconds: 70, place });
    expect(keys.parseTombstoneKey(embedded(keys.tombstoneKey(place, 'u1')))).toEqual({ upload: 'u1', place });
  });

  it('give range bounds without changing the key', () => {
    const key = Buffer.from('abc');
    expect([keys.prefixEnd(key), keys.next(key), key].map(text)).toEqual(['abd', 'abc|', 'abc']);
  });

  it.each([
    ['account', () => keys.objectKey({ ...place, account: 'demo\0box' })],
    ['container', () => keys.objectKey({ ...place, container: '\0' })],
    ['object name', () => keys.objectKey({ ...place, name: 'x\0' })],
    ['upload id', () => keys.tombstoneKey(place, 'u\0')],
    ['container of a listing', () => keys.objectsOf('demo', 'box\0dir')],
  ])('refuse a zero byte in the %s', (_, make) => {
    expect(make).toThrow(expect.objectContaining({ code: 'invalid-argument' }));
  });
});
