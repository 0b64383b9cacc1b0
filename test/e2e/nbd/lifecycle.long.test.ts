/** TLS clients and bitmaps across restarts, faults and the trash, and grants in the dashboard. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { configureTls } from '../../../chaos/process/nbd-tls.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { attachText } from '../../../src/gateway/nbd/attaching.ts';
import { requireTools } from '../../support/tools.ts';
import { expectAccessible, openDashboard, shareBrowser } from '../support/browser.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { runBeside, runToEnd } from '../support/processes.ts';
import { attach, button, card, field, sees } from '../support/volume-pages.ts';
import { eventually } from '../support/wait.ts';

async function restart(cluster: Cluster, { addsFront = false } = {}): Promise<void> {
  await cluster.terminate('n1');
  if (addsFront) await cluster.startFront('n1');
  await cluster.start('n1');
  await cluster.ready('n1');
}

/** Client host7 may use the volume `web` and its snapshot at n1. */
async function startWithTls(nodes: number) {
  const cluster = await startCluster({ nodes });
  const tls = await configureTls(cluster.directory, loadConfig(join(cluster.directory, 'n1/node.toml')).objects!.host);
  await restart(cluster, { addsFront: true });
  const { request } = cluster.admin('n1');
  const { id } = await request('createVolume', { body: { name: 'web', size: 16 << 20 } });
  await request('snapshotVolume', { name: 'web', body: { name: 'web@1' } });
  await request('grantAccess', { name: 'web', body: { client: 'host7', snapshots: true } });
  const admits = async (name: string) => (await runToEnd('nbdinfo', ['--size', tls.uri(name)])).status === 0;
  return { cluster, tls, id, admits };
}

requireTools(['nbdinfo', 'nbdsh', 'qemu-io', 'openssl', 'chromium'])('NBD', () => {
  const browser = shareBrowser();

  daemonTest('QEMU reconnects over TLS after a restart, and a paused node applies a revocation later', async () => {
    const { cluster, tls, admits } = await startWithTls(3);
    const done = join(temporaryDirectory(), 'done');
    // qemu-io reads one command for each wakeup.
    const writes = 'until [ -e "$0" ]; do echo "write -P 1 0 1M"; sleep 0.2; done; echo "write -P 2 1M 1M"';
    const credentials = `--object=tls-creds-x509,id=tls0,endpoint=client,dir=${tls.client}`;
    const disk = `json:${attachText('qemu', tls.uri('web'), 300)}`;
    const guest = runBeside('sh', ['-c', `(${writes}) | qemu-io "$@"`, done, credentials, disk]);
    await eventually('QEMU attaches', async () => (await cluster.info('web')).clients === 1);
    await restart(cluster);
    writeFileSync(done, '');
    expect(await guest).toMatchObject({ status: 0, stdout: expect.not.stringContaining('failed') });
    await qemuIo(cluster.uri('web', 'n2'), 'read -P 1 0 1M', 'read -P 2 1M 1M');

    await attach(cluster, 'web', 'n1');
    cluster.signal('n1', 'SIGSTOP');
    await eventually('another node leads', async () => ((await cluster.leader('n2')) ?? 'n1') !== 'n1');
    const { warnings } = await cluster.admin('n2').request('revokeAccess', { name: 'web', client: 'host7' });
    expect(warnings[0]).toContain('n1 did not confirm');
    cluster.signal('n1', 'SIGCONT');
    await cluster.ready();
    expect(await admits('web')).toBe(false);
  });

  daemonTest('grants are suspended in the trash, and damaged certificates affect only the TLS port', async () => {
    const { cluster, id, admits } = await startWithTls(1);
    const admitted = () => Promise.all(['web', `id:${id}`, 'web@1'].map(admits));
    await cluster.json('trash', 'retention', '24h');
    await cluster.json('volume', 'rm', 'web');
    await cluster.createVolume('web', '16M');
    expect(await admitted()).toEqual([false, false, false]);
    await cluster.json('trash', 'restore', `id:${id}`, '--as', 'restored');
    expect(await admitted()).toEqual([false, true, true]);

    writeFileSync(join(cluster.directory, 'n1/ca-cert.pem'), '');
    await cluster.killData('n1');
    await eventually('the Unix socket is served', () => attach(cluster, 'web', 'n1').catch(() => false));
    expect(await admits('restored')).toBe(false);
    await cluster.terminate('n1');
    await cluster.start('n1');
    await eventually('the start fails', () => cluster.logTails().includes('cannot use the TLS files of [nbd]'));
  });

  daemonTest('the dashboard grants and revokes access', async () => {
    const { cluster, id, admits } = await startWithTls(1);
    const page = await openDashboard(browser(), cluster, { route: `#/volumes/${id}` });
    await button(page, 'Revoke host7').click();
    await button(page.getByRole('dialog'), 'Revoke').click();
    await sees(card(page, 'TLS access'), 'No access grants');
    await sees(page, 'The access of client host7 to web was revoked');
    expect(await admits('web')).toBe(false);
    await button(page, 'Grant access').click();
    await field(page, 'Client').fill('host7');
    await field(page, 'Read-only').check();
    await expectAccessible(page);
    await button(page.getByRole('dialog'), 'Grant').click();
    await sees(card(page, 'TLS access'), 'Read-only');
    expect([await admits('web'), await admits('web@1')]).toEqual([true, false]);
  });
});
