/**
 * The longest time for which each request blocks a control process whose registry has 100,000 snapshots.
 *
 * `ours` is the CPU time of the longest turn of the event loop, and `peer` its upper limit. Argument: `--snapshots N`.
 */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Cluster, startCluster } from '../chaos/process/cluster.ts';
import { RawAdminClient } from '../chaos/process/raw-admin.ts';
import { sleep } from '../chaos/process/wait.ts';
import type { ScrubView } from '../src/api/admin.ts';
import { assert, retryUntil } from '../src/base/index.ts';
import { systemClock } from '../src/daemon/clock.ts';
import { loadConfig, type NodeConfig } from '../src/daemon/config.ts';
import type { BenchResult } from './main.ts';
import { fill } from './snapshots/fill.ts';
import { interruptible } from './support/interruptible.ts';
import { ObjectClient } from './support/objects/client.ts';

const LIMIT_MS = 50;
const PATIENT = { timeoutMs: 120_000 };
const READS = [
  'cluster',
  'cluster/summary',
  'cluster/backup',
  'accounts',
  'gc',
  'scrub',
  'load',
  'jobs',
  'events/recent',
  'diagnostics',
  'volumes',
  'volumes?limit=100&offset=90000',
  'volumes?label=disk=vm7',
  'volumes?origin=golden',
  'volumes?account=demo&fields=name',
  'volumes?kind=volume&sort=last-backup&limit=100&fields=children,coverage',
  'volumes?kind=volume&sort=allocated&limit=100',
  'volumes?internal=exclude&sort=created&limit=100',
  'volume-count?without=backup',
  'volume-count?search=nothing',
  'volumes/vm7',
  'volumes/vm7/family',
  'volumes/vm7@0/diff?to=vm7@1',
  'volumes/vm7@0/diff?to=vm7',
  'usage',
  'usage/totals?by=label:disk',
];

/** `prepare` is not measured. */
type Step = readonly [name: string, run: () => Promise<unknown>, prepare?: () => Promise<unknown>];

export function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: { snapshots: { type: 'string', default: '100000' } } });
  const snapshots = Number(values.snapshots);
  return interruptible(async ({ atEnd, signal }) => {
    const cluster = await startCluster(atEnd, '--nodes', '1');
    const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'demo');
    await cluster.createVolume('image', '1G');
    await cluster.admin('n1').call('POST', '/v1/volumes/image/snapshot', { name: 'golden' });
    await cluster.terminate('n1');
    await fill(configOf(cluster, 'n1'), snapshots, 'demo');
    const probeFile = join(cluster.directory, 'stalls');
    await startProbed(cluster, 'n1', probeFile);
    await whenReady(cluster, 'n1');
    const client = new ObjectClient(1);
    await client.signInWhenUp(authUrl, 'demo:admin', key);
    const results: BenchResult[] = [];
    const steps = [...requests(cluster, client, snapshots), ...transfers(cluster, probeFile), ...losses(cluster)];
    for (const [name, step, prepare] of steps) {
      signal.throwIfAborted();
      await prepare?.();
      writeFileSync(probeFile, '');
      await step();
      // The probe reports a turn after its end.
      await sleep(50);
      const ours = Math.round(Math.max(0, ...readFileSync(probeFile, 'utf8').split('\n').map(Number)));
      process.stdout.write(`${name.padEnd(45)} ${ours} ms\n`);
      results.push({ case: name, ours, peer: LIMIT_MS, ratio: ours / LIMIT_MS, unit: 'ms of CPU' });
    }
    return results;
  });
}

function requests(cluster: Cluster, client: ObjectClient, snapshots: number): Step[] {
  const admin = cluster.admin('n1');
  const post = (path: string, body: object) => admin.call('POST', `/v1/${path}`, body, PATIENT);
  return [
    ...READS.map((path): Step => [`GET /v1/${path}`, () => admin.call('GET', `/v1/${path}`, undefined, PATIENT)]),
    ['volume du', () => cluster.json('volume', 'du')],
    ['volume ls', () => cluster.json('volume', 'ls')],
    ['a scrape', () => scrape(cluster.node('n1').adminSocket)],
    [
      'HEAD of an account',
      async () => {
        const { headers } = await client.ask('HEAD', 'snapshots');
        assert(Number(headers['x-container-object-count']) === snapshots, 'the account has all snapshots');
        await client.ask('HEAD', '');
      },
    ],
    ['GET of the container of snapshots', () => client.ask('GET', 'snapshots?limit=100')],
    ['a scrub', () => scrub(cluster)],
    ['the event stream with all feeds', () => followEvents(cluster.node('n1').adminSocket)],
    ['a snapshot', () => post('volumes/vm7/snapshot', { name: 'new' })],
    ['a clone', () => post('snapshots/new/clone', { name: 'clone' })],
    ['a rename', () => post('volumes/clone/rename', { name: 'renamed' })],
    ['a removal', () => admin.call('DELETE', '/v1/volumes/new', undefined, PATIENT)],
  ];
}

function transfers(cluster: Cluster, probeFile: string): Step[] {
  return [
    [
      'a restart of the data process',
      async () => {
        const pid = await cluster.killData('n1');
        await until(cluster, 'a data process starts', async () => ![null, pid].includes(cluster.dataPid('n1')));
        await whenReady(cluster, 'n1');
      },
    ],
    [
      'a Raft snapshot, at both ends',
      async () => {
        const { token } = await cluster.json<{ token: string }>('cluster', 'invite');
        await cluster.json('cluster', 'join', token, '--name', 'n2');
        // The cluster must keep its quorum when this node is killed.
        const file = join(cluster.directory, 'n2/node.toml');
        writeFileSync(file, `voter = false\n${readFileSync(file, 'utf8')}`);
        await startProbed(cluster, 'n2', probeFile);
        await whenReady(cluster, 'n2');
      },
    ],
  ];
}

function losses(cluster: Cluster): Step[] {
  const admin = cluster.admin('n1');
  return [
    [
      'the removal of an expired node',
      () => admin.call('DELETE', '/v1/nodes/n2?force=true', undefined, PATIENT),
      async () => {
        await cluster.migrate('vm8', 'n2');
        await cluster.kill('n2');
        await until(cluster, 'n2 has expired', async () => (await cluster.info('vm8', 'n1')).owner === null);
      },
    ],
    [
      'gc adopt',
      async () => {
        const { copy } = await admin.request('adopt', { body: {} }, PATIENT);
        assert(copy !== null, 'the adoption has read a registry backup');
      },
      async () => {
        await cluster.kill('n1');
        await cluster.json('node', 'recover', '--config', join(cluster.directory, 'n1/node.toml'), '--i-accept-loss');
        await cluster.start('n1');
        await whenReady(cluster, 'n1');
      },
    ],
  ];
}

async function scrub(cluster: Cluster): Promise<void> {
  const admin = cluster.admin('n1');
  await admin.call('POST', '/v1/scrub', undefined, PATIENT);
  await until(cluster, 'the scrub ends', async () => (await admin.call<ScrubView>('GET', '/v1/scrub')).last !== null);
}

/** Ends when each feed has sent a message. */
async function followEvents(socketPath: string): Promise<void> {
  const feeds = ['cluster', 'load', 'jobs'];
  const request = get({ socketPath, path: `/v1/events?include=${feeds}` });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  let text = '';
  for await (const chunk of response) {
    text += chunk;
    if (feeds.every((feed) => text.includes(`event: ${feed}\n`))) return;
  }
  throw new Error(`the event stream has ended early: ${text}`);
}

async function until(cluster: Cluster, what: string, isDone: () => Promise<boolean>): Promise<void> {
  if (await retryUntil({ clock: systemClock, intervalMs: 200, ...PATIENT }, isDone)) return;
  throw new Error(`timed out waiting until ${what}\n${cluster.logTails()}`);
}

function whenReady(cluster: Cluster, node: string): Promise<void> {
  const admin = new RawAdminClient(configOf(cluster, node).http.socket, systemClock);
  const isReady = () =>
    admin.call('GET', '/readyz').then(
      () => true,
      () => false,
    );
  return until(cluster, `node ${node} has a lease`, isReady);
}

function configOf({ directory }: Cluster, node: string): NodeConfig {
  return loadConfig(join(directory, node, 'node.toml'));
}

function startProbed(cluster: Cluster, node: string, file: string): Promise<void> {
  const socket = configOf(cluster, node).http.socket;
  const probe = new URL(`snapshots/probe.ts?${new URLSearchParams({ file, socket })}`, import.meta.url);
  cluster.surroundings.set(node, ['env', `NODE_OPTIONS=--import=${probe}`]);
  return cluster.start(node);
}

async function scrape(socketPath: string): Promise<void> {
  const [response] = (await once(get({ socketPath, path: '/metrics' }), 'response')) as [IncomingMessage];
  assert(response.statusCode === 200, 'the scrape succeeds');
  await once(response.resume(), 'end');
}
