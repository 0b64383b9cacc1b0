import { expect, it } from 'vitest';
import { parseListenAddress } from '../../../src/setup/local/addresses.ts';

it.each([
  ['10.0.0.1', '/ip4/10.0.0.1/tcp/7001'],
  ['10.0.0.1:9000', '/ip4/10.0.0.1/tcp/9000'],
  ['fd00::1', '/ip6/fd00::1/tcp/7001'],
  ['[fd00::1]', '/ip6/fd00::1/tcp/7001'],
  ['[fd00::1]:9000', '/ip6/fd00::1/tcp/9000'],
  ['/dns4/host1/tcp/9000', '/dns4/host1/tcp/9000'],
])('--listen %s is %s', (given, multiaddr) => expect(parseListenAddress(given, '--listen')).toBe(multiaddr));

it.each(['', '0.0.0.0', '::', '10.0.0.1:0', '10.0.0.1:65536', '10.0.0.256', '10.0.0.1:', '10.0.0.1/24', 'host1'])(
  '--listen %j is refused',
  (given) => {
    expect(() => parseListenAddress(given, '--listen')).toThrow(expect.objectContaining({ code: 'invalid-argument' }));
  },
);
