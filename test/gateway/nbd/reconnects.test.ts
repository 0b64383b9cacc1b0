/** What the server records and checks so that a client reconnects only to its own volume. */
import { expect, it } from 'vitest';
import type { ClientLog, Departure, LoggedConnection, WriterLog } from '../../../src/gateway/nbd/client-exports.ts';
import { openingIn } from '../../../src/gateway/nbd/export-names.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { VolumeCatalog } from '../../../src/volume/index.ts';
import { id, MIB, ownedDisk } from '../../registry/harness.ts';
import { RamVolume } from './ram-device.ts';
import { RawClient, serve, until } from './support.ts';

async function serveDisk() {
  const record = ownedDisk().volume(id(1));
  const ids = new Map([['disk', record.id]]);
  const departures: Departure[] = [];
  const writers: WriterLog = { whenRecorded: async () => undefined };
  const connection: Partial<LoggedConnection> = {
    reservesName: true,
    save: async () => undefined,
    depart: ({ isVoluntary, hasWritten }) => departures.push({ isVoluntary, hasWritten }),
  };
  const clients: ClientLog = {
    isUsedBy: () => false,
    connect: () => connection as LoggedConnection,
    reconnectError: () => null,
  };
  const catalog = new VolumeCatalog(new Map([[record.id, record]]), ids);
  const served = await serve(
    { disk: new RamVolume(MIB) },
    { registry: { catalog, current: async (lookUp) => lookUp(true), clusterId: 'ours', writers, clients } },
  );
  return { ...served, record, ids, writers, departures };
}

it('distinguishes a client that has left from one that it has disconnected', async () => {
  const { server, path, uri, record, departures } = await serveDisk();
  const writer = await NbdClient.connect(uri('disk'));
  const [killed, idle] = [new RawClient(path), new RawClient(path)];
  for (const client of [killed, idle]) await client.attach('disk');
  await writer.write(0, Buffer.alloc(512));
  await writer.close();
  await until(() => departures.length === 1);
  killed.socket.destroy();
  await until(() => departures.length === 2);
  for (const client of server.clientsOf(record)) client.disconnect();
  expect(departures).toEqual([
    { isVoluntary: true, hasWritten: true },
    { isVoluntary: true, hasWritten: false },
    { isVoluntary: false, hasWritten: false },
  ]);
});

it.each([
  [['zero'], true],
  [['read', 'trim'], true],
  [['flush'], true],
  [['read', 'flush'], false],
] as const)('counts the requests %j as those of a writer: %s', async (requests, hasWritten) => {
  const { uri, departures } = await serveDisk();
  const client = await NbdClient.connect(uri('disk'));
  for (const request of requests) await client[request](0, 4096);
  await client.close();
  await until(() => departures.length === 1);
  expect(departures).toEqual([{ isVoluntary: true, hasWritten }]);
});

it('refuses a client whose name was lost before the registry had recorded it', async () => {
  const { uri, ids, writers, departures } = await serveDisk();
  writers.whenRecorded = async () => ids.clear();
  await expect(NbdClient.connect(uri('disk'))).rejects.toMatchObject({ code: 'not-found' });
  expect(departures).toHaveLength(1);
});

it('serves a pinned export only in its cluster', async () => {
  const { uri } = await serveDisk();
  await (await NbdClient.connect(uri('pinned/id:1/ours'))).close();
  for (const name of ['pinned/id:1/lost', 'pinned/id:1/', 'pinned/id:1', 'pinned/id:1/ours/7'])
    await expect(NbdClient.connect(uri(name))).rejects.toMatchObject({ code: 'not-found' });
});

it('refuses a host device of another cluster', async () => {
  const { uri } = await serveDisk();
  const names = ['device/id:1', 'device/id:1//ours', 'device/id:1/7/ours'];
  expect(names.map(openingIn)).toEqual([null, null, 7]);
  for (const name of names) await (await NbdClient.connect(uri(name))).close();
  await expect(NbdClient.connect(uri('device/id:1//lost'))).rejects.toMatchObject({ code: 'not-found' });
});
