import { existsSync, mkdirSync, mkdtempSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { loadConfig } from '../../src/daemon/config.ts';
import { NbdAlias } from '../../src/daemon/nbd-alias.ts';

let root: string;
const log = { warn: vi.fn() };
const path = () => join(root, 'nbd.sock');
const inNode = (name: string, file: string) => join(root, 'data', name, file);
const reboot = () => rmSync(path());

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'alias-'));
  log.warn.mockClear();
});
afterEach(() => rmSync(root, { recursive: true }));

function configure(name: string, socket = 'nbd.sock'): void {
  mkdirSync(inNode(name, ''), { recursive: true });
  writeFileSync(
    inNode(name, 'node.toml'),
    `name = "${name}"\nclusterId = "${'0'.repeat(32)}"\nstore.kind = "memory"\nnbd.socket = "${socket}"\n` +
      'listen = "/ip4/127.0.0.1/tcp/7001"\ndataListen = "/ip4/127.0.0.1/tcp/7002"\n',
  );
}

function start(name: string, data = join(root, 'data')): string {
  const alias = new NbdAlias(loadConfig(inNode(name, 'node.toml')), { data, units: root }, path());
  alias.publish(log, loadConfig);
  return alias.state();
}

it('is not created by a node that is no service', () => {
  configure('n1');
  expect(start('n1', join(root, 'other'))).toBe('unused');
  expect(() => readlinkSync(path())).toThrow('ENOENT');
});

it('goes to the first node by name, in any start order', () => {
  configure('n1');
  configure('n2');
  expect([start('n2'), start('n1'), start('n2')]).toEqual(['missing', 'own', 'foreign']);
  expect(readlinkSync(path())).toBe(inNode('n1', 'nbd.sock'));
  expect(log.warn).not.toHaveBeenCalled();
});

it('stays with its node across reboots, until that node is removed', () => {
  configure('n2');
  start('n2');
  configure('n1');
  reboot();
  expect([start('n1'), start('n2')]).toEqual(['missing', 'own']);
  writeFileSync(inNode('n2', 'removed'), '');
  expect(start('n1')).toBe('own');
});

it("keeps the operator's link to one of the nodes", () => {
  configure('n1');
  configure('n2');
  symlinkSync('data/n2/nbd.sock', path());
  expect([start('n1'), start('n2')]).toEqual(['foreign', 'own']);
});

it('leaves the path to a node that is configured to listen there', () => {
  symlinkSync('.', join(root, 'run'));
  configure('n1');
  configure('n2', join(root, 'run/nbd.sock'));
  expect([start('n2'), start('n1')]).toEqual(['unused', 'missing']);
});

it('follows a socket to a configured path, which new guests then use', () => {
  configure('n1');
  start('n1');
  configure('n1', join(root, 'common.sock'));
  expect(start('n1')).toBe('unused');
  expect(readlinkSync(path())).toBe(join(root, 'common.sock'));
});

it("is used for a configured path that contains the node's name", () => {
  for (const socket of ['n1/nbd.sock', 'nbd-n1.sock']) {
    configure('n1', join(root, socket));
    expect(start('n1')).toBe('own');
  }
});

it('does not replace what another program has created', () => {
  configure('n1');
  writeFileSync(path(), '');
  expect([start('n1'), existsSync(path())]).toEqual(['foreign', true]);
  expect(log.warn).toHaveBeenCalledOnce();
});

it('is not taken from a node whose configuration is unreadable, and not lost because of one', () => {
  configure('n2');
  start('n2');
  configure('n1');
  configure('n2', '"');
  reboot();
  expect(start('n1')).toBe('missing');
  configure('n2');
  configure('n1', '"');
  expect(start('n2')).toBe('own');
});
