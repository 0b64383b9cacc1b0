/** Separate hosts that share one directory: each node has its own GlusterFS mount and boot id. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'vitest';
import { startGluster } from '../../../chaos/process/gluster.ts';
import { spreadOverHosts } from '../../../chaos/process/hosts.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const suite = requireTools(['root', 'glusterfsd', 'glusterfs']);

suite('several hosts with a shared directory', () => {
  it('a node with a different setting or a caching mount exits with the reason', async () => {
    const volume = await startGluster(atTestEnd);
    const cluster = await startCluster({ store: 'file' });
    await spreadOverHosts(cluster, volume);
    const startsAndEnds = async (message: RegExp) => {
      await cluster.start('n3');
      await eventually('n3 logs why it exits', () =>
        message.test(readFileSync(join(cluster.directory, 'n3/node.log'), 'utf8')),
      );
      await cluster.kill('n3');
    };

    await cluster.terminate('n3');
    const config = join(cluster.directory, 'n3/node.toml');
    const text = readFileSync(config, 'utf8');
    writeFileSync(config, text.replace('sharedDirectory = true', 'sharedDirectory = false'));
    await startsAndEnds(/stopping: `store.sharedDirectory` is (true|false) at one node/);
    writeFileSync(config, text);

    await volume.mount(join(cluster.directory, 'hosts/n3/mount'), { cached: true });
    await startsAndEnds(/stopping: the mount of the store's directory shows old data/);
  });
});
