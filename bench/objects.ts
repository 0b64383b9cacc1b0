/**
 * Object requests per second and server CPU time per request, compared with Swift or the Ceph Object Gateway.
 *
 * The peer is OpenStack Swift with one replica on the same disk (`apt-get install python3-swift memcached`). With
 * `--store rados` it is radosgw (`apt-get install radosgw`) on the same Ceph cluster, whose CPU time counts for the
 * system under test. CPU time excludes idle use. Each case runs for `--seconds` (3) on each system, `--turns` (3)
 * times, and the results are those of the median pair. 16 requests are in flight, or 2 large ones. `--only NAME` runs
 * the cases whose names contain NAME.
 *
 * With `--against FOLDER` the peer is another installed checkout of Archipelago, on the file store. Every measured PUT
 * has new content in each block, so deduplication saves nothing.
 *
 * Two cases run alone. `--only growth` measures an index entry, a PUT, a listing and the index process's memory at
 * 10,000, 100,000 and 1,000,000 objects, and takes minutes. `--only disks` measures a guest's p99 latency while 1,000
 * slow clients, 64 uploaders and one client that lists use its node, and while they use another cluster.
 */
import { randomBytes, randomFillSync } from 'node:crypto';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { startCeph, stopCeph } from '../chaos/ceph/cluster.ts';
import { forEachBounded } from '../src/base/index.ts';
import { groupMembers } from '../src/node/local/processes.ts';
import type { BenchResult } from './main.ts';
import { cpuSeconds } from './support/cpu.ts';
import { type Bar, figure, middlePair, type Pair } from './support/figures.ts';
import { ObjectClient } from './support/objects/client.ts';
import { disks } from './support/objects/disks.ts';
import { growth } from './support/objects/growth.ts';
import { ACCOUNT, type Door, startRadosgw, startSwift, USER } from './support/objects/peers.ts';
import { BenchCluster, inDirectory, sleep, withCluster } from './support/processes.ts';

const SMALL_BYTES = 4096;
const LARGE_BYTES = 64 << 20;
/** A large body gets new random bytes at this distance, which is far less than a block. */
const RENEWED_EVERY_BYTES = 128 << 10;
const LISTED = 300;
const PREPARED = 2000;
const IDLE_MS = 5000;

interface System {
  readonly client: ObjectClient;
  readonly pids: () => readonly number[];
  /** CPU use without requests, in cores. */
  readonly idle: number;
  /** The number of objects that earlier cases have uploaded, which later cases use. */
  made: number;
}

interface Bars {
  readonly cpu?: Bar;
  readonly rate?: Bar;
}

interface Case {
  readonly name: string;
  readonly parallel: number;
  readonly besideSwift: Bars;
  /** The target for requests per second. */
  readonly besideRadosgw: Bar;
  /** The target for requests per second, compared with another version. The default is `LEAST_OF_VERSION`. */
  readonly leastOfVersion?: number;
  readonly work: (system: System, place: number) => Promise<unknown>;
  /** Unmeasured preparation for each object. With it, a run has `PREPARED` requests, however long they take. */
  readonly before?: Case['work'];
}

/** The large bodies that no request is sending. */
const largeBodies: Buffer[] = [];

async function putLarge(client: ObjectClient, name: string): Promise<void> {
  const body = largeBodies.pop() ?? randomBytes(LARGE_BYTES);
  for (let at = 0; at < LARGE_BYTES; at += RENEWED_EVERY_BYTES) randomFillSync(body, at, 16);
  await client.ask('PUT', name, body);
  largeBodies.push(body);
}

const putSmall = (client: ObjectClient, name: string) => client.ask('PUT', name, randomBytes(SMALL_BYTES));

const LEAST_OF_VERSION = 0.9;
const most = (limit: number): Bar => ({ of: 'ratio', limit });
const least = (limit: number): Bar => ({ of: 'ratio', limit, atLeast: true });
const CASES: readonly Case[] = [
  {
    name: 'PUT 4 KiB',
    parallel: 16,
    besideSwift: { cpu: most(1 / 8), rate: least(3) },
    besideRadosgw: least(1.5),
    work: ({ client }, place) => putSmall(client, `small/${place}`),
  },
  {
    name: 'GET 4 KiB',
    parallel: 16,
    besideSwift: { cpu: most(1 / 10) },
    besideRadosgw: least(1),
    work: ({ client, made }, place) => client.ask('GET', `small/${place % made}`),
  },
  {
    name: 'HEAD',
    parallel: 16,
    besideSwift: { cpu: most(1 / 10) },
    besideRadosgw: least(1),
    work: ({ client, made }, place) => client.ask('HEAD', `small/${place % made}`),
  },
  {
    name: 'DELETE',
    parallel: 16,
    besideSwift: { cpu: most(1 / 10) },
    besideRadosgw: least(1),
    before: ({ client }, place) => putSmall(client, `small/doomed ${place}`),
    work: ({ client }, place) => client.ask('DELETE', `small/doomed ${place}`),
  },
  {
    name: `list ${LISTED} names`,
    parallel: 16,
    besideSwift: { cpu: most(1 / 20) },
    besideRadosgw: least(1),
    work: ({ client }) => client.ask('GET', `listed?format=json&limit=${LISTED}`),
  },
  {
    name: 'PUT 64 MiB',
    parallel: 2,
    besideSwift: { cpu: most(1 / 1.5) },
    besideRadosgw: least(1),
    leastOfVersion: 0.75,
    work: ({ client }, place) => putLarge(client, `large/${place % 8}`),
  },
  {
    name: 'GET 64 MiB',
    parallel: 2,
    besideSwift: { cpu: most(1 / 5) },
    besideRadosgw: least(1),
    work: ({ client }) => client.ask('GET', 'large/0'),
  },
];

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    seconds: { type: 'string', default: '3' },
    turns: { type: 'string', default: '3' },
    only: { type: 'string', default: '' },
    store: { type: 'string', default: 'file' },
    against: { type: 'string' },
  } as const;
  const { seconds, turns, only, store, against } = parseArgs({ args: [...args], options }).values;
  return inDirectory((directory) => {
    if (only === 'growth') return withCluster(directory, measureGrowth);
    if (only === 'disks')
      return withTwoClusters(directory, undefined, (first, second) =>
        measureDisks(first, second, Number(seconds), Number(turns)),
      );
    const cases = CASES.filter(({ name }) => name.includes(only));
    const compareAll = async (doors: readonly [Door, Door], bars: (each: Case) => Bars): Promise<BenchResult[]> => {
      const [ours, peer] = [await prepare(doors[0]), await prepare(doors[1])];
      const results: BenchResult[] = [];
      for (const each of cases)
        results.push(...(await compare(each, bars(each), ours, peer, Number(seconds), Number(turns))));
      ours.client.close();
      peer.client.close();
      return results;
    };
    if (against !== undefined) return besideVersion(directory, against, compareAll);
    return store === 'rados' ? besideRadosgw(directory, compareAll) : besideSwift(directory, compareAll);
  });
}

type CompareAll = (doors: readonly [Door, Door], bars: (each: Case) => Bars) => Promise<BenchResult[]>;

async function measureGrowth(cluster: BenchCluster): Promise<BenchResult[]> {
  const door = await doorOf(cluster);
  const ours = await prepare(door);
  const results = await growth({ cluster, account: ACCOUNT, user: USER, ...door, ...ours });
  ours.client.close();
  return results;
}

async function measureDisks(
  cluster: BenchCluster,
  other: BenchCluster,
  seconds: number,
  turns: number,
): Promise<BenchResult[]> {
  const doors = [await doorOf(cluster), await doorOf(other)] as const;
  for (const { client } of await Promise.all(doors.map(prepare))) client.close();
  return disks(cluster, ...doors, seconds, turns);
}

function besideVersion(directory: string, folder: string, compareAll: CompareAll): Promise<BenchResult[]> {
  return withTwoClusters(directory, join(resolve(folder), 'bin/archipelago.js'), async (ours, theirs) =>
    compareAll([await doorOf(ours), await doorOf(theirs)], ({ leastOfVersion = LEAST_OF_VERSION }) => ({
      rate: least(leastOfVersion),
    })),
  );
}

/** `launcher` is that of the second cluster. */
function withTwoClusters(
  directory: string,
  launcher: string | undefined,
  body: (first: BenchCluster, second: BenchCluster) => Promise<BenchResult[]>,
): Promise<BenchResult[]> {
  return withCluster(directory, async (first) => {
    const second = new BenchCluster(join(directory, 'other'), launcher);
    await second.up();
    return body(first, second).finally(() => second.kill());
  });
}

async function besideSwift(directory: string, compareAll: CompareAll): Promise<BenchResult[]> {
  const swift = await startSwift(join(directory, 'swift'));
  return withCluster(directory, async (cluster) =>
    compareAll([await doorOf(cluster), swift], ({ besideSwift: bars }) => bars),
  ).finally(swift.stop);
}

/** Ceph's CPU time is part of each request. Only one of the two systems is under load at a time. */
async function besideRadosgw(directory: string, compareAll: CompareAll): Promise<BenchResult[]> {
  const ceph = join(directory, 'ceph');
  try {
    const { confFile, osdPids, monitorPid } = await startCeph({ directory: ceph, osds: 1 });
    const gateway = await startRadosgw(confFile);
    const withCeph = (door: Door): Door => ({ ...door, pids: () => [...door.pids(), ...osdPids, monitorPid] });
    const compared = async (cluster: BenchCluster) =>
      compareAll([withCeph(await doorOf(cluster)), withCeph(gateway)], ({ besideRadosgw: rate }) => ({ rate }));
    return await withCluster(directory, compared, ['--store', 'rados', '--ceph-conf', confFile]).finally(gateway.stop);
  } finally {
    await stopCeph(ceph, true);
  }
}

function usedSeconds(pids: Door['pids']): number {
  return pids().reduce((sum, pid) => sum + cpuSeconds(pid), 0);
}

async function doorOf(cluster: BenchCluster): Promise<Door> {
  const { key, authUrl } = (await cluster.cli(0, 'account', 'create', ACCOUNT)) as { key: string; authUrl: string };
  return { key, authUrl, pids: () => cluster.nodes.flatMap(({ name }) => groupMembers(cluster.processOf(name))) };
}

async function prepare({ authUrl, key, pids }: Door): Promise<System> {
  const client = new ObjectClient(16);
  await client.signInWhenUp(authUrl, USER, key);
  for (const container of ['small', 'listed', 'large']) await client.ask('PUT', container, new Uint8Array());
  for (let at = 0; at < LISTED; at += 10)
    await Promise.all(Array.from({ length: 10 }, (_, place) => putSmall(client, `listed/name ${at + place}`)));
  await putLarge(client, 'large/0');
  await putSmall(client, 'small/0');
  // Lets the background work of the startup and of these uploads finish.
  await sleep(IDLE_MS);
  const before = usedSeconds(pids);
  await sleep(IDLE_MS);
  return { client, pids, idle: ((usedSeconds(pids) - before) * 1000) / IDLE_MS, made: 1 };
}

async function compare(
  { name, parallel, before, work }: Case,
  bars: Bars,
  ours: System,
  peer: System,
  seconds: number,
  turns: number,
): Promise<BenchResult[]> {
  const measure = async (system: System) => {
    if (before) await forEachBounded(Array(PREPARED).keys(), parallel, (place) => before(system, place));
    const usedBefore = usedSeconds(system.pids);
    const beganMs = performance.now();
    let done = 0;
    const worker = async () => {
      while (before ? done < PREPARED : performance.now() - beganMs < seconds * 1000) await work(system, done++);
    };
    await Promise.all(Array.from({ length: parallel }, worker));
    if (name.startsWith('PUT 4')) system.made = Math.max(system.made, done);
    const tookMs = performance.now() - beganMs;
    const usedMs = (usedSeconds(system.pids) - usedBefore) * 1000 - system.idle * tookMs;
    return { cpuMs: usedMs / done, rate: (done * 1000) / tookMs };
  };
  const [cpu, rate]: Pair[][] = [[], []];
  for (let turn = 0; turn < turns; turn++) {
    // The second system finds the disk busy with the writes of the first.
    const early = turn % 2 === 1 ? await measure(peer) : null;
    const [own, other] = [await measure(ours), early ?? (await measure(peer))];
    cpu!.push({ ours: own.cpuMs, peer: other.cpuMs });
    rate!.push({ ours: own.rate, peer: other.rate });
  }
  const [middleCpu, middleRate] = [middlePair(cpu!), middlePair(rate!)];
  return [
    figure(`${name}: CPU`, middleCpu.ours, middleCpu.peer, 'ms', bars.cpu ?? null),
    figure(`${name}: by the clock`, middleRate.ours, middleRate.peer, 'a second', bars.rate ?? null),
  ];
}
