import { expect, it } from 'vitest';
import { advertisedAddresses } from '../../src/daemon/announced.ts';
import { parseConfig } from '../../src/daemon/config.ts';

const TAKEN = ['/ip4/127.0.0.1/tcp/7001', '/ip4/10.0.0.4/tcp/7001'];

function config(listen: string, members: string) {
  const top = `name = "n1"\nclusterId = "00112233445566778899aabbccddeeff"\nlisten = "${listen}/tcp/7001"\ndataListen = "${listen}/tcp/7002"\n`;
  return parseConfig(`${top}store = { kind = "file", directory = "store" }\n${members}`, '/etc/node.toml');
}

const LISTED = (table: string) =>
  `[[${table}.members]]\nname = "n1"\npeerId = "p"\ncontrol = "/dns4/one.example/tcp/17001"\ndata = "/dns4/one.example/tcp/17002"\n`;

it.each([
  ['one address', '/ip4/10.0.0.4', LISTED('bootstrap'), TAKEN, TAKEN],
  [
    'all addresses',
    '/ip4/0.0.0.0',
    LISTED('bootstrap'),
    ['/dns4/one.example/tcp/17001'],
    ['/dns4/one.example/tcp/17002'],
  ],
  [
    'all addresses of IPv6, having joined',
    '/ip6/::',
    LISTED('join'),
    ['/dns4/one.example/tcp/17001'],
    ['/dns4/one.example/tcp/17002'],
  ],
  ['all addresses, in no list', '/ip4/0.0.0.0', '', TAKEN, TAKEN],
])('a node that listens on %s', (_what, listen, members, control, data) => {
  expect(advertisedAddresses(config(listen, members), 'control', TAKEN)).toEqual(control);
  expect(advertisedAddresses(config(listen, members), 'data', TAKEN)).toEqual(data);
});
