/** The block counts of closed volumes, read from the store. */
import { expect, it } from 'vitest';
import { BLOCK_BYTES, Cluster } from '../../chaos/sim/ownership/cluster.ts';
import { write } from '../../chaos/sim/ownership/io.ts';
import type { VolumeId } from '../../src/base/index.ts';

it('reports every volume, even if one header is damaged', async () => {
  const cluster = new Cluster(['a']);
  const { volumes, store } = cluster.node('a');
  const ids: VolumeId[] = [];
  for (const name of ['whole', 'damaged']) {
    const { id } = cluster.create(name, 8);
    ids.push(id);
    const device = await cluster.until(volumes.attach(name));
    for (let block = 0; block < 3; block++) await cluster.until(write(device, block * BLOCK_BYTES, 1));
    await device.close();
    await cluster.until(volumes.release(id));
  }
  const read = store.readHeader.bind(store);
  store.readHeader = async (id) => (id === ids[1] ? new Uint8Array(64) : read(id));
  expect((await cluster.until(volumes.storedBlocks(ids))).sort((one, other) => one.id - other.id)).toEqual([
    { id: ids[0], clients: 0, blocks: 3 },
    { id: ids[1], clients: 0, blocks: -1 },
  ]);
});
