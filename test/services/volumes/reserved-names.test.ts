/** The name by which a writer has attached leads to its volume, and to no other. */
import { expect, test } from 'vitest';
import { attachGuest } from '../../../chaos/sim/model/cluster/guest.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { updateKnown } from '../../../src/recovery/registry-backup/update-known.ts';
import { AWAIT_WRITER_MS } from '../../../src/services/nbd-clients/client-table.ts';
import { MIB } from '../../registry/harness.ts';
import { newMachine, startWriters } from '../nbd-clients/support.ts';
import { DISK, newSlowCluster } from '../slow-cluster.ts';

const RESERVED = { code: 'in-use', message: expect.stringMatching(/"disk" is reserved for a client .* at node n3/) };

/** A guest at n3 has attached the volume as `disk`. */
async function withGuest() {
  const slow = await newSlowCluster();
  const { cluster, time, api, registry } = slow;
  const attach = async (node: string, name: string, certificate?: string) => {
    const guest = await time.until(attachGuest(cluster.nodes.get(node)!.data, name, certificate));
    return { ...guest, leave: (departure = {}) => time.until(guest.leave(departure)), startLeaving: guest.leave };
  };
  return {
    ...slow,
    attach,
    guest: await attach('n3', 'disk'),
    rename: (name: string, to: string) => api('renameVolume', { name, body: { name: to } }),
    create: (name: string, force = false) => api('createVolume', { body: { name, size: MIB, force } }),
    isReserved: (name = 'disk') => registry.byReservedName(name) !== null,
    formerNames: async () => (await api('volumeInfo', { name: `id:${DISK}` })).formerNames,
  };
}

test.each([
  ['createVolume', {}, { size: MIB }],
  ['cloneSnapshot', { name: 'base' }, {}],
  ['snapshotVolume', { name: 'old' }, {}],
  ['renameVolume', { name: 'base' }, {}],
  ['restoreFromTrash', { name: 'removed' }, {}],
] as const)('%s takes the old name only by force', async (operation, params, body) => {
  const { api, rename, create, attach, formerNames } = await withGuest();
  await create('removed');
  await api('removeVolume', { name: 'removed' });
  expect((await rename('disk', 'old')).warnings).toEqual([expect.stringMatching(/at n3 .*leads to this volume/)]);
  const give = (force: boolean) => api(operation, { ...params, body: { ...body, name: 'disk', force } } as never);
  await expect(give(false)).rejects.toMatchObject(RESERVED);
  const { id } = await give(true);
  expect(String((await attach('n3', 'disk')).volumeId)).toBe(id);
  expect(await formerNames()).toEqual([{ name: 'disk', node: 'n3', attached: true, reserved: false }]);
});

test('a forced command that fails for another reason leaves the reservation', async () => {
  const { api, rename, isReserved } = await withGuest();
  await rename('disk', 'old');
  const body = { name: 'disk', size: MIB, force: true };
  await expect(api('cloneSnapshot', { name: 'base', body })).rejects.toThrow('below');
  expect(isReserved()).toBe(true);
});

test('one of fifty forced commands gets the name', async () => {
  const { start, time, rename } = await withGuest();
  await rename('disk', 'old');
  const create = () =>
    start('createVolume', { body: { name: 'disk', size: MIB, force: true } }).then(
      () => 'ok',
      ({ code }) => code,
    );
  const outcomes = await time.until(Promise.all(Array.from({ length: 50 }, create)));
  expect(outcomes.filter((outcome) => outcome !== 'exists')).toEqual(['ok']);
});

test('a chain of renames reserves the names in use, and the volume can return to them', async () => {
  const { rename, attach, create, isReserved } = await withGuest();
  await rename('disk', 'a');
  await rename('a', 'b');
  await attach('n1', 'b');
  await rename('b', 'c');
  expect(['disk', 'a', 'b'].map(isReserved)).toEqual([true, false, true]);
  await rename('c', 'b');
  await create('disk', true);
  await rename('disk', 'other');
  await rename('b', 'disk');
  await rename('disk', 'c');
  expect(isReserved()).toBe(true);
});

test('a volume has at most 16 former names', async () => {
  const { rename, attach } = await withGuest();
  for (let count = 1; count <= 16; count++) await attach('n3', (await rename(`id:${DISK}`, `v${count}`)).name);
  await expect(rename('v16', 'v17')).rejects.toThrow('more than 16 names');
});

test('the name follows a live migration, and a command waits for a guest that is stopping', async () => {
  const { guest, rename, attach, isReserved, start, time } = await withGuest();
  await rename('disk', 'old');
  const target = await attach('n1', 'disk');
  expect(target.volumeId).toBe(DISK);
  await guest.leave();
  expect(isReserved()).toBe(true);
  const creating = start('createVolume', { body: { name: 'disk', size: MIB } });
  await time.pass(500);
  await time.until(Promise.all([creating, target.startLeaving()]));
});

test('a rename returns only when a client that has just left is off the record', async () => {
  const { guest, clock, commit, livenessOf, rename, isReserved } = await withGuest();
  await guest.leave();
  const note = (attached: boolean) =>
    commit({
      type: 'noteWriters',
      ...livenessOf('n3'),
      notes: [{ id: DISK, name: 'disk', attached, bootId: null, event: null }],
    });
  note(true);
  clock.setTimer(1000, () => note(false));
  expect(await rename('disk', 'old')).not.toHaveProperty('warnings');
  expect(isReserved()).toBe(false);
});

test('the old name needs a grant, and clients by id or without write access reserve nothing', async () => {
  const { guest, commit, rename, attach, isReserved } = await withGuest();
  await rename('disk', 'old');
  await expect(attach('n1', 'disk', 'host7')).rejects.toMatchObject({ code: 'not-found' });
  commit({ type: 'grantAccess', id: DISK, grant: { client: 'host7', readOnly: true, snapshots: false } });
  expect((await attach('n1', 'disk', 'host7')).volumeId).toBe(DISK);
  await attach('n1', `id:${DISK}`);
  await guest.leave();
  expect([isReserved(), isReserved(`id:${DISK}`)]).toEqual([false, false]);
});

test('a rename while the node is down reserves the name until a client has written and left', async () => {
  const { cluster, time, api, lose, rename, create, attach, isReserved } = await withGuest();
  lose('n3');
  expect((await rename('disk', 'old')).warnings).toEqual([expect.stringContaining('at n3 may still reconnect')]);
  await time.until(cluster.start('n3'));
  await time.pass(60_000);
  await (await attach('n3', 'disk')).leave({ hasWritten: false });
  await (await attach('n1', 'disk')).leave();
  await expect(create('disk')).rejects.toMatchObject(RESERVED);
  await expect(api('removeVolume', { name: 'old' })).rejects.toThrow("former name 'disk'");
  await (await attach('n3', 'disk')).leave();
  expect(isReserved()).toBe(false);
});

test('a guest that was restarted on another host and has stopped reserves nothing', async () => {
  const { lose, rename, attach, isReserved } = await withGuest();
  lose('n3');
  await (await attach('n1', 'disk')).leave();
  await rename('disk', 'old');
  expect(isReserved()).toBe(false);
});

test('a disconnect drops only the writers that had no connection', async () => {
  const { guest, api, rename, isReserved } = await withGuest();
  await rename('disk', 'old');
  await api('disconnectClients', { name: 'old' });
  await guest.leave({ isVoluntary: false });
  expect(isReserved()).toBe(true);
  await api('disconnectClients', { name: 'old' });
  expect(isReserved()).toBe(false);
});

test('the removal of a node drops its writers', async () => {
  const { lose, commit, registry, rename, isReserved } = await withGuest();
  await rename('disk', 'old');
  lose('n3');
  commit({ type: 'removeNode', name: 'n3', peerId: registry.node('n3')!.peerId, controlAddresses: [], force: true });
  expect(isReserved()).toBe(false);
});

test('a removal warns of a lost writer, and the trash keeps none', async () => {
  const { guest, api, isReserved } = await withGuest();
  await guest.leave({ isVoluntary: false });
  expect((await api('removeVolume', { name: 'disk' }))?.warnings).toEqual([expect.stringContaining('at n3 has lost')]);
  await api('restoreFromTrash', { name: 'disk', body: { name: 'old' } });
  expect(isReserved()).toBe(false);
});

test('a recovery keeps the reservation, and its adoption gives the name to no other volume', async () => {
  const { commit, registry, rename, isReserved } = await withGuest();
  await rename('disk', 'old');
  commit({ type: 'recover', incarnation: 1 });
  expect(isReserved()).toBe(true);
  const updates = await updateKnown(
    registry,
    [{ ...registry.byName('base')!, name: 'disk' }],
    async (record) => record,
  );
  expect(updates).toMatchObject([{ after: { name: 'base' } }]);
});

test.each([
  ['for a day', { bootId: 'boot' }, [true, false]],
  ['as long as a sticky open lasts', { bootId: 'boot', sticky: true }, [true, true]],
  ['not after a reboot', { bootId: 'next' }, [false, false]],
  ['after a reboot if it used TCP', { bootId: 'next', tcp: true }, [true, false]],
])('a new data process awaits a writer %s', async (_, situation, expected) => {
  const slow = await withGuest();
  const { cluster, commit, livenessOf, attach, rename, isReserved } = slow;
  if ('sticky' in situation)
    commit({ type: 'openFirmly', id: DISK, ...livenessOf('n3'), shared: false, sticky: true, force: false });
  commit({ type: 'grantAccess', id: DISK, grant: { client: 'host7', readOnly: false, snapshots: false } });
  if ('tcp' in situation) await attach('n3', 'disk', 'host7');
  await rename('disk', 'old');
  cluster.kill('n3');
  const { clock } = startWriters({ ...newMachine(), bootId: situation.bootId }, slow);
  for (const reserved of expected) {
    clock.advance(AWAIT_WRITER_MS - 1);
    await nextTurn();
    expect(isReserved()).toBe(reserved);
  }
});
