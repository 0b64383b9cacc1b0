/** A node that does not respond is not taken for a node without clients. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { silentLog, type VolumeId } from '../../../src/base/index.ts';
import { mayBeQemu } from '../../../src/daemon/peer-pids.ts';
import { Registry } from '../../../src/registry/index.ts';
import { ClientNotes } from '../../../src/services/volumes/client-notes.ts';
import { id, MIB } from '../../registry/harness.ts';
import { DISK, newSlowCluster, type SlowCluster } from '../slow-cluster.ts';

const UNREACHABLE = {
  code: 'in-use',
  hint: expect.stringMatching(/stop the guest or fence its host.*volume disconnect/),
};
const revert = ({ api }: SlowCluster) => api('revertVolume', { name: 'disk', body: { snapshot: 'base' } });

async function expectRefusals(cluster: SlowCluster) {
  await expect(revert(cluster)).rejects.toMatchObject(UNREACHABLE);
  await expect(cluster.resize(1)).rejects.toMatchObject(UNREACHABLE);
}

async function note({ registry, commit, livenessOf, time }: SlowCluster, node: string, ids: VolumeId[]) {
  const notes = new ClientNotes({ node, registry, log: silentLog, propose: async (command) => commit(command) });
  notes.update({ ...livenessOf(node), sequence: 1, ids, clients: { attached: ids.length, limit: 10 } });
  await time.pass(1);
}

/** A guest at n3 has lost its connection, and its process is running. */
async function withIdleGuest() {
  const slow = await newSlowCluster();
  const guest = spawn('sleep', ['600'], { argv0: 'qemu-system-x86_64' });
  onTestFinished(() => void guest.kill());
  // The kernel shows the new command line a moment after the spawn event.
  await expect.poll(() => mayBeQemu(guest.pid!), { timeout: 60_000 }).toBe(true);
  const peer = { isLocal: true, pid: guest.pid!, address: 'n3/1' };
  const connection = { peer, certificate: null, exportName: 'id:1', isReadOnly: false, isResumed: false };
  const { clients } = slow.cluster.nodes.get('n3')!.data.services;
  clients.connect(DISK, connection).depart({ isVoluntary: false, hasWritten: true });
  await note(slow, 'n3', clients.awaitedVolumes());
  return { ...slow, guest };
}

test('an idle guest without a connection prevents a revert and a shrink at once, until it exits', async () => {
  const slow = await withIdleGuest();
  const refusal = { code: 'in-use', message: expect.stringContaining(`process ${slow.guest.pid} is still running`) };
  await slow.time.pass(60_000);
  const startedMs = slow.clock.nowMs();
  await expect(revert(slow)).rejects.toMatchObject(refusal);
  await expect(slow.resize(1)).rejects.toMatchObject(refusal);
  expect(slow.clock.nowMs() - startedMs).toBeLessThan(5000);
  slow.guest.kill();
  await once(slow.guest, 'exit');
  expect(await revert(slow)).toMatchObject({ size: 8 * MIB });
});

test('a disconnect ends the wait for an idle guest, unless it addresses another client', async () => {
  const slow = await withIdleGuest();
  await slow.api('disconnectClients', { name: 'disk', body: { client: '192.0.2.1' } });
  await expect(revert(slow)).rejects.toMatchObject({ code: 'in-use' });
  await slow.api('disconnectClients', { name: 'disk' });
  expect(await revert(slow)).toMatchObject({ size: 8 * MIB });
});

test.each(['timeout', 'unavailable'] as const)(
  'a snapshot stays while a node with a lease gives `%s`',
  async (code) => {
    const { attach, failures, api, lose } = await newSlowCluster();
    await attach('n3', 'base');
    failures.set('n3', code);
    await expect(api('removeVolume', { name: 'base' })).rejects.toMatchObject({ code: 'unavailable' });
    lose('n3');
    expect(await api('removeVolume', { name: 'base' })).toMatchObject({ name: 'base' });
  },
);

test('an expired owner prevents a revert and a shrink until all clients are disconnected', async () => {
  const cluster = await newSlowCluster();
  const { api } = cluster;
  await cluster.attach('n3');
  cluster.lose('n3');
  await expectRefusals(cluster);
  // Neither a takeover with a clean release, nor the disconnect of another client, has stopped the guest.
  await api('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
  await api('disconnectClients', { name: 'disk', body: { client: '192.0.2.1' } });
  await expectRefusals(cluster);
  expect(await api('disconnectClients', { name: 'disk' })).toMatchObject({ unresponsiveNodes: ['n3'] });
  expect(await cluster.resize(1)).toMatchObject({ size: MIB });
  expect(await revert(cluster)).toMatchObject({ size: 8 * MIB });
});

test('one disconnect suffices while the lease of a dead owner is still valid', async () => {
  const cluster = await newSlowCluster();
  await cluster.attach('n3');
  cluster.cluster.kill('n3');
  const disconnecting = cluster.start('disconnectClients', { name: 'disk' });
  await cluster.time.pass(1000);
  cluster.expire('n3');
  await cluster.time.until(disconnecting);
  expect(await cluster.resize(1)).toMatchObject({ size: MIB });
});

test('an expired owner prevents no growth, forced shrink or removal', async () => {
  const { attach, lose, resize, api, registry } = await newSlowCluster();
  await attach('n3');
  lose('n3');
  await resize(16);
  await resize(1, true);
  await api('removeVolume', { name: 'disk' });
  expect(registry.byName('disk')).toBeNull();
});

test('a node that has returned without clients, or is known to have had none, prevents nothing', async () => {
  const cluster = await newSlowCluster();
  await cluster.attach('n3');
  cluster.lose('n3');
  cluster.lose('n1');
  await cluster.time.until(cluster.cluster.start('n3'));
  await revert(cluster);
  expect(await cluster.api('volumeInfo', { name: 'disk' })).not.toHaveProperty('unresponsiveNodes');
});

test('views name the nodes that did not respond', async () => {
  const { attach, failures, api, lose } = await newSlowCluster();
  await attach('n3');
  failures.set('n3', 'timeout');
  expect(await api('volumeInfo', { name: 'disk' })).toMatchObject({
    allocatedBytes: null,
    unresponsiveNodes: ['n3'],
  });
  const rows = await api('listVolumes', { query: { kind: 'volume', fields: 'clients' } });
  expect(rows).toEqual([{ clients: 0, unresponsiveNodes: ['n3'] }]);
  lose('n3');
  expect(await api('volumeInfo', { name: 'disk' })).toMatchObject({
    owner: null,
    allocatedBytes: null,
    allocatedBytesOutdated: true,
  });
});

test('an expired node that forwarded the I/O of a client prevents a revert and a shrink', async () => {
  const cluster = await newSlowCluster();
  await cluster.moveTo('n1');
  await note(cluster, 'n3', [DISK]);
  cluster.lose('n3');
  await expectRefusals(cluster);
  await cluster.api('removeVolume', { name: 'disk' });
  await cluster.api('restoreFromTrash', { name: 'disk' });
  await expectRefusals(cluster);
});

test('a revert does not outwait the restart of a node with a client', async () => {
  const slow = await newSlowCluster();
  await note(slow, 'n3', [DISK]);
  slow.failures.set('n3', 'unavailable');
  const outcome = slow.start('revertVolume', { name: 'disk', body: { snapshot: 'base' } }).catch((error) => error);
  await slow.time.pass(500);
  await slow.time.until(slow.cluster.restart('n3'));
  slow.failures.clear();
  expect(await slow.time.until(outcome)).toMatchObject({ code: 'in-use' });
});

test('a removal does not outwait a stalled node whose client has not reached the new owner', async () => {
  const cluster = await newSlowCluster();
  await note(cluster, 'n3', [DISK]);
  await cluster.moveTo('n1');
  cluster.failures.set('n3', 'timeout');
  const outcome = cluster.start('removeVolume', { name: 'disk' }).catch((error) => error);
  await cluster.time.pass(500);
  cluster.lose('n3');
  expect(await cluster.time.until(outcome)).toMatchObject(UNREACHABLE);
});

test('a node that starts later finds the expired owner', async () => {
  const { attach, lose, registry } = await newSlowCluster();
  await attach('n3');
  lose('n3');
  const loaded = new Registry();
  loaded.load(registry.entries());
  expect(loaded.clientNodesOf(DISK)).toEqual(['n3']);
});

test('a node records only the changes of its clients', async () => {
  const cluster = await newSlowCluster();
  const recorded = () => cluster.registry.volumesWithClientsAt('n3');
  await note(cluster, 'n3', [DISK, id(2), id(99)]);
  const { index } = cluster.cluster.log.last;
  await note(cluster, 'n3', [DISK, id(2), id(99)]);
  expect([recorded(), cluster.cluster.log.last.index]).toEqual([[1, 2], index]);
  await note(cluster, 'n3', [id(2)]);
  await cluster.api('removeVolume', { name: 'base', query: { permanent: true } });
  expect(recorded()).toEqual([]);
});

test('the clients that a stopping node disconnects stay on record', async () => {
  const { registry, commit, livenessOf, time } = await newSlowCluster();
  const notes = new ClientNotes({
    node: 'n3',
    registry,
    log: silentLog,
    propose: async (command) => commit(command),
  });
  const attachments = { ...livenessOf('n3'), sequence: 1, ids: [DISK], clients: { attached: 1, limit: 10 } };
  notes.stop(attachments);
  notes.update({ ...attachments, sequence: 2, ids: [] });
  await time.pass(1);
  expect(registry.clientNodesOf(DISK)).toEqual(['n3']);
});

test('a revert waits for the clients that a node had before its restart, but for no others', async () => {
  const slow = await newSlowCluster();
  const { clients } = slow.cluster.nodes.get('n3')!.data.services;
  const timeRevert = async () => {
    const startedMs = slow.clock.nowMs();
    await revert(slow);
    return slow.clock.nowMs() - startedMs;
  };
  clients.begin([DISK]);
  expect(await timeRevert()).toBeLessThan(5000);
  clients.begin([DISK]);
  await note(slow, 'n3', clients.awaitedVolumes());
  expect(await timeRevert()).toBeGreaterThan(10_000);
});

test.each([
  ['outwaits an owner without clients that has lost its power', 'unavailable', { name: 'disk' }],
  ['does not outwait an owner that is connected, but cannot count its clients', 'timeout', UNREACHABLE],
] as const)('a removal %s', async (_, laterFailure, outcome) => {
  const cluster = await newSlowCluster();
  await cluster.moveTo('n3');
  cluster.failures.set('n3', 'timeout');
  const removing = cluster.start('removeVolume', { name: 'disk' }).catch((error) => error);
  await cluster.time.pass(500);
  cluster.cluster.nodes.get('n3')!.kill();
  cluster.failures.set('n3', laterFailure);
  cluster.expire('n3');
  expect(await cluster.time.until(removing)).toMatchObject(outcome);
});

test('a rename requests a seal for an expired owner', async () => {
  const { moveTo, lose, commit, registry } = await newSlowCluster();
  await moveTo('n3');
  lose('n3');
  commit({ type: 'rename', id: DISK, name: 'other' });
  expect(registry.byId(DISK)?.sealBelow).toBe(3);
});

test('a rename ends the ownership only if a node has not confirmed the new name', async () => {
  const { moveTo, failures, api, registry } = await newSlowCluster();
  await moveTo('n1');
  await api('renameVolume', { name: 'disk', body: { name: 'a' } });
  expect(registry.byId(DISK)?.owner?.node).toBe('n1');
  failures.set('n3', 'timeout');
  await api('renameVolume', { name: 'a', body: { name: 'b' } });
  expect(registry.byId(DISK)?.owner).toBeNull();
});
