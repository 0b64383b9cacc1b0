import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { findKeyring } from '../../../src/blocker/index.ts';

it.each([
  ['[global]\nkeyring = DIR/a', 'a'],
  ['[client]\n\tkeyring=DIR/b ; comment\n[global]\nkeyring = DIR/a', 'b'],
  ['[client.app]\nkeyring = "DIR/a"\n[client]\nkeyring = DIR/b\n[client.other]\nkeyring = DIR/b', 'a'],
  ['[global]\nkeyring = DIR/missing, DIR/$cluster.$name.keyring, DIR/a\n# keyring = DIR/b', 'ceph.client.app.keyring'],
  ['[global]\nkeyfile = DIR/a\n[client.app]\nkeyring = DIR/b', 'a'],
  ['[global]\nkeyring = DIR/missing\n[osd]\nkeyring = DIR/a', null],
])('finds the keyring of client.app by %j', (conf, expected) => {
  const directory = mkdtempSync(join(tmpdir(), 'keyring-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const name of ['a', 'b', 'ceph.client.app.keyring']) writeFileSync(join(directory, name), '');
  writeFileSync(join(directory, 'ceph.conf'), conf.replaceAll('DIR', directory));
  expect(findKeyring(join(directory, 'ceph.conf'), 'app')).toBe(expected && join(directory, expected));
});
