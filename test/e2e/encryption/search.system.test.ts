/** A search of a store directory for everything that the features have stored. The plain store is the control. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type Generation, silentLog } from '../../../src/base/index.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { openStore } from '../../../src/daemon/open-store.ts';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { plantEverything, searchAroundCheckpoints } from '../support/planted.ts';
import { whenSealed } from '../support/sealing.ts';

/** The stop has written a checkpoint of the object index. */
async function expectSaltedIndex({ directory }: Cluster): Promise<void> {
  const store = await openStore(loadConfig(join(directory, 'n1/node.toml')), true, silentLog);
  const names = globSync('*/*', { cwd: join(directory, 'store/pages') }).map((path) =>
    path.split('/').map((hex) => Number.parseInt(hex, 16)),
  );
  const pages = await Promise.all(
    names.map(([generation, sequence]) => store.readPage(generation as Generation, sequence!)),
  );
  await store.close();
  const starts = pages
    .map((page) => Buffer.from(page).toString('latin1', 0, 6))
    .filter((start) => start.startsWith('ArTp'));
  expect(new Set(starts)).toEqual(new Set(['ArTp\0\x02']));
}

async function plantAndSearch(isEncrypted: boolean) {
  const cluster = await startCluster({ nodes: 1, store: 'file', isEncrypted });
  const { planted } = await plantEverything(cluster);
  if (isEncrypted) await whenSealed(cluster);
  const searches = await searchAroundCheckpoints(cluster, async () => planted.search(join(cluster.directory, 'store')));
  if (isEncrypted) await expectSaltedIndex(cluster);
  const atNode = Object.keys(planted.search(join(cluster.directory, 'n1')));
  return { ...searches, labels: planted.labels, nodeSecrets: atNode.filter((label) => /secret|hash/.test(label)) };
}

requireTools(['qemu-img', 'qemu-io', 'python3-cryptography'])('a search of the store directory', () => {
  longOnly(it)('finds all content, names and secrets in a plain store', async () => {
    const { before, after, labels, nodeSecrets } = await plantAndSearch(false);
    expect(nodeSecrets).toContain('session secret');
    for (const found of [before, after]) expect(labels.filter((label) => !(label in found))).toEqual([]);
    expect(before['Swift object name']).toEqual([expect.stringMatching(/journal/)]);
    expect(after['Swift object name']).toContainEqual(expect.stringMatching(/^pages/));
  });

  it('finds nothing in an encrypted store, and no secret at its node', async () => {
    const { before, after, nodeSecrets } = await plantAndSearch(true);
    expect({ before, after, nodeSecrets }).toEqual({ before: {}, after: {}, nodeSecrets: [] });
  });
});
