/** A search of a store directory for everything that the features have stored. The plain store is the control. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { plantEverything, searchAroundCheckpoints } from '../support/planted.ts';

async function plantAndSearch(isEncrypted: boolean) {
  const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted });
  const { planted } = await plantEverything(cluster);
  const searches = await searchAroundCheckpoints(cluster, async () => planted.search(join(cluster.directory, 'store')));
  return { ...searches, labels: planted.labels };
}

requireTools(['qemu-img', 'qemu-io'])('a search of the store directory', () => {
  it('finds all content, names and secrets in a plain store', async () => {
    const { before, after, labels } = await plantAndSearch(false);
    for (const found of [before, after]) expect(labels.filter((label) => !(label in found))).toEqual([]);
    expect(before['Swift object name']).toEqual([expect.stringMatching(/journal/)]);
    expect(after['Swift object name']).toContainEqual(expect.stringMatching(/^pages/));
  });

  it('finds nothing in an encrypted store', async () => {
    const { before, after } = await plantAndSearch(true);
    expect({ before, after }).toEqual({ before: {}, after: {} });
  });
});
