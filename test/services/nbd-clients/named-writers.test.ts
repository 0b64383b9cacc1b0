/** The writers whose process the node knows. `volumes/reserved-names.test.ts` has the others. */
import { rmSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { AWAIT_WRITER_MS } from '../../../src/services/nbd-clients/client-table.ts';
import { DISK, newSlowCluster } from '../slow-cluster.ts';
import { CLOSED, connectionOf, GUEST, LOST, newMachine, OTHER_GUEST, startWriters, TOOL } from './support.ts';

async function withGuest(from: number | string = GUEST) {
  const slow = await newSlowCluster();
  const machine = newMachine();
  let node = startWriters(machine, slow);
  const attach = (client: number | string, exportName = 'disk') =>
    node.table.connect(DISK, connectionOf(client, { exportName }));
  const guest = attach(from);
  await node.writers.whenRecorded();
  return {
    ...machine,
    guest,
    attach,
    async restart({ resumed = [] as number[], meanwhile = () => {} } = {}) {
      await node.kill();
      meanwhile();
      node = startWriters(machine, slow, (table) => {
        for (const pid of resumed) table.connect(DISK, connectionOf(pid, { isResumed: true }));
      });
    },
    async isOnRecordAfter(delayMs: number) {
      node.pass(delayMs);
      await node.writers.whenRecorded();
      return slow.registry.byId(DISK)?.writers !== undefined;
    },
  };
}

test('a guest is awaited until it exits, whatever other clients write', async () => {
  const { restart, attach, running, isOnRecordAfter } = await withGuest();
  await restart();
  attach(TOOL).depart(CLOSED);
  expect(await isOnRecordAfter(2 * AWAIT_WRITER_MS)).toBe(true);
  running.delete(GUEST);
  expect(await isOnRecordAfter(250)).toBe(false);
});

test('a name is awaited until the last of its lost guests is back or gone', async () => {
  const { guest, attach, running, isOnRecordAfter } = await withGuest();
  guest.depart(LOST);
  attach(OTHER_GUEST).depart(LOST);
  attach(GUEST).depart(CLOSED);
  expect(await isOnRecordAfter(250)).toBe(true);
  running.delete(OTHER_GUEST);
  expect(await isOnRecordAfter(250)).toBe(false);
});

test('a guest that reconnects, only reads and closes is not awaited', async () => {
  const { restart, attach, isOnRecordAfter } = await withGuest();
  await restart();
  const guest = attach(GUEST);
  expect(await isOnRecordAfter(60_000)).toBe(true);
  guest.depart({ isVoluntary: true, hasWritten: false });
  expect(await isOnRecordAfter(0)).toBe(false);
});

test('a running program other than QEMU is awaited for a day', async () => {
  const { guest, isOnRecordAfter } = await withGuest(TOOL);
  guest.depart(LOST);
  expect([await isOnRecordAfter(AWAIT_WRITER_MS - 5000), await isOnRecordAfter(6000)]).toEqual([true, false]);
});

test('a reader from the host of a lost TCP client ends no wait, although it continues that client', async () => {
  const { guest, attach, isOnRecordAfter } = await withGuest('192.0.2.1');
  guest.depart(LOST);
  const reader = attach('192.0.2.1');
  reader.begin(false);
  reader.depart({ isVoluntary: true, hasWritten: false });
  expect(await isOnRecordAfter(60_000)).toBe(true);
  attach('192.0.2.1').depart(CLOSED);
  expect(await isOnRecordAfter(0)).toBe(false);
});

test('a client that has attached by id reserves no name', async () => {
  const { guest, attach, isOnRecordAfter } = await withGuest();
  guest.depart(CLOSED);
  attach(GUEST, `id:${DISK}`).depart(LOST);
  expect(await isOnRecordAfter(0)).toBe(false);
});

test('the exit of a parent that has passed its connection on ends no wait', async () => {
  const { restart, running, isOnRecordAfter } = await withGuest();
  running.delete(GUEST);
  await isOnRecordAfter(2000);
  await restart();
  expect(await isOnRecordAfter(60_000)).toBe(true);
});

test.each([
  ['a damaged file', '{'],
  ['the file of the previous version', '{"formatVersion":1,"bootId":"boot","clusterId":"first","writers":[]}'],
])('%s leaves the processes unknown', async (_, content) => {
  const { restart, running, directory, copy, isOnRecordAfter } = await withGuest();
  running.clear();
  await restart({
    meanwhile: () => [`${directory}/writers.json`, copy].forEach((path) => void writeFileSync(path, content)),
  });
  expect(await isOnRecordAfter(60_000)).toBe(true);
});

test('the process of a resumed client is saved, although there was no file', async () => {
  const { restart, running, directory, copy, isOnRecordAfter } = await withGuest();
  const meanwhile = () => {
    rmSync(`${directory}/writers.json`);
    rmSync(copy);
  };
  await restart({ resumed: [GUEST], meanwhile });
  expect(await isOnRecordAfter(0)).toBe(true);
  await restart({ meanwhile: () => running.clear() });
  expect(await isOnRecordAfter(0)).toBe(false);
});
