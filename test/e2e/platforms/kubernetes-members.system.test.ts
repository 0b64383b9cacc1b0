/** The processes of the Helm chart's pods, as hosts on loopback addresses, with a stand-in for the Kubernetes API. */

import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { status } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { LATEST_LEVEL } from '../../../src/registry/levels.ts';
import { ownLoopback } from '../../../src/setup/local/ports.ts';
import { block, fails, range, serveDriver } from '../../integrations/csi/driver.ts';
import { ACCOUNT, FakeKubernetes } from '../../integrations/kubernetes/fake-api.ts';
import { longOnly } from '../../support/long-only.ts';
import { waitFor } from '../../support/wait.ts';
import { writeNextVersion } from '../support/next-version.ts';
import { LAUNCHER, run } from '../support/processes.ts';

const TIMEOUT = { timeout: 5 * 60_000 };

class Pod {
  output = '';
  readonly ended: Promise<unknown>;
  private readonly child: ChildProcess;

  constructor(args: readonly string[], environment: object, launcher = LAUNCHER) {
    this.child = spawn(process.execPath, [launcher, 'kubernetes', ...args], {
      env: { ...process.env, ...environment },
      detached: true,
    });
    for (const stream of [this.child.stdout!, this.child.stderr!])
      stream.on('data', (text) => {
        this.output += text;
      });
    this.ended = once(this.child, 'close').then(([code]) => code);
    onTestFinished(() => this.kill());
  }

  async stop(): Promise<void> {
    this.child.kill('SIGTERM');
    await this.ended;
  }

  async kill(): Promise<void> {
    if (this.child.exitCode === null && this.child.signalCode === null) process.kill(-this.child.pid!, 'SIGKILL');
    await this.ended;
  }

  expectOutput(text: string): Promise<void> {
    return waitFor(() => expect(this.output).toContain(text));
  }

  async expectFailure(text: string, code = 4): Promise<void> {
    await this.expectOutput(text);
    expect(await this.ended).toBe(code);
  }
}

/** The host `voter` has the only voter and the controller. */
async function startSite() {
  const fake = await FakeKubernetes.start();
  const home = (host: string) => join(fake.directory, host);
  const socket = (host: string) => join(home(host), 'node/admin.sock');
  const common = (host: string) => [
    `--address=${fake.nodes.get(host)!.address}`,
    `--credentials=${home('credentials')}`,
  ];
  for (const store of ['store', 'empty']) mkdirSync(home(store));
  const network = ownLoopback().replace(/\d+$/, '');
  for (const [index, host] of ['voter', 'worker', 'copy'].entries())
    fake.addNode(host, `${network}${index + 1}`, { 'topology.kubernetes.io/zone': `zone-${host}` });
  const node = (host: string, { mode = 'run', store = 'store', key = '', launcher = LAUNCHER, config = {} } = {}) => {
    const keyFile = key === '' ? undefined : home(key);
    const settings = { ...config, store: { kind: 'file', directory: home(store), sharedDirectory: true, keyFile } };
    const own = [`--host=${host}`, `--data=${home(host)}`, `--admission=${fake.mountToken(host)}`, `--mode=${mode}`];
    const shared = ['--voters=voter', `--settings=${JSON.stringify(settings)}`, `--stop-socket=${home('stop.sock')}`];
    return new Pod(['node', ...common(host), ...own, ...shared], fake.environment, launcher);
  };
  const controller = () =>
    new Pod(
      [
        'members',
        ...common('voter'),
        `--account=${ACCOUNT}`,
        `--admission=${home('controller')}`,
        `--socket=${socket('voter')}`,
      ],
      fake.environment,
    );
  const api = new AdminClient(socket('voter'), systemClock).request;
  /** Resolves to the names of the members, once exactly these hosts have one with a lease. */
  const members = (...hosts: string[]) =>
    waitFor(async () => {
      const { nodes } = await api('clusterStatus');
      expect(nodes.map(({ host, lease }) => lease && host)).toEqual(hosts);
      expect((await api('listHosts')).map(({ host }) => host)).toEqual(hosts);
      return nodes.map(({ name }) => name);
    });
  return { fake, home, node, controller, api, members };
}

it('lets workers join, return as new members and leave, and follows them with the volumes', TIMEOUT, async () => {
  const { fake, home, node, controller, api, members } = await startSite();
  let worker = node('worker');
  await worker.expectOutput('waiting to join the cluster');
  expect(readdirSync(home('store'))).toEqual([]);
  node('voter');
  controller();
  const [, first] = await members('voter', 'worker');
  expect(await api('clusterStatus')).toMatchObject({
    level: LATEST_LEVEL,
    trash: expect.anything(),
    nodes: [{ role: 'voter' }, { name: expect.stringMatching(/^worker-k8s-/), mayVote: false, zone: 'zone-worker' }],
  });

  const driver = await serveDriver(api, 'both', { host: 'voter' });
  onTestFinished(driver.stop);
  const { volume } = await driver.controller.CreateVolume({
    name: 'pvc',
    capacityRange: range(2 ** 20),
    volumeCapabilities: [block()],
  });
  const target = { volumeId: volume!.volumeId, nodeId: 'worker', volumeCapability: block() };
  const published = async () => (await driver.controller.ListVolumes({})).entries[0]!.status!.publishedNodeIds;
  expect(await driver.node.NodeGetInfo()).toMatchObject({ nodeId: 'voter' });
  await driver.controller.ControllerPublishVolume(target);
  expect(await published()).toEqual(['worker']);

  // The next pod waits for the previous one, and needs no Kubernetes.
  fake.failure = 503;
  const next = node('worker');
  await next.expectOutput('waiting for the previous pod');
  await worker.stop();
  await next.expectOutput('"msg":"ready"');
  fake.failure = null;
  expect(await members('voter', 'worker')).toContain(first);
  await next.kill();
  await waitFor(() => fails(driver.controller.ControllerPublishVolume(target), status.UNAVAILABLE, 'is down'));

  // A machine image has the directory of another host.
  cpSync(home('worker'), home('copy'), { recursive: true, filter: (path) => !path.endsWith('.sock') });
  const copy = node('copy');
  await copy.expectOutput('joined the cluster');
  await copy.kill();
  fake.nodes.delete('copy');

  rmSync(home('worker'), { recursive: true });
  worker = node('worker');
  const [, second] = await members('voter', 'worker');
  expect(second).not.toBe(first);
  expect(await published()).toEqual([]);
  await driver.controller.ControllerPublishVolume(target);
  expect((await api('volumeInfo', { name: 'pvc' })).hold.nodes).toEqual([second]);
  await driver.controller.ControllerUnpublishVolume({ ...target, nodeId: 'voter' });
  expect(await published()).toEqual(['worker']);
  await driver.controller.ControllerUnpublishVolume(target);
  expect(await published()).toEqual([]);

  await api('removeNode', { node: second! });
  expect(await worker.ended).toBe(1);
  node('worker');
  expect(await members('voter', 'worker')).not.toContain(second);
  expect(existsSync(join(home('worker'), 'former/removed'))).toBe(true);
});

longOnly(it)(
  'creates no second cluster when the state or the store is missing, and restores the first',
  TIMEOUT,
  async () => {
    const { fake, home, node, api, members } = await startSite();
    const founder = node('voter');
    const [lost] = await members('voter');
    // kubelet sets this label when the CSI driver registers. This Node is on the second page of the list.
    const { clusterId } = await api('identity');
    fake.nodes.get('copy')!.labels = { 'csi.archipelago/cluster': clusterId };
    await waitFor(() => expect(existsSync(join(home('voter'), 'node/init-unfinished'))).toBe(false));
    await api('createVolume', { body: { name: 'kept', size: 2 ** 20 } });
    expect(await node('voter', { mode: 'check' }).ended).toBe(0);
    await node('voter', { mode: 'check', store: 'empty' }).expectFailure('the store has no cluster');
    writeFileSync(home('key'), 'a key for a plain store');
    await node('voter', { mode: 'check', key: 'key' }).expectFailure('is not encrypted');
    await node('worker', { key: 'key' }).expectFailure('is not encrypted');
    await founder.stop();
    const superblock = readFileSync(home('store/superblock'), 'utf8');

    rmSync(home('voter'), { recursive: true });
    const unmounted = () => node('voter', { store: 'empty' });
    await unmounted().expectFailure(`the store has no cluster, but the Node copy belongs to the cluster ${clusterId}`);
    fake.forbiddenPath = '/api/v1/nodes';
    await unmounted().expectFailure('refused: planned 403', 5);
    fake.forbiddenPath = null;
    expect(readdirSync(home('empty'))).toEqual([]);

    const waiting = node('voter');
    await waiting.expectOutput('archipelago cluster restore');
    await waiting.stop();
    expect(readFileSync(home('store/superblock'), 'utf8')).toBe(superblock);

    const paused = node('voter', { mode: 'pause' });
    await paused.expectOutput('the release is paused');
    await run(process.execPath, [LAUNCHER, ...JSON.parse(paused.output).recovery.split(' ').slice(1)]);
    expect(await node('voter', { mode: 'check' }).ended).toBe(0);
    await paused.stop();
    node('voter');
    expect(await members('voter')).not.toContain(lost);
    expect(await api('listVolumes', {})).toMatchObject([{ name: 'kept' }]);
  },
);

longOnly(it)('creates an encrypted store, and joins, upgrades and restores only with its key', TIMEOUT, async () => {
  const { home, node, controller, api, members } = await startSite();
  const key = 'right';
  for (const name of [key, 'wrong']) writeFileSync(home(name), randomBytes(32).toString('base64'));
  writeFileSync(home('blank'), '\n');
  await node('voter', { key: 'blank' }).expectFailure('is empty', 2);
  expect(readdirSync(home('store'))).toEqual([]);
  const founder = node('voter', { key });
  await founder.expectOutput('if the key is lost');
  const admission = controller();
  await members('voter');
  await waitFor(() => expect(existsSync(join(home('voter'), 'node/init-unfinished'))).toBe(false));
  await api('createVolume', { body: { name: 'kept', size: 2 ** 20 } });

  const expectRefusals = async (host: string, mode: string) => {
    await node(host, { mode }).expectFailure('store.encryption.secret');
    await node(host, { mode, key: 'wrong' }).expectFailure('opens no key slot');
  };
  await expectRefusals('voter', 'check');
  expect(await node('voter', { mode: 'check', key }).ended).toBe(0);
  await expectRefusals('worker', 'run');
  await node('worker', { key: 'missing' }).expectFailure('there is no file', 3);
  expect(existsSync(join(home('worker'), 'node'))).toBe(false);
  await members('voter');
  const worker = node('worker', { key });
  const nodes = await members('voter', 'worker');
  await waitFor(async () => expect(await api('listStoreKeys')).toMatchObject({ slots: [{ nodes }], problems: [] }));
  await worker.stop();
  await node('worker').expectFailure('is encrypted, but the chart has no key');
  await node('worker', { key: 'wrong' }).expectFailure('opens no key slot', 1);

  await admission.kill();
  await founder.stop();
  rmSync(home('voter'), { recursive: true });
  expect(await node('voter', { mode: 'check', key }).ended).toBe(0);
  await expectRefusals('voter', 'pause');
  const paused = node('voter', { mode: 'pause', key });
  await paused.expectOutput('the release is paused');
  await run(process.execPath, [LAUNCHER, ...JSON.parse(paused.output).recovery.split(' ').slice(1)]);
  await paused.stop();
  node('voter', { key });
  expect(await members('voter')).not.toContain(nodes[0]);
  expect(await api('listVolumes', {})).toMatchObject([{ name: 'kept' }]);
});

longOnly(it)(
  'lets a later version return to this one until its upgrade is finished, also without a node',
  TIMEOUT,
  async () => {
    const { fake, home, node, api, members } = await startSite();
    writeNextVersion(home('next'));
    for (const name of ['node_modules', 'build']) symlinkSync(resolve(name), join(home('next'), name));
    const launcher = home('next/bin/archipelago.js');
    const config = { http: { listen: `${fake.nodes.get('voter')!.address}:7003` } };
    const check = (host = 'voter') => node(host, { mode: 'check', config: host === 'voter' ? config : {} });
    let voter = node('voter');
    await members('voter');
    await waitFor(() => expect(existsSync(join(home('voter'), 'node/init-unfinished'))).toBe(false));
    await voter.stop();
    expect(await check().ended, 'with the level of the registry backup').toBe(0);

    voter = node('voter', { launcher, config });
    await members('voter');
    const file = join(home('voter'), 'node/node.toml');
    writeFileSync(file, `laterKey = true\n${readFileSync(file, 'utf8')}`);
    expect(await check().ended).toBe(0);

    await api('finishUpgrade');
    const refusal = `the cluster is at feature level ${LATEST_LEVEL + 1}`;
    await check().expectFailure(refusal, 1);
    // This host is about to become a voter, and has no member. The registry backup follows the level with a delay.
    await waitFor(async () => expect(await check('copy').ended).toBe(1));
    await voter.kill();
    await check().expectFailure(refusal, 1);
    expect(await node('voter', { mode: 'check', launcher }).ended).toBe(0);

    rmSync(home('store/registry'), { recursive: true });
    await check().expectFailure('the feature level is unknown', 5);
  },
);

longOnly(it)('lets an upgrade repair an installation that has found a port in use', TIMEOUT, async () => {
  const { fake, home, node, members } = await startSite();
  const { address } = fake.nodes.get('voter')!;
  const other = createServer().listen(7003, address);
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  const failed = node('voter', { config: { http: { listen: `${address}:7003` } } });
  expect(await failed.ended, failed.output).not.toBe(0);

  const check = node('voter', { mode: 'check' });
  expect(await check.ended, check.output).toBe(0);
  node('voter');
  await members('voter');
  await waitFor(() => expect(existsSync(join(home('voter'), 'node/init-unfinished'))).toBe(false));
  await node('voter', { mode: 'check', store: 'empty' }).expectFailure('the store has no cluster');
});
