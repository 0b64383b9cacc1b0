/** A cluster on Ceph that version 0.6.0 has left at level 6. It was killed while two guests were attached. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { CephCluster } from '../../../chaos/ceph/cluster.ts';
import { requestObject } from '../../../chaos/process/file-service.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { FLOOR_LEVEL } from '../../../src/registry/levels.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import type { Cluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';
import { logIn, recordedContent, recordedObjects, unpackRecording } from '../support/recorded.ts';
import { expectNoRefusedCommand } from '../support/samples.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

/** Returns the content of the snapshot `monday`, after one write. */
function written(offset = 0, content = Buffer.alloc(0)): Buffer {
  const image = Buffer.concat([recordedContent('base', 5 * MIB)], 8 * MIB);
  content.copy(image, offset);
  return image;
}

/** Imports the recorded pools, and points the nodes to the new Ceph cluster. They log each refused proposal. */
async function importStore(cluster: Cluster, { confFile, mapsPool, blocksPool }: CephCluster): Promise<void> {
  for (const pool of [mapsPool, blocksPool])
    await run('rados', ['--conf', confFile, '--pool', pool, 'import', join(cluster.directory, `${pool}.export`)]);
  for (const node of cluster.names) {
    const { config } = nodePaths(cluster.directory, node);
    const text = readFileSync(config, 'utf8').replace(/(?<=^cephConf = ").*(?=")/m, confFile);
    writeFileSync(config, `logLevel = "debug"\n${text}`);
  }
}

requireTools([...CEPH_TOOLS, 'tar'])('a cluster of version 0.6.0 on Ceph', () => {
  it('reaches level 7 by itself, with all its data', async () => {
    const cluster = await unpackRecording('0.6.0', 'ceph');
    await importStore(cluster, await sharedCeph());
    await cluster.up('--keep-level');
    expect((await cluster.status()).level).toBe(FLOOR_LEVEL);

    const { image: _, ...objects } = recordedObjects();
    for (const [name, content] of Object.entries({
      monday: written(),
      disk: written(MIB, recordedContent('disk', 8192)),
      clone: written(4 * MIB + 4096, recordedContent('clone', 2 * MIB)),
      'from-object': objects.versioned,
    })) {
      const client = await NbdClient.connect(cluster.uri(name, 'n3'));
      expectBytes(await client.read(0, client.sizeBytes).finally(() => client.close()), content);
    }
    const service = await logIn(cluster);
    for (const [name, content] of Object.entries(objects)) {
      const { body } = await eventually(`the gateway serves ${name}`, async () => {
        const response = await requestObject(service, 0, `box/${name}`, { method: 'GET', timeoutMs: 60_000 });
        return typeof response !== 'string' && response.status === 200 && response;
      });
      expectBytes(body, content);
    }
    expectNoRefusedCommand(cluster);
  });
});
