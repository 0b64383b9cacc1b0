/** Faults of the processes, limits and certificates of a single node. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { previousLauncher } from '../../../../chaos/process/released.ts';
import { loadConfig } from '../../../../src/daemon/config.ts';
import { hasFront } from '../../../../src/daemon/front/link.ts';
import { maxNbdClients } from '../../../../src/daemon/open-files.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { unixNbdUri } from '../../../../src/nbd/uri.ts';
import { createCertificate, type Pair, selfSignedCertificate } from '../../../sockets/certificate.ts';
import type { Cluster } from '../cluster.ts';
import { LAUNCHER, run } from '../processes.ts';
import { eventually } from '../wait.ts';
import { configOf, type Fault, pauseProcess, reconfigure, restart } from './fault.ts';

const OPEN_FILES = 200;

function certificateFor(days: number): Pair {
  const validTo = new Date(Date.now() + days * 86_400_000).toISOString().replace(/^\d\d|[-T:]|\.\d+/g, '');
  return createCertificate(['test'], { validTo });
}

/** Replaces the certificate of the admin port, which the first call opens. */
async function replaceCertificate(cluster: Cluster, pair: Pair) {
  const write = (files: Pair) => {
    for (const [name, text] of Object.entries(files))
      writeFileSync(join(cluster.directory, 'n1', name), text, { mode: 0o600 });
  };
  const { http, objects } = loadConfig(configOf(cluster, 'n1'));
  if (http.listen === null) {
    write(selfSignedCertificate());
    await reconfigure(cluster, 'n1', { http: { listen: `${objects!.host}:19990`, cert: 'cert', key: 'key' } });
  }
  const install = (files: Pair) => {
    write(files);
    cluster.signalControl('n1', 'SIGHUP');
  };
  install(pair);
  return () => install(selfSignedCertificate());
}

/** Restarts the node with a separate front. `remove` restarts it without. */
async function addFront(cluster: Cluster, launcher: string) {
  await restart(cluster, 'n1', async () => {
    cluster.launcher = launcher;
    await cluster.startFront('n1');
    cluster.launcher = LAUNCHER;
  });
  const pid = Number(await run('ps', ['-o', 'ppid=', '-p', String(cluster.dataPid('n1'))]));
  const remove = () =>
    restart(cluster, 'n1', async () => {
      process.kill(pid, 'SIGTERM');
      await eventually('the front has exited', async () => !(await hasFront(join(cluster.directory, 'n1'))));
    });
  return { pid, remove };
}

export const NODE_FAULTS: readonly Fault[] = [
  {
    name: 'a certificate with three days left',
    findings: { 'certificate-expiring': 'warning' },
    affects: 'n1',
    cause: (cluster) => replaceCertificate(cluster, certificateFor(3)),
  },
  {
    name: 'an expired certificate',
    findings: { 'certificate-expired': 'critical' },
    affects: 'n1',
    cause: (cluster) => replaceCertificate(cluster, certificateFor(-1)),
  },
  {
    name: 'a certificate with the wrong key',
    findings: { 'certificate-unusable': 'warning' },
    affects: 'n1',
    cause: (cluster) => replaceCertificate(cluster, { ...selfSignedCertificate(), key: selfSignedCertificate().key }),
  },
  {
    name: 'as many clients as the file limit allows',
    findings: { 'client-limit': 'warning' },
    affects: 'n1',
    async cause(cluster) {
      cluster.surroundings.set('n1', ['prlimit', `--nofile=${OPEN_FILES}`]);
      await restart(cluster, 'n1');
      cluster.surroundings.clear();
      await cluster.createVolume('crowded', '1M');
      const clients: NbdClient[] = [];
      while (clients.length < maxNbdClients(OPEN_FILES))
        clients.push(await NbdClient.connect(cluster.uri('crowded', 'n1')));
      return () => Promise.all(clients.map((client) => client.close()));
    },
  },
  {
    name: 'a disconnected writer that returns',
    findings: { 'writer-refused': 'warning' },
    affects: 'contested',
    async cause(cluster) {
      await cluster.createVolume('contested', '1M');
      const connect = () => NbdClient.connect(cluster.uri('contested', 'n1'));
      await (await connect()).write(0, new Uint8Array(4096));
      await cluster.json('volume', 'disconnect', 'contested');
      const client = await connect();
      await expect(client.write(0, new Uint8Array(4096))).rejects.toThrow();
      return () => client.close();
    },
  },
  {
    name: 'a snapshot of a mount of the previous version',
    findings: { 'snapshot-unsynced': 'warning' },
    affects: 'mounted',
    async cause(cluster) {
      await cluster.createVolume('mounted', '1M');
      await cluster.json('volume', 'label', 'mounted', 'kubernetes/usage=ext4:ReadWriteOnce');
      await cluster.admin('n1').request('openVolume', { name: 'mounted', body: { shared: false } });
      const device = await NbdClient.connect(unixNbdUri(cluster.node('n1').nbdSocket, 'device/mounted'));
      await cluster.json('volume', 'snapshot', 'mounted@unsynced');
      return () => device.close().then(() => cluster.json('volume', 'snapshot', 'mounted@synced'));
    },
  },
  {
    name: 'a front of the previous version',
    findings: { 'front-outdated': 'warning' },
    affects: 'n1',
    async cause(cluster) {
      // That version refuses this table.
      await reconfigure(cluster, 'n1', { files: undefined });
      return (await addFront(cluster, await previousLauncher())).remove;
    },
  },
  {
    name: 'a paused front',
    findings: { 'front-failing': 'critical' },
    affects: 'n1',
    cause: async (cluster) => pauseProcess((await addFront(cluster, LAUNCHER)).pid),
  },
];
