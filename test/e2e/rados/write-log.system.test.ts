/** The write log with real daemons. Each step first logs writes to blocks that have no object. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { startManager } from '../../../chaos/ceph/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { compare, temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { sectorsFor } from '../support/content.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';
import { keepLogging, objectsIn, PAGE, replays, slotBytes, slotNames } from '../support/write-log.ts';

const BLOCK = 4 << 20;
const BLOCKS = 9;
const IDENTICAL = 'Images are identical.';

requireTools([...CEPH_TOOLS, 'ceph-mgr', 'qemu-img'])('logged writes', () => {
  it('appear in block status, survive a kill, a snapshot and a handover, and leave no data in slots', async () => {
    const ceph = await sharedCeph();
    const [cluster] = await Promise.all([startCluster(), startManager(ceph)]);
    await cluster.createVolume('disk', String(BLOCKS * BLOCK), 'n1');
    const directory = temporaryDirectory();
    const [file, copy] = [join(directory, 'expected'), join(directory, 'copy')];
    const expected = Buffer.alloc(BLOCKS * BLOCK);
    const expectContent = async (uri: string) => expect(await compare(file, uri)).toEqual([IDENTICAL]);

    /** Resolves to a function that lets the log become idle. */
    const logWrites = async (node: string, block: number) => {
      const client = await NbdClient.connect(cluster.uri('disk', node));
      atTestEnd(() => client.close());
      const stop = await keepLogging(cluster, client);
      const objects = await objectsIn(cluster, 'blocksPool');
      const writes = Array.from({ length: 32 }, (_, index) => {
        const offset = block * BLOCK + index * 17 * PAGE + (index % 8) * 512;
        const data = sectorsFor(block + 1, offset, 512 + index * 1024);
        expected.set(data, offset);
        return client.write(offset, data);
      });
      await Promise.all(writes);
      expect(await objectsIn(cluster, 'blocksPool'), 'only the log has the writes').toEqual(objects);
      writeFileSync(file, expected);
      return async () => {
        await stop();
        await client.close();
      };
    };

    let stop = await logWrites('n1', 0);
    // It skips what block status reports as a hole.
    await run('qemu-img', ['convert', '-f', 'raw', '-O', 'raw', cluster.uri('disk', 'n2'), copy]);
    await expectContent(copy);
    await stop();
    await cluster.kill('n1');
    await cluster.start('n1');
    await expectContent(cluster.uri('disk', 'n2'));
    expect(replays(cluster)).toHaveLength(1);
    await cluster.ready();

    await eventually('the idle log is emptied', async () => (await slotBytes(cluster)) === PAGE);
    await expectContent(cluster.uri('disk', 'n3'));

    await cluster.migrate('disk', 'n2');
    stop = await logWrites('n2', 2);
    await stop();
    await cluster.migrate('disk', 'n3');
    await expectContent(cluster.uri('disk', 'n1'));
    expect(replays(cluster), 'a handover leaves nothing to replay').toHaveLength(1);

    stop = await logWrites('n3', 4);
    await stop();
    await cluster.admin('n3').request('snapshotVolume', { name: 'disk', body: { name: 'monday' } });
    await expectContent(cluster.uri('monday', 'n1'));

    stop = await logWrites('n3', 6);
    await stop();
    await cluster.admin('n3').request('removeVolume', { name: 'disk' });
    await eventually('the slots are removed', async () => (await slotNames(cluster)).length === 0);
  });
});
