/** The rule against a second use of a pinned export spares clients with several connections. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run } from '../support/processes.ts';

requireTools(['nbdcopy'])('a pinned export', () => {
  daemonTest('serves nbdcopy, and a later connection only with many writers', async () => {
    const cluster = await startCluster({ nodes: 1 });
    await cluster.createVolume('disk', '8M');
    const { uri } = await cluster.json<{ uri: string }>('volume', 'uri', 'disk', '--pinned');
    const [file, data] = [join(temporaryDirectory(), 'disk.raw'), randomBytes(8 << 20)];
    writeFileSync(file, data);
    await run('nbdcopy', ['--connections=4', '--threads=4', file, uri]);

    const client = await NbdClient.connect(uri);
    expect(data.equals(await client.read(0, data.length))).toBe(true);
    await expect(NbdClient.connect(uri)).rejects.toThrow('already uses this volume');
    await cluster.json('volume', 'writers', 'disk', 'many');
    await (await NbdClient.connect(uri)).close();
    await client.close();
  });
});
