/** TLS clients lose their access at n1, whose control process is paused while its data process keeps serving. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { configureTls } from '../../../chaos/process/nbd-tls.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const client = 'host7';
const page = (value: number) => Buffer.alloc(4096, value);
const CASES = ['n1', 'n2'].flatMap((owner) => ['revoke', 'read-only'].map((route) => ({ owner, route })));

requireTools(['openssl'])('a node with a stale registry', () => {
  daemonTest('applies no write of a revoked client, and keeps serving other volumes', async () => {
    const cluster = await startCluster();
    const { host } = loadConfig(join(cluster.directory, 'n1/node.toml')).objects!;
    const tls = await configureTls(cluster.directory, host);
    await cluster.terminate('n1');
    await cluster.start('n1');
    await cluster.ready();
    const { request } = cluster.admin('n2');
    const attach = async (name: string, owner: string) => {
      await request('createVolume', { body: { name, size: 1 << 20 } });
      await cluster.setWriters(name, 'many');
      await request('grantAccess', { name, body: { client } });
      // This guest keeps the volume at its owner.
      const guest = await NbdClient.connect(cluster.uri(name, owner));
      await guest.write(0, page(1));
      return { name, guest, writer: await NbdClient.connect(tls.uri(name)) };
    };
    const volumes = await Promise.all(
      CASES.map(async (each) => ({ ...each, ...(await attach(`${each.route}-${each.owner}`, each.owner)) })),
    );
    const bystander = await attach('bystander', 'n1');
    await request('transferLeader', { body: { to: 'n2' } });

    cluster.signalControl('n1', 'SIGSTOP');
    await eventually('n1 has expired', async () => (await cluster.info('bystander', 'n2')).owner === null);
    const lateWrites: Promise<unknown>[] = [];
    await Promise.all(
      volumes.map(async ({ name, route, owner, guest, writer }) => {
        await writer.write(0, page(2));
        if (route === 'revoke') await request('revokeAccess', { name, client });
        else await request('grantAccess', { name, body: { client, readOnly: true } });
        lateWrites.push(writer.write(0, page(3)).catch(() => 'failed'));
        if (owner === 'n2') await guest.write(4096, page(1));
      }),
    );
    await bystander.writer.write(0, page(2));

    cluster.signalControl('n1', 'SIGCONT');
    expect(await Promise.all(lateWrites)).toEqual(CASES.map(() => 'failed'));
    for (const { name, guest } of [...volumes, bystander]) {
      expect((await guest.read(0, 4096))[0], name).toBe(2);
      await guest.close();
    }
    await bystander.writer.close();
  });
});
