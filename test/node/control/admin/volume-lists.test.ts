/** The allocated size of volumes that no node has open. */
import { expect, test } from 'vitest';
import { fakeClusterAccess } from '../../../../chaos/sim/local-admin.ts';
import type { VolumeId } from '../../../../src/base/index.ts';
import { systemClock } from '../../../../src/node/clock.ts';
import { listVolumes } from '../../../../src/node/control/admin/volume-lists.ts';
import type { Registry, VolumeRecord } from '../../../../src/registry/index.ts';

const volume = {
  id: 1 as VolumeId,
  name: 'v',
  kind: 'volume',
  sizeBytes: 1 << 30,
  blockSizeBytes: 1 << 22,
  importer: null,
  owner: null,
  originId: null,
  root: null,
  labels: {},
} as unknown as VolumeRecord;

async function allocated(stored: { id: VolumeId; clients: number; blocks: number }[] | null) {
  const registry = { volumes: () => [volume], originName: () => null } as unknown as Registry;
  const access = fakeClusterAccess({
    clock: systemClock,
    registry,
    propose: () => Promise.reject(new Error('a list proposes nothing')),
    members: () => ['n1'],
    methods: () => ({ stats: () => [], storedBlocks: () => stored ?? Promise.reject(new Error('no response')) }),
  });
  const [view] = await listVolumes(access, {});
  return view?.allocatedBytes;
}

test('comes from the store: 0 if it has no blocks, and null if it does not respond', async () => {
  expect(await allocated([{ id: volume.id, clients: 0, blocks: 3 }])).toBe(3 << 22);
  expect(await allocated([])).toBe(0);
  expect(await allocated(null)).toBeNull();
});
