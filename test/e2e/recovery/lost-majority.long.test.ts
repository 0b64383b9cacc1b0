/** Two of three hosts are lost with all their local state. The store is intact. */
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const suite = requireTools(['qemu-io']);

suite('the last node', () => {
  it('recovers every flushed write, admits new nodes, and rejects the lost ones when they return', async () => {
    const cluster = await startCluster();
    const file = (name: string) => join(cluster.directory, name);
    const recover = (...flags: string[]) =>
      cluster.cli(['node', 'recover', '--config', file('n1/node.toml'), ...flags]);
    for (const [place, node] of ['n1', 'n2', 'n3'].entries()) {
      await cluster.createVolume(`of-${node}`, '8M');
      await qemuIo(cluster.uri(`of-${node}`, node), `write -P ${place + 1} 0 8M`, 'flush');
    }
    await cluster.json('volume', 'snapshot', 'of-n2', 'kept');
    await qemuIo(cluster.uri('of-n2', 'n2'), 'write -P 9 0 1M', 'flush');

    await cluster.kill('n1');
    expect((await recover()).error).toMatchObject({
      code: 'in-use',
      message: expect.stringMatching(/^n2 and n3 are still running/),
    });
    await cluster.kill('n2', 'n3');
    mkdirSync(file('elsewhere'));
    for (const lost of ['n2', 'n3']) renameSync(file(lost), file(`elsewhere/${lost}`));
    expect(await recover()).toMatchObject({
      status: 4,
      error: { code: 'conflict', message: expect.stringMatching(/n1 would become the only member/) },
    });
    const { value } = await recover('--i-accept-loss');
    expect(value).toMatchObject({
      node: 'n1',
      incarnation: 1,
      members: [{ name: 'n1' }, { name: 'n2' }, { name: 'n3' }],
    });

    await cluster.up();
    expect(cluster.names).toEqual(['n1']);
    const isWhole = async (node: string) => {
      await qemuIo(cluster.uri('of-n1', node), 'read -P 1 0 8M');
      await qemuIo(cluster.uri('of-n2', node), 'read -P 9 0 1M', 'read -P 2 1M 7M');
      await qemuIo(cluster.uri('of-n3', node), 'read -P 3 0 8M');
      await qemuIo(cluster.uri('kept', node), 'read -P 2 0 8M');
    };
    await isWhole('n1');
    await cluster.createVolume('new', '8M');
    await qemuIo(cluster.uri('new', 'n1'), 'read -P 0 0 8M', 'write -P 5 0 8M', 'flush');
    expect((await cluster.cli(['gc', 'run'])).error).toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('garbage collection is suspended'),
    });

    // The lost hosts boot again while n1 is down. By their stale membership, they form a majority.
    await cluster.kill('n1');
    for (const lost of ['n2', 'n3']) renameSync(file(`elsewhere/${lost}`), file(lost));
    for (const lost of ['n2', 'n3']) await cluster.start(lost);
    for (const lost of ['n2', 'n3']) await eventually(`${lost} has ended`, () => existsSync(file(`${lost}/removed`)));
    const reason = 'the cluster was recovered without node n2';
    await eventually('n2 has logged the reason', () => readFileSync(file('n2/node.log'), 'utf8').includes(reason));
    await cluster.up();

    for (const name of ['n4', 'n5']) {
      const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
      await cluster.json('cluster', 'join', token, '--name', name);
      await cluster.up();
    }
    await eventually(
      'there are three voters',
      async () => (await cluster.status()).nodes.filter(({ role }) => role === 'voter').length === 3,
    );
    await isWhole('n5');
    await qemuIo(cluster.uri('new', 'n4'), 'read -P 5 0 8M', 'write -P 6 0 8M', 'flush');
  });
});
