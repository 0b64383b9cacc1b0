/** A failover copies only the block objects near recent writes, and shows its progress. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const BLOCK_BYTES = 64 << 10;
/** Ends before the last block of a region, where a sequential writer marks the next. */
const WRITTEN_BLOCKS = 1023;

/** Returns the inode of each block object. A fence replaces the file. */
function inodesIn(store: string): Map<string, number> {
  const files = readdirSync(join(store, 'blocks'), { recursive: true, withFileTypes: true });
  const paths = files.filter((file) => file.isFile()).map(({ parentPath, name }) => join(parentPath, name));
  return new Map(paths.map((path) => [path, statSync(path).ino]));
}

requireTools(['qemu-io'])('the successor of a paused owner', () => {
  daemonTest('fences only the hot regions, and reports what is left', async () => {
    const cluster = await startCluster();
    const store = join(cluster.directory, 'store');
    const writtenBytes = WRITTEN_BLOCKS * BLOCK_BYTES;
    await cluster.json('volume', 'create', 'disk', '--size', '96M', '--block-size', '64K');
    await qemuIo(cluster.uri('disk', 'n3'), 'write -P 1 0 96M');
    // A handover empties the hot set.
    await cluster.migrate('disk', 'n1');
    await qemuIo(cluster.uri('disk', 'n1'), `write -P 2 0 ${writtenBytes}`);
    const before = inodesIn(store);
    cluster.signal('n1', 'SIGSTOP');
    try {
      await qemuIo(cluster.uri('disk', 'n2'), 'read -P 1 64M 1M');
      const [metrics, { unfencedBytes }] = await Promise.all([
        cluster.admin('n2').metrics(),
        cluster.info('disk', 'n2') as Promise<{ unfencedBytes?: number }>,
      ]);
      expect(metrics).toMatch(/^archipelago_unfenced_bytes [1-9]/m);
      expect(unfencedBytes).toBeLessThanOrEqual(64 << 20);
    } finally {
      cluster.signal('n1', 'SIGCONT');
    }
    await cluster.json('volume', 'snapshot', 'disk', 'copy');
    await eventually('fencing has ended', async () => !('unfencedBytes' in (await cluster.info('disk', 'n2'))));
    const replaced = [...inodesIn(store)].filter(([path, inode]) => before.get(path) !== inode);
    expect(replaced.length).toBe(WRITTEN_BLOCKS + 1);
    await qemuIo(cluster.uri('disk', 'n2'), `read -P 2 0 ${writtenBytes}`, 'read -P 1 64M 32M');
  });
});
