/** What the grants give the TLS client `host`, without a connection. `tls.system.test.ts` has the protocol. */
import { expect, it } from 'vitest';
import type { VolumeId } from '../../../src/base/index.ts';
import { ClientExports } from '../../../src/gateway/nbd/client-exports.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type VolumeIo } from '../../../src/volume/device.ts';
import { RamDirectory } from './ram-device.ts';
import { createRecords, SIZE } from './records.ts';

const NAMES = ['disk', 'disk@s', 'other'];
const grant = (fields = {}) => ({ access: [{ client: 'host', readOnly: false, snapshots: false, ...fields }] });

function start() {
  const { volumes, registry, change } = createRecords(...NAMES);
  const directory = new RamDirectory(volumes);
  return { volumes, change, host: new ClientExports(directory, registry, 'host') };
}

const modeOf = (request: Promise<{ readOnly: boolean }>) =>
  request.then(
    ({ readOnly }) => (readOnly ? 'read' : 'write'),
    (error) => (error.code === 'not-found' ? 'none' : error),
  );

it.each([
  ['a plain grant', grant(), ['write', 'none', 'none']],
  ['a grant to read with snapshots', grant({ readOnly: true, snapshots: true }), ['read', 'read', 'none']],
  ["another client's grant", grant({ client: 'guest', snapshots: true }), ['none', 'none', 'none']],
  ['a grant on a hidden volume', { ...grant({ snapshots: true }), name: '/trash/1' }, ['none', 'none', 'none']],
])('lists, describes and attaches according to %s', async (_, fields, modes) => {
  const { host, change } = start();
  change('disk', fields);
  expect(await host.names()).toEqual(NAMES.filter((_, index) => modes[index] !== 'none'));
  for (const call of ['describe', 'attach'] as const)
    expect(await Promise.all(NAMES.map((name) => modeOf(host[call](name))))).toEqual(modes);
  const readBase = () => host.rootOfBase(2 as VolumeId, SIZE);
  if (modes[1] === 'none') expect(readBase).toThrow('there is no base');
  else expect(readBase()).toBeNull();
});

it('serves a replaced volume only by its name, and names its successor only to a client with access', async () => {
  const { host, change } = start();
  change('disk', { replaced: { successor: 'next', replacedAt: 'noon' } });
  await expect(host.attach('id:1')).rejects.toThrow('there is no volume');
  change('disk', { ...grant(), writers: [{ name: 'former' }] as never });
  for (const call of ['describe', 'attach'] as const) {
    for (const name of ['id:1', 'former', 'device/id:1'])
      await expect(host[call](name), name).rejects.toThrow("volume 'next' replaced it");
    await expect(host[call]('disk')).resolves.toMatchObject({ sizeBytes: SIZE });
  }
});

it('refuses a volume whose replacement arrives during the attachment', async () => {
  const { volumes, registry, change } = createRecords(...NAMES);
  const attaching = new ClientExports(new RamDirectory(volumes), registry).attach('id:1');
  change('disk', { replaced: { successor: 'next', replacedAt: 'noon' } });
  await expect(attaching).rejects.toThrow("volume 'next' replaced it");
});

it('keeps a device only while the grant covers its mode', async () => {
  const { host, change } = start();
  change('disk', grant());
  const writable = await host.attach('disk');
  expect(host.mayKeep(writable)).toBe(true);
  change('disk', grant({ readOnly: true }));
  const devices = [writable, await host.attach('disk')];
  expect(devices.map((device) => host.mayKeep(device))).toEqual([false, true]);
  change('disk', { access: [] });
  expect(devices.map((device) => host.mayKeep(device))).toEqual([false, false]);
});

it('attaches the granted volume even if its name leads to another one by then', async () => {
  const { host, change } = start();
  change('disk', { ...grant(), name: 'other' });
  expect((await host.attach('other')).volumeId).toBe(1);
});

it('closes a device whose grant has ended during the attachment', async () => {
  const { host, change, volumes } = start();
  change('disk', grant());
  const attachment = host.attach('disk');
  change('disk', { access: [] });
  expect([await modeOf(attachment), volumes['disk']!.attached]).toEqual(['none', 0]);
});

it('passes only reads to the volume under a read-only grant', async () => {
  const { host, change, volumes } = start();
  change('disk', grant({ readOnly: true }));
  const device = await host.attach('disk');
  const io = { offset: 0, length: 1, data: new Uint8Array(1) };
  const submit = (kind: number) => new Promise((done) => device.submit({ ...io, kind, done } as unknown as VolumeIo));
  const refusal = { code: 'read-only' };
  expect(await Promise.all([IO_READ, IO_WRITE, IO_ZERO].map(submit))).toMatchObject([null, refusal, refusal]);
  expect(volumes['disk']!.submitted).toBe(1);
});
