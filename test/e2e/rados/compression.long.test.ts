/** The commands of the guide that turn on BlueStore's compression. */
import { expect, it } from 'vitest';
import { ceph } from '../../../chaos/ceph/cluster.ts';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { startCluster } from '../support/cluster.ts';
import { run } from '../support/processes.ts';

requireTools(CEPH_TOOLS)('compression on Ceph', () => {
  it('stores a volume in less space, and returns the same bytes', async () => {
    const { confFile } = await sharedCeph();
    const [commands] = blocksOf('docs/guides/stores.md', 'sh', 'Compression on Ceph');
    await run('sh', ['-ec', commands!], { environment: { CEPH_CONF: confFile } });
    const cluster = await startCluster({ store: 'rados', nodes: 1 });
    const guest = await NbdClient.connect(cluster.uri('first', 'n1'));
    const content = Buffer.alloc(8 << 20, 'compressible ');
    await guest.write(0, content);
    expectBytes(await guest.read(0, content.length), content);
    await guest.close();
    const { bluestore } = JSON.parse(await ceph(confFile, 'tell', 'osd.0', 'perf', 'dump', 'bluestore'));
    expect(bluestore.bluestore_compressed_original).toBeGreaterThanOrEqual(content.length);
    expect(bluestore.bluestore_compressed_allocated).toBeLessThan(content.length / 4);
  });
});
