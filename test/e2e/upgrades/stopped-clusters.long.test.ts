/** Version 0.5.0 could log entries that it cannot apply. This version starts on those logs, and loses nothing. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { silentLog } from '../../../src/base/index.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { LevelStorage } from '../../../src/raft/storage/level-storage.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const MAX = Number.MAX_SAFE_INTEGER;

const startPrevious = async () =>
  startCluster({ nodes: 1, launcher: join(await earlierVersion(5), 'bin/archipelago.js'), store: 'file' });

/** A cycle fails while the index process is starting. */
const collectGarbage = (cluster: Cluster) =>
  eventually('garbage collection succeeds', async () => (await cluster.cli(['gc', 'run'])).status === 0);

async function upgradeAfter(cluster: Cluster, failure: string): Promise<void> {
  const { log } = nodePaths(cluster.directory, 'n1');
  await eventually(`version 0.5.0 logs '${failure}'`, async () => readFileSync(log, 'utf8').includes(failure));
  await cluster.killAll();
  cluster.launcher = LAUNCHER;
  await cluster.up();
}

/** The node must be stopped. */
async function setFreedBytes(cluster: Cluster, bytes: number): Promise<void> {
  const directory = join(cluster.directory, 'n1/raft');
  const storage = await LevelStorage.open({ id: 'n1', directory, bootstrap: [], log: silentLog });
  const changes = new Map<string, Uint8Array>();
  for (const { key, value } of await storage.readState())
    if (key === 'u/g')
      changes.set(key, Buffer.from(`${Buffer.from(value)}`.replace(/(?<="totals".*Bytes":)\d+/, `${bytes}`)));
  await storage.write({
    applied: { changes, at: storage['meta'].applied },
    entries: [],
    hardState: null,
    compactTo: null,
  });
  await storage.close();
}

requireTools(['qemu-io'])('a cluster that version 0.5.0 has stopped', () => {
  daemonTest('starts after GC has freed 8 PiB', async () => {
    const cluster = await startPrevious();
    for (const name of ['kept', 'removed']) {
      await cluster.createVolume(name, '8M');
      await qemuIo(cluster.uri(name, 'n1'), 'write -P 0x11 0 1M');
    }
    await collectGarbage(cluster);
    await cluster.down();
    await setFreedBytes(cluster, MAX - (1 << 19));
    await cluster.up();
    await cluster.cli(['volume', 'rm', 'removed', '--permanent']);
    await upgradeAfter(cluster, 'collection entry to encode is malformed');
    await collectGarbage(cluster);
    expect(await cluster.json('gc', 'status')).toMatchObject({ freedBytes: MAX });
    await qemuIo(cluster.uri('kept', 'n1'), 'read -P 0x11 0 1M');
  });

  daemonTest('serves its objects after an overlong account name, without a repair', async () => {
    const cluster = await startPrevious();
    const service = await serveObjects(cluster, 'box');
    const body = Buffer.from('content');
    const upload = await requestObject(service, 0, 'box/kept', { method: 'PUT', body, timeoutMs: 60_000 });
    expect(upload).toMatchObject({ status: 201 });
    const { key } = await cluster.json<{ key: string }>('account', 'create', 'portal', '--operator');
    const login = await fetch(service.authUrls[0]!, { headers: { 'x-auth-user': 'portal:admin', 'x-auth-key': key } });
    const storageUrls = [service.storageUrls[0] + 'o'.repeat(5000)];
    const portal = { ...service, storageUrls, token: login.headers.get('x-auth-token')! };
    const createOverlong = () => requestObject(portal, 0, 'box', { method: 'PUT', timeoutMs: 60_000 });
    await createOverlong();
    await upgradeAfter(cluster, 'journal is malformed');
    const download = () =>
      eventually('the gateway responds', async () => {
        const response = await requestObject(service, 0, 'box/kept', { method: 'GET', timeoutMs: 60_000 });
        return typeof response !== 'string' && response.status !== 503 && response;
      });
    expect(await download()).toMatchObject({ status: 200, body });
    expect(await createOverlong()).toMatchObject({ status: 400 });
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
    await collectGarbage(cluster);
    expect(await download()).toMatchObject({ status: 200, body });
    expect(await cluster.status()).toMatchObject({ objectIndex: { state: 'serving' } });
  });
});
