/** All nodes get new addresses at once, as after a move to another subnet. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { decodeToken } from '../../../src/cluster/joining.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';

requireTools(['qemu-io'])('a cluster that has moved', () => {
  it('starts on the new addresses in each node.toml', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('disk', '1M');
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 1 0 1M', 'flush');
    await cluster.down();
    for (const name of ['n1', 'n2', 'n3']) {
      const file = join(cluster.directory, name, 'node.toml');
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll(/(?<=\/)127[\d.]+(?=\/)/g, '127.0.0.2'));
    }
    await cluster.up();
    await qemuIo(cluster.uri('disk', 'n2'), 'read -P 1 0 1M');
    expect(cluster.nodes.map(({ listen }) => listen)).toEqual(Array(3).fill(expect.stringContaining('/127.0.0.2/')));

    // A node that listens on a wildcard address is reached at its address in the member list.
    await cluster.terminate('n1');
    const file = join(cluster.directory, 'n1', 'node.toml');
    writeFileSync(
      file,
      readFileSync(file, 'utf8').replaceAll(/^(listen|dataListen) = "\/ip4\/127.0.0.2/gm, '$1 = "/ip4/0.0.0.0'),
    );
    await cluster.start('n1');
    await cluster.ready();
    const { token } = await cluster.jsonVia<{ token: string }>('n1', 'cluster', 'invite');
    for (const { addresses } of decodeToken(token).members)
      expect(addresses).toEqual([expect.stringContaining('/127.0.0.2/')]);
    await qemuIo(cluster.uri('disk', 'n1'), 'read -P 1 0 1M');
  });
});
