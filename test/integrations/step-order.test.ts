/** The order of the steps on a host, without devices. The system tier tests their effects on real file systems. */
import { open } from 'node:fs/promises';
import { beforeEach, expect, it, vi } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { prepareForReaders } from '../../src/integrations/csi/readers.ts';
import { format } from '../../src/integrations/host-device/formatting.ts';
import { releaseDevices } from '../../src/integrations/host-shutdown/release.ts';
import { NbdClient } from '../../src/nbd/client.ts';

const { trace, step } = vi.hoisted(() => {
  const trace: string[] = [];
  /** A step is slow, so a caller that does not wait for it misses it. */
  const step = async (name: string) => {
    await new Promise(setImmediate);
    trace.push(name);
    return { status: 0, output: '', bytesWritten: 4096, device: 'device' };
  };
  return { trace, step };
});
vi.mock('node:fs/promises', async (original) => ({ ...(await original<object>()), open: vi.fn() }));
vi.mock('../../src/nbd/client.ts', () => ({ NbdClient: { connect: vi.fn() } }));
vi.mock('../../src/integrations/csi/volume-ids.ts', () => ({ get: async () => ({ id: '1', hold: {} }) }));
vi.mock('../../src/integrations/csi/capabilities.ts', () => ({ fileSystemOf: () => 'ext4' }));
vi.mock('../../src/integrations/csi/target-mounts.ts', () => ({ unpublish: () => step('umount') }));
vi.mock('../../src/integrations/host-device/programs.ts', () => ({
  ...{ run: step, tryRun: step },
  tryRunFor: (_: number, program: string) => step(program),
}));
vi.mock('../../src/integrations/host-device/record.ts', () => ({
  readRecord: async () => ({}),
  recordDirectory: vi.fn(),
}));
vi.mock('../../src/integrations/host-device/write-back.ts', () => ({ writeBack: () => step('write back') }));
vi.mock('../../src/integrations/host-shutdown/stacked-loops.ts', () => ({ loopsOn: async () => [] }));
vi.mock('../../src/integrations/host-shutdown/stalled-devices.ts', () => ({
  StalledDevices: class {
    aborted = new Set();
    during = (work: () => Promise<void>) => step('watch').then(work);
    whileSyncing = (_id: string, sync: () => Promise<unknown>) => sync();
  },
}));
vi.mock('../../src/integrations/host-device/private-directory.ts', () => ({ makePrivateDirectory: vi.fn() }));
vi.mock('../../src/integrations/host-device/file-systems.ts', () => ({
  mountVolume: (_: unknown, { readOnly }: { readOnly: boolean }) => step(readOnly ? 'mount' : 'replay'),
}));
vi.mock('../../src/integrations/host-device/mounts.ts', () => ({
  mounts: async () => (trace.includes('umount') ? [] : [{ source: 'device', device: 1 }]),
  mountAt: async () => ({ device: 1 }),
}));
vi.mock('../../src/integrations/host-shutdown/processes.ts', () => ({
  ...{ hasDeviceOpen: vi.fn(), hasFilesOn: vi.fn(), hasMounted: vi.fn() },
  terminate: () => step('terminate'),
}));

const devices = {
  attach: () => step('attach'),
  detach: () => step('detach'),
  use: (_id: string, _device: string, work: () => Promise<void>) =>
    step('pin')
      .then(work)
      .then(() => step('unpin')),
} as never;

beforeEach(() => void trace.splice(0));

it('formatting writes the superblock only when all other pages are durable', async () => {
  const write = (_data: Buffer, _start: number, _length: number, offset: number) => step(`write ${offset}`);
  vi.mocked(open).mockResolvedValue({ write, sync: () => step('fsync'), close: vi.fn() } as never);
  for (const allocated of [false, true])
    vi.mocked(NbdClient.connect).mockResolvedValueOnce({
      sizeBytes: 8192,
      extents: async () => [{ lengthBytes: 8192, allocated }],
      read: async (_: number, length: number) => Buffer.alloc(length, 1),
      close: vi.fn(),
    } as never);
  const api = async (operation: string) => {
    if (operation === 'volumeInfo') throw new ArchipelagoError('not-found', 'there is no template');
    return { id: '2' };
  };
  await format(api as never, devices, { volume: { id: '1', name: 'disk', labels: {} }, device: 'device' }, 'ext4');
  expect(trace.join(', ')).toBe(
    'fsync, attach, pin, mkfs.ext4, sync, unpin, detach, write 4096, fsync, write 0, fsync',
  );
});

it('a shutdown syncs before any step that can hang, and again if a device stays mapped', async () => {
  const unmap = () => step('unmap').then(() => Promise.reject(new ArchipelagoError('in-use', 'the device is busy')));
  const awaitUsers = () => step('await users');
  await releaseDevices({ list: async () => [{ device: 'device' }], unmap, awaitUsers, report: vi.fn() } as never);
  expect(trace.join(', ')).toMatch(
    /^watch, await users, write back, fsfreeze, terminate, umount, .*write back, unmap, sync, sync$/,
  );
});

it('the controller replays a journal, and unmounts, before it closes the volume for its readers', async () => {
  const api = (operation: string) => step(operation).then(() => ({ openings: {} }));
  await prepareForReaders(api as never, devices, 'volume', {} as never);
  expect(trace.join(', ')).toBe('identity, openVolume, umount, attach, replay, umount, detach, closeVolume');
});
