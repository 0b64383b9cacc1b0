import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { installation } from '../../src/base/index.ts';

it('the running program is a checkout', () => {
  expect(installation()).toEqual({ kind: 'checkout', directory: resolve(import.meta.dirname, '../..') });
});

it.each([
  ['deb', 'usr/lib/archipelago', { installedBy: 'deb' }],
  ['npm', 'usr/local/lib/node_modules/archipelago', {}],
  ['checkout', 'opt/archipelago', {}],
])('an installation of the kind %s is recognized in %s', (kind, path, manifest) => {
  const root = mkdtempSync(join(tmpdir(), 'arch-installation-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const directory = join(root, path);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'package.json'), JSON.stringify(manifest));
  expect(installation(directory)).toEqual({ kind, directory });
});
