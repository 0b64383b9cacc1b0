import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'smol-toml';
import { expect, it, onTestFinished } from 'vitest';
import { parseConfig } from '../../../src/daemon/config.ts';
import { ROOT, type SystemUser } from '../../../src/daemon/users.ts';
import { dropInText } from '../../../src/setup/host/drop-in.ts';

function settings(
  directory: string,
  more: object = {},
  user: SystemUser = { name: 'archipelago', uid: 870, gid: 870 },
): string[] {
  const addresses = { listen: '/ip4/10.0.0.1/tcp/7001', dataListen: '/ip4/10.0.0.1/tcp/7002' };
  const toml = stringify({
    name: 'n1',
    clusterId: '0'.repeat(32),
    ...addresses,
    store: { kind: 'file', directory },
    ...more,
  });
  return dropInText(parseConfig(toml, '/nowhere/n1/node.toml'), user)
    .split('\n')
    .filter((line) => /^\w/.test(line));
}

const changes = (directory: string, more: object = {}) =>
  settings(directory, more).filter(
    (line) => !settings('/nowhere/store').includes(line) && !line.startsWith('RequiresMountsFor'),
  );

it('a root node only requires its mounts, whose paths are quoted for systemd', () => {
  expect(settings('/nowhere/a b/100%/"c\\', {}, ROOT)).toEqual([
    'RequiresMountsFor="/nowhere/n1" "/nowhere/a b/100%%/\\"c\\\\"',
  ]);
});

it('a path with a line break is refused', () => {
  expect(() => settings('/nowhere/a\nb')).toThrow(expect.objectContaining({ code: 'invalid-argument' }));
});

it.each<[string, object, string[]]>([
  ['/homestead/store', {}, []],
  ['/home', {}, ['ProtectHome=no']],
  ['/var/tmp/store', {}, ['PrivateTmp=no']],
  ['/usr/local/store', {}, ['ProtectSystem=no']],
  ['/nowhere/store', { objects: { listen: '127.0.0.1:8080', accessLog: '/var/tmp/log' } }, ['PrivateTmp=no']],
  ...['cert', 'key', 'clientCa', 'crl'].map((key): [string, object, string[]] => [
    '/nowhere/store',
    { nbd: { listen: '10.0.0.1:10809', cert: '/etc/c', key: '/etc/k', clientCa: '/etc/a', [key]: '/run/user/0/pem' } },
    ['ProtectHome=no'],
  ]),
  [
    '/nowhere/store',
    { objects: { listen: '10.0.0.1:8443', cert: '/etc/cert.pem', key: '/run/user/0/key.pem' } },
    ['ProtectHome=no'],
  ],
  [
    '/nowhere/store',
    { objects: { listen: '127.0.0.1:80' } },
    [
      'CapabilityBoundingSet=CAP_SYS_NICE CAP_NET_BIND_SERVICE',
      'AmbientCapabilities=CAP_SYS_NICE CAP_NET_BIND_SERVICE',
    ],
  ],
])('the sandbox is relaxed only as far as the store %s and %j need', (directory, more, expected) => {
  expect(changes(directory, more)).toEqual(expected);
});

it('the target of a symbolic link counts too', () => {
  const home = mkdtempSync(join(tmpdir(), 'drop-in-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  symlinkSync('/usr', join(home, 'link'));
  expect(settings(join(home, 'link/store'))).toEqual(
    expect.arrayContaining(['ProtectSystem=no', expect.stringMatching(/^RequiresMountsFor=.* "\/usr\/store"$/)]),
  );
});
