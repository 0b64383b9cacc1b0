/** What a host does with the member that it has. Creating and joining need real nodes: kubernetes-members. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { HostEnrollment } from '../../../src/setup/kubernetes/enrollment.ts';
import { NodeState } from '../../../src/setup/kubernetes/node-state.ts';

const STORE = { kind: 'rados', namespace: 'kubernetes' };

function voterOfHostA() {
  const data = mkdtempSync(join(tmpdir(), 'arch-enroll-'));
  onTestFinished(() => rmSync(data, { recursive: true }));
  const optionsOf = (changes: object, settings: object) =>
    ({
      host: 'a',
      voters: ['a'],
      address: '10.0.0.1',
      port: 7001,
      data,
      settings: JSON.stringify({ store: STORE, ...settings }),
      ...changes,
    }) as never;
  const state = new NodeState(optionsOf({}, { logLevel: 'debug' }));
  const { file } = state.write({
    name: 'n1',
    clusterId: 'c'.repeat(32),
    zone: 'east',
    join: { members: [state.firstMember('n1', 'peer')] },
  });
  const enroll = async (changes: object, settings: object = {}) =>
    new HostEnrollment(optionsOf(changes, settings), { clock: systemClock, version: '0.7.0', log: silentLog }).enroll();
  return { file, enroll };
}

it("keeps its identity, and takes its address, role and settings from the chart, also after a successor's file", async () => {
  const { file, enroll } = voterOfHostA();
  writeFileSync(file, readFileSync(file, 'utf8').replace('[store]', '[store]\nfuture = true'));
  expect(await enroll({ address: '10.0.0.9', voters: ['b'] })).toMatchObject({
    name: 'n1',
    zone: 'east',
    listen: '/ip4/10.0.0.9/tcp/7001',
    voter: false,
    logLevel: 'info',
  });
});

it.each([
  ['has the voter of host a', { host: 'b' }, {}],
  ["uses the pools 'maps' and 'blocks'", {}, { store: { ...STORE, mapsPool: 'blocks', blocksPool: 'maps' } }],
  ["namespace 'kubernetes', not", {}, { store: { ...STORE, namespace: 'other' } }],
  ['not a directory', {}, { store: { kind: 'file', directory: '/mnt/store' } }],
  ['is not encrypted, but the chart has a key', {}, { store: { ...STORE, keyFile: '/key' } }],
  ["must not set 'name'", {}, { name: 'other' }],
  ['logLevel', {}, { logLevel: 'loud' }],
])('changes nothing, and fails with: %s', async (message, changes, settings) => {
  const { file, enroll } = voterOfHostA();
  const before = readFileSync(file, 'utf8');
  await expect(enroll(changes, settings)).rejects.toThrow(message);
  expect(readFileSync(file, 'utf8')).toBe(before);
});

it('takes neither a damaged nor a missing node.toml for a new host', async () => {
  const { file, enroll } = voterOfHostA();
  writeFileSync(file, '');
  await expect(enroll({})).rejects.toMatchObject({ code: 'corrupt' });
  rmSync(file);
  writeFileSync(join(file, '../data.pid'), '');
  await expect(enroll({})).rejects.toThrow('is not empty');
});
