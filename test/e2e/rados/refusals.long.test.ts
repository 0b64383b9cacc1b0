/** The health of a cluster whose Ceph refuses its key, or has lost its pool. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { ceph, createPool } from '../../../chaos/ceph/cluster.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph } from '../support/ceph.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { PATIENCE, restart } from '../support/health/fault.ts';

const MIB = 1 << 20;
const DATA = Buffer.alloc(4096, 1);

/** Starts a cluster with its own Ceph user and blocks pool, both called `name`. */
async function startWithUser(name: string, nodes: number) {
  const shared = await sharedCeph();
  const admin = (...args: string[]) => ceph(shared.confFile, ...args);
  const user = `client.${name}`;
  const capabilities = (blocks: string) => [
    'mon',
    'allow r',
    'osd',
    `allow rw pool=maps, allow ${blocks} pool=${name}`,
  ];
  const directory = temporaryDirectory();
  const [conf, keyring] = [join(directory, 'ceph.conf'), join(directory, 'keyring')];
  await createPool(shared.confFile, name);
  await admin('auth', 'get-or-create', user, ...capabilities('rw'));
  writeFileSync(keyring, await admin('auth', 'get', user));
  writeFileSync(conf, readFileSync(shared.confFile));
  appendFileSync(conf, `[${user}]\nkeyring = ${keyring}\n`);
  const cluster = await newCluster();
  const store = ['--store', 'rados', '--ceph-conf', conf, '--ceph-user', user, '--ceph-blocks-pool', name];
  await cluster.up('--nodes', String(nodes), ...store);
  const allow = (blocks: string) => admin('auth', 'caps', user, ...capabilities(blocks));
  return { shared, cluster, admin, allow, keyring };
}

/** Waits until the critical findings are these. */
function expectCritical(cluster: Cluster, expected: Record<string, RegExp>): Promise<void> {
  const matchers = Object.entries(expected).map(([code, text]) => [code, expect.stringMatching(text)]);
  return vi.waitFor(async () => {
    const { findings } = await cluster.admin('n1').request('health');
    const critical = findings.filter(({ severity }) => severity === 'critical');
    expect(critical.map(({ code, message }) => [code, message])).toEqual(matchers);
  }, PATIENCE);
}

requireTools(CEPH_TOOLS)('health on a Ceph that refuses requests', () => {
  daemonTest("names a key without write access, and counts forwarded requests at the client's node", async () => {
    const { cluster, allow } = await startWithUser('reader', 3);
    const volumes = ['written', 'trimmed'];
    for (const name of volumes) {
      await cluster.createVolume(name, '8M');
      const guest = await NbdClient.connect(cluster.uri(name, 'n1'));
      await guest.write(0, Buffer.alloc(MIB, 1));
      await guest.close();
    }
    await allow('r');
    await restart(cluster, 'n2');
    const refused = { 'store-failing': /on node n2\. .*pool 'reader'.*refused this node's key/ };
    await expectCritical(cluster, refused);

    for (const name of volumes) {
      // A volume that an operator has placed does not follow its writer.
      await cluster.migrate(name, 'n2');
      const guest = await NbdClient.connect(cluster.uri(name, 'n3'));
      await expect(name === 'written' ? guest.write(0, DATA) : guest.zero(0, 4096)).rejects.toThrow();
      await guest.close();
    }
    const errors = /Clients of node n3 .* on volume written \(forbidden\) and volume trimmed \(forbidden\)/;
    await expectCritical(cluster, { ...refused, 'io-errors': errors });

    await allow('rw');
    await restart(cluster, 'n2');
    for (const name of volumes) await cluster.json('volume', 'rm', name, '--permanent');
    await expectCritical(cluster, {});
  });

  daemonTest('names a deleted pool before a guest meets it', async () => {
    const { cluster, admin } = await startWithUser('doomed', 1);
    const guest = await NbdClient.connect(cluster.uri('first', 'n1'));
    await guest.write(0, DATA);
    await admin('config', 'set', 'mon', 'mon_allow_pool_delete', 'true');
    await admin('osd', 'pool', 'rm', 'doomed', 'doomed', '--yes-i-really-really-mean-it');
    const missing = { 'store-failing': /Ceph's pool 'doomed' does not exist/ };
    await expectCritical(cluster, missing);
    await expect(guest.read(0, 4096)).rejects.toThrow();
    await expectCritical(cluster, { ...missing, 'io-errors': /volume first/ });
    await guest.close();
  });

  daemonTest('names a removed key once its session has ended, and after a restart', async () => {
    const { shared, cluster, admin, keyring } = await startWithUser('removed', 1);
    await admin('auth', 'rm', 'client.removed');
    // An established session needs no key.
    process.kill(shared.osdPids[0]!, 'SIGKILL');
    await expectCritical(cluster, { 'store-failing': /client\.removed .*refused this node's key/ });
    await sharedCeph();

    await cluster.killAll();
    await cluster.start('n1');
    await expectCritical(cluster, { 'no-leader': /./, 'data-process-failing': /refused this node's key/ });
    await admin('auth', 'import', '-i', keyring);
    await expectCritical(cluster, {});
  });
});
