/** The export for guests: it is pinned, and its client reconnects when the volume has grown. */
import { expect, it } from 'vitest';
import type { ExportRegistry } from '../../../src/gateway/nbd/client-exports.ts';
import { guestExportName, openingIn } from '../../../src/gateway/nbd/export-names.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { VolumeCatalog } from '../../../src/volume/index.ts';
import { id, MIB, ownedDisk } from '../../registry/harness.ts';
import { RamVolume } from './ram-device.ts';
import { noise, RawClient, requestHeader, serve, turns, until } from './support.ts';

const GUEST = guestExportName(id(1), 'ours');

function serveDisk(volume = new RamVolume(MIB), overrides: Partial<ExportRegistry> = {}) {
  const catalog = new VolumeCatalog(new Map(), new Map());
  const registry: ExportRegistry = { catalog, current: async (lookUp) => lookUp(true) };
  return serve({ disk: volume }, { registry: { ...registry, clusterId: 'ours', ...overrides } });
}

async function attach(path: string, exportName = GUEST): Promise<RawClient> {
  const client = new RawClient(path);
  await client.attach(exportName);
  return client;
}

function resize(volume: RamVolume, sizeBytes: number): void {
  volume.bytes = Buffer.concat([volume.bytes], sizeBytes);
}

const write = (cookie: bigint) => [requestHeader({ command: nbd.CMD_WRITE, length: 512, cookie }), noise(512, 1)];

async function expectServed(client: RawClient): Promise<void> {
  client.send(...write(9n));
  expect(await client.simpleReply()).toEqual({ errno: 0, cookie: 9n });
}

it('keeps an idle guest attached after a growth, and closes at its next request without executing it', async () => {
  const volume = new RamVolume(MIB);
  const { server, path, uri } = await serveDisk(volume);
  const guest = await attach(path);
  resize(volume, 2 * MIB);
  server.checkSizes();
  await turns(5);
  expect(server.clients).toBe(1);
  guest.send(...write(1n));
  expect((await guest.closed()).length).toBe(0);
  expect(volume.submitted).toBe(0);
  const again = await NbdClient.connect(uri(GUEST));
  expect(again.sizeBytes).toBe(2 * MIB);
  await again.close();
});

it('replies to the requests in flight before it closes', async () => {
  const held: (() => void)[] = [];
  const volume = new RamVolume(MIB, { schedule: (run) => void held.push(run) });
  const { server, path } = await serveDisk(volume);
  const guest = await attach(path);
  guest.send(...write(1n));
  await until(() => held.length === 1);
  resize(volume, 2 * MIB);
  server.checkSizes();
  guest.send(...write(2n));
  await turns(5);
  held.pop()?.();
  expect(await guest.simpleReply()).toEqual({ errno: 0, cookie: 1n });
  expect([(await guest.closed()).length, volume.submitted]).toEqual([0, 1]);
});

it('never announces a smaller size to a running guest', async () => {
  const volume = new RamVolume(4 * MIB);
  const { server, path } = await serveDisk(volume);
  const guest = await attach(path);
  for (const sizesMiB of [[2], [3], [8, 1]]) {
    for (const sizeMiB of sizesMiB) {
      resize(volume, sizeMiB * MIB);
      server.checkSizes();
    }
    await expectServed(guest);
  }
});

it.each(['disk', 'id:1', 'pinned/id:1/ours'])('does not disconnect a client of %s', async (exportName) => {
  const volume = new RamVolume(MIB);
  const { server, path } = await serveDisk(volume);
  const client = await attach(path, exportName);
  resize(volume, 2 * MIB);
  server.checkSizes();
  await expectServed(client);
});

it('notices a growth during the handover to the next process', async () => {
  const [first, second] = [await serveDisk(), await serveDisk(new RamVolume(2 * MIB))];
  const guest = await attach(first.path);
  await first.server.leave((client, handle) => second.server.take(client, handle), new AbortController().signal);
  expect(second.server.clients).toBe(1);
  guest.send(...write(1n));
  expect((await guest.closed()).length).toBe(0);
});

it('announces the size that the volume has after a read barrier', async () => {
  const volume = new RamVolume(MIB);
  const { uri } = await serveDisk(volume, {
    async current(lookUp) {
      resize(volume, 2 * MIB);
      return lookUp(true);
    },
  });
  const guest = await NbdClient.connect(uri(GUEST));
  expect(guest.sizeBytes).toBe(2 * MIB);
  await guest.close();
});

it('has an optional opening', () => {
  expect([GUEST, guestExportName(id(1), 'ours', 7)].map(openingIn)).toEqual([null, 7]);
});

it.each([
  'guest/id:1/lost',
  'guest/id:1',
  'guest/id:1/',
  'guest/disk/ours',
  'guest/id:1/ours/',
  'guest/id:1/ours/x',
  'guest/id:1/ours/7/8',
])('refuses %s', async (exportName) => {
  const { uri } = await serveDisk();
  await expect(NbdClient.connect(uri(exportName))).rejects.toMatchObject({ code: 'not-found' });
});

it('never leads to an old volume that has the id as its name', async () => {
  const record = { ...ownedDisk().volume(id(1)), id: id(2), name: 'id:1' };
  const catalog = new VolumeCatalog(new Map([[record.id, record]]), new Map([[record.name, record.id]]));
  const { uri } = await serveDisk(undefined, { catalog });
  await expect(NbdClient.connect(uri(GUEST))).rejects.toMatchObject({ code: 'not-found' });
});
