/** What a list says of volumes that nobody has open. */
import { expect, test } from 'vitest';
import type { VolumeId } from '../../../../src/base/index.ts';
import { VolumeLists } from '../../../../src/node/control/admin/volume-lists.ts';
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
  const ask = async (_: string, method: string) => (method === 'stats' ? [] : stored);
  const [view] = await new VolumeLists({ node: 'a', registry, members: () => ['a'], ask: ask as never }).list({});
  return view?.allocatedBytes;
}

test('is what the store has, nothing where that has none, and null where nobody knows', async () => {
  expect(await allocated([{ id: volume.id, clients: 0, blocks: 3 }])).toBe(3 << 22);
  expect(await allocated([])).toBe(0);
  expect(await allocated(null)).toBeNull();
});
