/** I/O limits as options and StorageClass parameters. */
import { expect, it } from 'vitest';
import { parseLimits } from '../../../src/api/text/io-limits.ts';

it.each([
  [{}, null],
  [{ iops: '0' }, { iops: 0 }],
  [{ bandwidth: '20M' }, { bandwidth: 20 << 20 }],
  [{ bandwidth: '1Gi' }, { bandwidth: 1 << 30 }],
  [
    { iops: '1,500 IOPS', bandwidth: '1.5 MiB/s' },
    { iops: 1500, bandwidth: 3 << 19 },
  ],
  [
    { iops: 'none', bandwidth: 'off', burst: 'off' },
    { iops: 0, bandwidth: 0, burstSeconds: 0 },
  ],
  [{ burst: '2m' }, { burstSeconds: 120 }],
  [{ burst: '30' }, { burstSeconds: 30 }],
])('parses %o', (texts, limits) => expect(parseLimits(texts, '--')).toEqual(limits));

it.each([
  'iops=',
  'iops=-1',
  'iops=1.5',
  'iops=0x',
  'bandwidth=100',
  'bandwidth=2T',
  'burst=10M',
  'burst=2h',
  'burst=1.5s',
])('refuses %s', (pair) => {
  const [option, text] = pair.split('=');
  expect(() => parseLimits({ [option!]: text }, '--')).toThrow(`--${option} '${text}' `);
});
