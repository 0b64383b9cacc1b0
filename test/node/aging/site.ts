/** A simulated site whose days are all alike: each removes as much as it creates, under new names. */

import { completion, elementsOf, md5 } from '../../../chaos/process/s3-requests.ts';
import { quietCommand } from '../../../chaos/sim/model/backups/commands.ts';
import { BackupProcess } from '../../../chaos/sim/model/backups/process.ts';
import { bytesOf } from '../../../chaos/sim/model/cells.ts';
import { withDevice } from '../../../chaos/sim/model/checks.ts';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { ACCOUNT } from '../../../chaos/sim/model/cluster/gateway.ts';
import { collect, raiseLevel } from '../../../chaos/sim/model/operations/maintenance.ts';
import { Run } from '../../../chaos/sim/model/run.ts';
import { submit } from '../../../chaos/sim/ownership/io.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { createBackup } from '../../../src/backup/create/create.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { restoreBackup } from '../../../src/backup/restore.ts';
import { createSiteBackup } from '../../../src/backup/site/create.ts';
import { removeWithParts } from '../../../src/backup/site/retention.ts';
import { assert } from '../../../src/base/index.ts';
import { blockHash } from '../../../src/objects/core/hashes.ts';
import { IO_READ, IO_WRITE } from '../../../src/volume/index.ts';

const DAY_MS = 86_400_000;
const SIZE = 128 << 10;
const CHUNK_SIZE = 64 << 10;
const LABELS = { tier: 'gold' };
/** A backup is killed before each of these requests. */
const KILL_POINTS = ['write pending', 'write manifests', 'remove pending'];

export class AgingSite {
  readonly cluster = new Cluster({ collectsByItself: false, isAged: true });
  readonly run = new Run(this.cluster);
  day = 0;

  readonly api: AdminRequest = (name, ...rest) => this.run.succeed(this.node('n1').admin.request(name, ...rest));

  async start(): Promise<void> {
    const { api, run } = this;
    for (const name of ['n1', 'n2', 'n3']) await run.succeed(this.cluster.start(name));
    await raiseLevel(run);
    await api('setTrashRetention', { body: { retentionMs: 60_000 } });
    await api('createVolume', { body: { name: 'scheduled', size: SIZE, labels: LABELS } });
    await api('createSchedule', { body: { name: 'daily', labels: LABELS, cron: '@daily', keep: 2 } });
    await api('createVolume', { body: { name: 'attached', size: SIZE } });
    await run.succeed(this.node('n2').data.devices.attach('attached'));
    await this.swift('PUT', '/files');
  }

  async liveUntil(lastDay: number): Promise<void> {
    while (this.day < lastDay) {
      this.day++;
      await this.useVolumes();
      await this.useObjects();
      await this.backUp();
      await this.loseNode();
      await this.passNight();
    }
  }

  private async useVolumes(): Promise<void> {
    const { api, day } = this;
    const [name, snapshot, clone] = [`disk${day}`, `snapshot${day}`, `clone${day}`];
    await api('createVolume', { body: { name, size: SIZE, labels: { [name]: name } } });
    for (const volume of [name, 'scheduled', 'attached']) await this.access(volume, IO_WRITE);
    await api('snapshotVolume', { name, body: { name: snapshot } });
    await this.access(snapshot, IO_READ);
    await api('cloneSnapshot', { name: snapshot, body: { name: clone } });
    await api('limitVolume', { name: clone, body: { iops: 1000 } });
    await api('openVolume', { name: clone, body: { shared: true } });
    await this.access(clone, IO_WRITE);
    await api('closeVolume', { name: clone });
    for (const to of ['n2', 'n1']) await api('migrateVolume', { name, body: { to } });
    await api('snapshotGroup', { body: { suffix: 'group', volumes: [name, clone] } });
    await api('revertVolume', { name, body: { snapshot } });
    await api('resizeVolume', { name, body: { size: SIZE / 2, shrink: true } });
    await api('disconnectClients', { name, body: {} });
    await api('checkVolume', { name });
    await this.swift('PUT', '/files/copy', { 'x-copy-from': `/snapshots/${snapshot}` });
    await this.swift('GET', '/files/copy?hashmap&format=json');
    for (const each of [name, clone]) await api('removeVolume', { name: each });
    for (const each of [snapshot, `${name}@group`, `${clone}@group`]) await this.purge(each);
  }

  private async useObjects(): Promise<void> {
    const { api, day } = this;
    const container = `/day${day}`;
    await this.swift('PUT', container);
    const shared = { 'x-object-public': 'true', 'x-object-sharing': `read=tenant${day}` };
    await this.swift('PUT', `${container}/image`, shared, this.newBytes(SIZE));
    await api('cloneFile', { body: { file: `/${ACCOUNT}${container}/image`, name: `vm${day}`, format: 'raw' } });
    await this.access(`vm${day}`, IO_WRITE);
    await this.purge(`vm${day}`);
    await this.swift('DELETE', `${container}/image`);
    await this.swift('DELETE', container);
    await this.swift('PUT', `/files/expiring${day}`, { ...shared, 'x-delete-after': '3600' }, this.newBytes(512));
    await this.uploadByHashmap('synced', true);
    await this.uploadByHashmap(`abandoned${day}`, false);
    await this.uploadInParts();
  }

  private async uploadByHashmap(name: string, finishes: boolean): Promise<void> {
    const block = this.newBytes(SIZE);
    const hashmap = Buffer.from(JSON.stringify({ bytes: SIZE, hashes: [blockHash(block)] }));
    await this.run.succeed(this.node('n1').gateway.request('PUT', `/files/${name}?hashmap`, {}, hashmap));
    await this.swift('POST', '/files?update', { 'content-type': 'application/octet-stream' }, block);
    if (finishes) await this.swift('PUT', `/files/${name}?hashmap`, {}, hashmap);
  }

  private async uploadInParts(): Promise<void> {
    const send = async (method: string, query: string, body: Buffer = Buffer.alloc(0)) => {
      const call = { method, path: `/files/parts?${query}`, body };
      const response = await this.run.succeed(this.node('n2').gateway.requestS3(call));
      assert(response.status < 300, `${method} ${query}: ${response.body}`);
      return response.body;
    };
    const upload = `uploadId=${encodeURIComponent(elementsOf(await send('POST', 'uploads'), 'UploadId')[0]!)}`;
    const part = this.newBytes(512);
    for (const number of [1, 2]) await send('PUT', `${upload}&partNumber=${number}`, part);
    await send('POST', upload, completion([md5(part)], 1));
  }

  private async backUp(): Promise<void> {
    const { run } = this;
    const { backups, ok, failures } = await quietCommand(run, (context) =>
      createSiteBackup({ chunkSize: CHUNK_SIZE }, context),
    );
    assert(ok, JSON.stringify(failures));
    await quietCommand(run, (context) => restoreBackup({ id: backups[0]!.id, name: 'restored' }, context));
    await this.purge('restored');
    for (const point of KILL_POINTS) await this.killBackup(point);
    await quietCommand(run, async (context) => {
      const { headers } = await listHeaders(context);
      const old = headers.filter(({ createdAt }) => context.clock.wallMs() - Date.parse(createdAt) > DAY_MS / 2);
      const ids = old.flatMap(({ id, part }) => (part === undefined || part === 'catalog' ? id : []));
      return removeWithParts(ids, context);
    });
  }

  private async killBackup(point: string): Promise<void> {
    await this.access('scheduled', IO_WRITE);
    const process = new BackupProcess(this.run);
    process.suspendsAt = (request) => request.startsWith(point);
    void process.start((context) => createBackup({ volume: 'scheduled' }, context));
    await this.run.succeed(process.suspension.promise);
    process.kill();
  }

  /** The other nodes never restart. */
  private async loseNode(): Promise<void> {
    const { cluster } = this;
    await this.api('migrateVolume', { name: 'attached', body: { to: 'n3' } });
    await this.access('attached', IO_WRITE);
    cluster.elect('n3');
    await this.run.succeed(cluster.restart('n3'));
    cluster.elect('n1');
    await this.access('attached', IO_WRITE);
  }

  /** The nodes pause for most of the night, which saves the simulation their periodic work. */
  private async passNight(): Promise<void> {
    const { time, nodes } = this.cluster;
    await this.api('startScrub');
    await time.pass(120_000);
    const nightMs = this.day * DAY_MS - time.scheduler.nowMs;
    for (const node of nodes.values()) node['host'].pause(nightMs);
    await time.pass(nightMs + 120_000);
    await collect(this.run, false);
  }

  /** Sends one request through each node that never restarts, so that at least one is forwarded. */
  private async access(name: string, kind: typeof IO_READ | typeof IO_WRITE): Promise<void> {
    const record = this.run.registry.byName(name)!;
    for (const node of ['n1', 'n2'])
      await this.run.succeed(
        withDevice(this.node(node), record, (device) => submit(device, kind, 0, this.newBytes(512))),
      );
  }

  private async swift(method: string, path: string, headers = {}, content?: Buffer<ArrayBuffer>): Promise<void> {
    const { status, body } = await this.run.succeed(this.node('n1').gateway.request(method, path, headers, content));
    assert(status < 300, `${method} ${path}: ${status} ${body}`);
  }

  private purge(name: string): Promise<unknown> {
    return this.api('removeVolume', { name, query: { permanent: true } });
  }

  private newBytes(length: number): Buffer<ArrayBuffer> {
    return Buffer.alloc(length, bytesOf(this.run.uniqueNumber()));
  }

  private node(name: string) {
    return this.cluster.nodes.get(name)!;
  }
}
