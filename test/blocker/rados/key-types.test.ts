import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ERRNO } from '../../../src/base/index.ts';
import { keyError, readsAes256k } from '../../../src/blocker/rados/key-types.ts';
import { AES_KEY, AES256K_KEY } from '../../support/ceph-keys.ts';

const KEYRING = 'keyring = DIR/file';
const entry = (user: string, key: string) => `[client.${user}]\r\n\tkey = ${key}\r\n`;

it('knows the first releases with aes256k', () => {
  const releases = [
    '',
    '16.2.15',
    '18.2.8',
    '19.2.5',
    '19.2.6',
    '20.1.9',
    '20.2.3',
    '20.2.4-7-g1a',
    '20.2.10',
    '21.2.0',
  ];
  expect(releases.filter(readsAes256k)).toEqual(['19.2.6', '20.2.4-7-g1a', '20.2.10', '21.2.0']);
});

it.each([
  ['its key in a keyring', KEYRING, entry('app', AES256K_KEY), 'EIO', '16.2.15', 'unsupported-version'],
  ["another user's key", KEYRING, entry('app', AES_KEY) + entry('b', AES256K_KEY), 'EIO', '', 'unsupported-version'],
  ['a key file', 'keyfile = DIR/file', AES256K_KEY, 'EINVAL', '18.2.7', 'unsupported-version'],
  ['a key in ceph.conf', `${KEYRING}\nkey = ${AES256K_KEY}`, '', 'EINVAL', '18.2.7', 'unsupported-version'],
  ['a damaged keyring', KEYRING, entry('app', AES_KEY.slice(9)), 'EIO', '16.2.15', 'corrupt'],
  ['a damaged keyring with a type that librados reads', KEYRING, `key = ${AES256K_KEY}`, 'EIO', '20.2.4', 'corrupt'],
  ['a wrong monitor address', KEYRING, entry('app', AES_KEY), 'EINVAL', '16.2.15', undefined],
  ['a timeout', KEYRING, entry('app', AES256K_KEY), 'ETIMEDOUT', '16.2.15', undefined],
  ['a missing keyring', 'keyring = DIR/missing', '', 'EIO', '16.2.15', undefined],
] as const)('classifies a connection that fails for %s', (_, setting, content, errno, version, code) => {
  const directory = mkdtempSync(join(tmpdir(), 'keyring-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'file'), content);
  writeFileSync(join(directory, 'ceph.conf'), `[global]\n${setting.replace('DIR', directory)}`);
  const error = keyError(-ERRNO[errno], join(directory, 'ceph.conf'), 'app', version);
  expect(error?.code).toBe(code);
  for (const key of [AES_KEY, AES256K_KEY]) expect(`${error?.message} ${error?.hint}`).not.toContain(key);
});
