/** What real nodes report about themselves while their parts fail and recover. */
import { once } from 'node:events';
import { appendFileSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { ClusterView } from '../../../src/api/admin.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { VERSION } from '../../../src/daemon/version.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { createCertificate } from '../../sockets/certificate.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd } from '../support/processes.ts';

const POLLING = { timeout: 90_000, interval: 500 };

const statusAt = (cluster: Cluster, node = 'n1') => cluster.admin(node).call<ClusterView>('GET', '/v1/cluster');
const probesOf = (cluster: Cluster) => expect.poll(async () => (await statusAt(cluster)).nodes[0]!.probes, POLLING);

daemonTest('a node reports its processes, certificates and store', async () => {
  const cluster = await startCluster({ nodes: 1, store: 'file' });
  const reports = (probes: object) => probesOf(cluster).toMatchObject(probes);
  await reports({ front: { state: 'embedded' }, gateway: { state: 'off' }, store: { state: 'ok' }, certificates: [] });
  await cluster.down();
  const path = (name: string) => join(cluster.directory, 'n1', name);
  const install = (year: number) => {
    const pair = createCertificate(['test'], { validTo: `${year - 2000}0101000000Z` });
    for (const [name, content] of Object.entries(pair)) writeFileSync(path(name), content);
    const expiresAt = `${year}-01-01T00:00:00.000Z`;
    return ['http', 'nbd', 'nbd', 'objects'].map((listener) => ({ listener, expiresAt }));
  };
  const certificates = install(2040);
  const { host, port } = loadConfig(path('node.toml')).objects!;
  const tls = 'cert = "cert"\nkey = "key"\n';
  const [withoutNbd] = readFileSync(path('node.toml'), 'utf8').split('\n[nbd]');
  writeFileSync(path('token'), 'secret', { mode: 0o600 });
  writeFileSync(path('node.toml'), withoutNbd!.replace('[objects]\n', `[objects]\nprocesses = 2\n${tls}`));
  appendFileSync(path('node.toml'), `\n[http]\nlisten = "${host}:19999"\ntokenFile = "token"\n${tls}`);
  appendFileSync(path('node.toml'), `\n[nbd]\nlisten = "${host}:19989"\nclientCa = "cert"\n${tls}`);
  await cluster.startFront('n1');
  await cluster.up();

  const occupant = createServer().listen(port, host);
  atTestEnd(() => occupant.close());
  await once(occupant, 'listening');
  await cluster.json('account', 'create', 'demo');
  await reports({ gateway: { state: 'cannot-listen', error: expect.stringContaining('is in use') } });
  occupant.close();
  const serving = {
    gateway: { state: 'serving', servingProcesses: 2, url: `https://${host}:${port}` },
    front: { state: 'serving', version: VERSION, outdated: false },
    dataProcess: { state: 'serving' },
    store: { state: 'ok', availableBytes: expect.any(Number) },
  };
  await reports({ ...serving, certificates });

  const dataPid = cluster.dataPid('n1')!;
  const frontPid = Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${dataPid}/status`, 'latin1'))![1]);
  const pids = [cluster.filesPid('n1')!, dataPid, frontPid];
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  const hung = { state: 'hung' };
  await reports({ gateway: { ...hung, servingProcesses: 1 }, front: hung, dataProcess: hung });
  for (const pid of pids) process.kill(pid, 'SIGCONT');
  await reports(serving);

  rmSync(path('key'));
  const error = expect.stringContaining('ENOENT');
  await reports({ certificates: [{ ...certificates[0], error }, { error }, { kind: 'ca' }, { error }] });
  process.kill(pids[0]!, 'SIGKILL');
  await reports({ gateway: { state: 'crash-looping', servingProcesses: 1, error } });
  await reports({ ...serving, certificates: install(2041) });

  const { location } = (await statusAt(cluster)).store;
  renameSync(location, `${location}.away`);
  await reports({ store: { state: 'failing' } });
  renameSync(`${location}.away`, location);
  await reports(serving);
});

daemonTest('a cluster reports its hosts, its object index and the nodes that are down', async () => {
  const cluster = await startCluster({ store: 'file' });
  const indexIs = (state: string) =>
    expect.poll(async () => (await statusAt(cluster, 'n3')).objectIndex, POLLING).toMatchObject({ state });
  await indexIs('unused');
  const account = await objectAccount(cluster);
  await probesOf(cluster).toSatisfy((probes) => probes!.gateway.requestsPerSecond! > 0);
  await indexIs('serving');
  // The index has no header before its first checkpoint.
  await cluster.json('gc', 'run', '--now');
  const headers = filesBelow(`${(await statusAt(cluster)).store.location}/volumes`);
  for (const path of headers) if (path.endsWith('/header')) rmSync(path);
  expect((await cluster.cli(['objects', 'check'], { via: 'n2' })).stdout).toContain('"ok":false');
  await indexIs('damaged');
  await cluster.jsonVia('n1', 'objects', 'repair', '--i-accept-loss');
  expect(await account.status('HEAD', 'box')).toBe(204);
  await indexIs('serving');

  await cluster.createVolume('disk', '1M');
  const client = await NbdClient.connect(cluster.uri('disk', 'n2'));
  await expect.poll(() => cluster.info('disk'), POLLING).toMatchObject({ attached: [{ host: hostname() }] });
  await client.close();
  await cluster.admin('n1').call('POST', '/v1/volumes/disk/snapshot', { name: 'monday' });
  // `up` has created a volume too.
  expect(await statusAt(cluster)).toMatchObject({ volumes: 3, snapshots: 1 });

  const leader = (await cluster.leaderOf(cluster.names))!;
  const other = cluster.names.find((name) => name !== leader)!;
  const leaderView = async () => (await statusAt(cluster, other)).nodes.find(({ name }) => name === leader);
  const down = { up: false, host: hostname(), address: expect.stringMatching(/^127\.[\d.]+:\d+$/) };
  cluster.signal(leader, 'SIGSTOP');
  expect(await leaderView()).toMatchObject(down);
  cluster.signal(leader, 'SIGCONT');
  await expect.poll(leaderView, POLLING).toMatchObject({ up: true, lease: true });
  await cluster.kill(leader);
  await expect.poll(leaderView, POLLING).toMatchObject(down);
});
