/** I/O limits as options and StorageClass parameters. */
import { expect, it } from 'vitest';
import { parseLimits } from '../../src/api/io-limit-text.ts';

it.each([
  [{}, null],
  [{ iops: '0' }, { iops: 0 }],
  [{ bandwidth: '20M' }, { bandwidth: 20 << 20 }],
  [{ bandwidth: '1Gi' }, { bandwidth: 1 << 30 }],
  [{ burst: '2m' }, { burstSeconds: 120 }],
  [{ burst: '30' }, { burstSeconds: 30 }],
])('parses %o', (texts, limits) => expect(parseLimits(texts, '--')).toEqual(limits));

it.each(['iops=', 'iops=-1', 'iops=1.5', 'iops=0x', 'bandwidth=100', 'bandwidth=2T', 'burst=10M', 'burst=2h'])(
  'refuses %s',
  (pair) => {
    const [option, text] = pair.split('=');
    expect(() => parseLimits({ [option!]: text }, '--')).toThrow(`--${option} '${text}' must be 0, or`);
  },
);
