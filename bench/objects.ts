/**
 * Object requests per second and server CPU time per request, compared with Swift, radosgw, MinIO or Garage.
 *
 * The peer is OpenStack Swift with one replica on the same disk (`apt-get install python3-swift memcached`). With
 * `--store rados` it is radosgw (`apt-get install radosgw`) on the same Ceph cluster, whose CPU time counts for the
 * system under test. CPU time excludes idle use. Each case runs for `--seconds` (3) on each system, `--turns` (3)
 * times, and the results are those of the median pair. 16 requests are in flight, or 2 or 1 large ones. `--only NAME`
 * runs the cases whose names contain NAME.
 *
 * With `--s3` one node runs against one node each of MinIO and Garage, over S3, for 1.5 seconds a turn. Both must be on
 * the PATH (`micromamba create --prefix DIR --channel conda-forge minio-server garage`). Two more cases measure the
 * gateway's peak memory during an upload of 5 GiB. `--processes N` sets `objects.processes`. It needs 20 GiB of space.
 * In a cold turn, one client downloads eight objects once each, after their files have left the page cache.
 * `--peer MinIO` or `--peer Garage` leaves the other one out.
 * With `--s3 --store rados` the peer is radosgw, and those three cases do not run. The block cache is off, because
 * radosgw has none.
 *
 * With `--against FOLDER` the peer is another installed checkout of Archipelago, on the file store. Every measured PUT
 * has new content in each block, so deduplication saves nothing. `--shares N` then runs the small PUTs and GETs in N
 * shared folders of one bucket.
 *
 * Three cases run alone. `--only growth` measures an index entry, a PUT, a listing and the index process's memory at
 * 10,000, 100,000 and 1,000,000 objects, and takes minutes. `--only disks` measures a guest's p99 latency while 1,000
 * slow clients, 64 uploaders and one client that lists use its node, and while they use another cluster.
 * `--only keys` compares small requests to a cluster that has `--users` (1,900) accounts of five keys each with those
 * to a cluster that has one key, for 1.5 seconds a turn: first from one of the keys, then from all in turn. With
 * `--against`, the other cluster has the same accounts, with one key each. `--case NAME` selects among these cases.
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { parse, stringify } from 'smol-toml';
import { startCeph, stopCeph } from '../chaos/ceph/cluster.ts';
import { Cluster } from '../chaos/process/cluster.ts';
import type { AtEnd } from '../chaos/process/ending.ts';
import { type S3Access, startMinio } from '../chaos/process/minio.ts';
import { sleep } from '../chaos/process/wait.ts';
import { forEachBounded } from '../src/base/index.ts';
import { nodePaths } from '../src/daemon/layout.ts';
import { groupMembers } from '../src/daemon/processes.ts';
import type { BenchResult } from './main.ts';
import { buildBinding } from './support/ceph.ts';
import { cpuSeconds } from './support/cpu.ts';
import { type Bar, figure, middlePair } from './support/figures.ts';
import { interruptible } from './support/interruptible.ts';
import { Bodies } from './support/objects/bodies.ts';
import { ObjectClient } from './support/objects/client.ts';
import { COLD_DOWNLOADS, coldDownloads } from './support/objects/cold-downloads.ts';
import { disks } from './support/objects/disks.ts';
import { growth } from './support/objects/growth.ts';
import { ACCOUNT, type Door, startRadosgw, startSwift, USER } from './support/objects/peers.ts';
import { S3Client } from './support/objects/s3-client.ts';
import { requireS3Peers, type S3Server, startGarage, whenUp } from './support/objects/s3-peers.ts';
import { createTenants } from './support/objects/tenants.ts';
import { uploadMemory } from './support/objects/upload-memory.ts';
import { inDirectory, withCluster } from './support/processes.ts';

const SMALL_BYTES = 4096;
const LARGE_BODIES = new Bodies(64 << 20);
/** Neither system frees overwritten objects during a run. */
const OSD_BYTES = 32 * 2 ** 30;
const LISTED = 300;
const PREPARED = 2000;
const IDLE_MS = 2500;
/** Each case first runs unmeasured: until V8 has optimized the code, or briefly on the S3 peers. */
const WARM_UP_SECONDS = 4;
const NATIVE_WARM_UP_SECONDS = 0.5;

interface Client {
  ask(method: string, path: string, body?: Uint8Array): Promise<unknown>;
  close(): void;
}

interface System<Protocol extends Client = Client> {
  /** Only if the run has several peers. */
  readonly name?: string;
  readonly client: Protocol;
  readonly pids: () => readonly number[];
  /** CPU use without requests, in cores. */
  readonly idle: number;
  /** The number of objects that earlier cases have uploaded, which later cases use. */
  made: number;
}

interface Bars {
  readonly cpu?: Bar;
  readonly rate?: Bar | undefined;
}

interface Settings {
  readonly only: string;
  readonly seconds: number;
  readonly turns: number;
}

interface Case {
  readonly name: string;
  readonly parallel: number;
  readonly besideSwift: Bars;
  /** The target for requests per second. */
  readonly besideRadosgw: Bar;
  /** The targets for requests per second, by peer. Without it, the case does not run over S3. */
  readonly overS3?: Readonly<Record<string, Bar>>;
  /** The target for requests per second, compared with another version. The default is `LEAST_OF_VERSION`. */
  readonly leastOfVersion?: number;
  readonly work: (system: System, place: number) => Promise<unknown>;
  /** Unmeasured preparation for each object. With it, a run has `PREPARED` requests, however long they take. */
  readonly before?: Case['work'];
}

const putLarge = (client: Client, name: string) => LARGE_BODIES.use((body) => client.ask('PUT', name, body));
const putSmall = (client: Client, name: string) => client.ask('PUT', name, randomBytes(SMALL_BYTES));

const S3_PEERS = { MinIO: startMinio, Garage: startGarage };

const LEAST_OF_VERSION = 0.9;
const LEAST_WITH_KEYS = 0.95;
const LEAST_WITH_SHARES = 0.95;
const KEYS_PER_USER = 5;
const most = (limit: number): Bar => ({ of: 'ratio', limit });
const least = (limit: number): Bar => ({ of: 'ratio', limit, atLeast: true });
const LARGE_CASES: readonly Case[] = [
  {
    name: 'PUT 64 MiB',
    parallel: 2,
    besideSwift: { cpu: most(1 / 1.5) },
    besideRadosgw: least(1),
    overS3: { MinIO: least(0.9), radosgw: least(0.85) },
    leastOfVersion: 0.75,
    work: ({ client }, place) => putLarge(client, `large/${place % 8}`),
  },
  {
    name: 'GET 64 MiB',
    parallel: 2,
    besideSwift: { cpu: most(1 / 5) },
    besideRadosgw: least(1),
    overS3: { MinIO: least(0.9), radosgw: least(1) },
    work: ({ client }) => client.ask('GET', 'large/0'),
  },
];
const CASES: readonly Case[] = [
  {
    name: 'PUT 4 KiB',
    parallel: 16,
    besideSwift: { cpu: most(1 / 8), rate: least(3) },
    besideRadosgw: least(1.5),
    overS3: { MinIO: least(1.5) },
    work: (system) => putSmall(system.client, `small/${system.made++}`),
  },
  {
    name: 'GET 4 KiB',
    parallel: 16,
    besideSwift: { cpu: most(1 / 10) },
    besideRadosgw: least(1),
    overS3: { MinIO: least(1.5) },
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
    overS3: { MinIO: least(1), Garage: least(1) },
    work: ({ client }) =>
      client.ask(
        'GET',
        `listed?${client instanceof S3Client ? 'list-type=2&max-keys' : 'format=json&limit'}=${LISTED}`,
      ),
  },
  ...LARGE_CASES,
  ...LARGE_CASES.map((each) => ({ ...each, name: `${each.name}, one client`, parallel: 1 })),
];

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = {
    seconds: { type: 'string' },
    turns: { type: 'string', default: '3' },
    only: { type: 'string', default: '' },
    store: { type: 'string', default: 'file' },
    against: { type: 'string' },
    s3: { type: 'boolean', default: false },
    users: { type: 'string', default: '1900' },
    shares: { type: 'string' },
    peer: { type: 'string' },
    case: { type: 'string', default: '' },
    processes: { type: 'string', default: '1' },
  } as const;
  const { only, store, against, s3, ...given } = parseArgs({ args: [...args], options }).values;
  const settings = {
    only: only === 'keys' ? given.case : only,
    seconds: Number(given.seconds ?? (s3 || only === 'keys' ? 1.5 : 3)),
    turns: Number(given.turns),
  };
  if (s3 && against !== undefined) throw new Error('--against does not work with --s3; `--only keys` compares over S3');
  if (s3) return overS3(settings, Number(given.processes), store === 'rados', given.peer);
  return inDirectory((directory) => {
    if (only === 'growth') return withCluster(directory, measureGrowth);
    if (only === 'keys')
      return withTwoClusters(directory, against, (many, one) =>
        measureKeys(many, one, Number(given.users), against === undefined ? 1 : Number(given.users), settings),
      );
    if (only === 'disks')
      return withTwoClusters(directory, undefined, (first, second) => measureDisks(first, second, settings));
    const cases = CASES.filter(({ name }) => name.includes(only));
    const compareAll = async (doors: readonly [Door, Door], bars: (each: Case) => Bars): Promise<BenchResult[]> => {
      const systems = [await prepareSwift(doors[0]), await prepareSwift(doors[1])];
      const results: BenchResult[] = [];
      for (const each of cases) results.push(...(await compare(each, () => bars(each), systems, settings)));
      for (const { client } of systems) client.close();
      return results;
    };
    if (given.shares !== undefined)
      return withTwoClusters(directory, against, (...clusters) =>
        measureShares(clusters, Number(given.shares), settings),
      );
    if (against !== undefined) return besideVersion(directory, against, compareAll);
    return store === 'rados' ? besideRadosgw(directory, compareAll) : besideSwift(directory, compareAll);
  });
}

function overS3(settings: Settings, processes: number, isOnCeph: boolean, peer?: string): Promise<BenchResult[]> {
  const peers = Object.entries(S3_PEERS).filter(([name]) => name === (peer ?? name));
  if (peers.length === 0) throw new Error(`--peer must be ${Object.keys(S3_PEERS).join(' or ')}`);
  requireS3Peers(isOnCeph);
  return interruptible(async ({ atEnd, signal }) => {
    const directory = mkdtempSync(join(tmpdir(), 'bench-'));
    atEnd(() => rmSync(directory, { recursive: true, force: true }));
    const cases = CASES.filter(({ name, overS3: bars }) => name.includes(settings.only) && bars !== undefined);
    const servers = isOnCeph
      ? await startS3OnCeph(directory, processes, atEnd)
      : [await startS3Node(directory, processes, atEnd)];
    const hasColdCase = COLD_DOWNLOADS.includes(settings.only);
    if (!isOnCeph && (cases.length > 0 || hasColdCase))
      for (const [name, start] of peers) servers.push(await start(join(directory, name.toLowerCase()), atEnd));
    const systems = await Promise.all(servers.map((server) => prepareS3(server, signal)));
    atEnd(() => systems.forEach(({ client }) => void client.close()));
    const results: BenchResult[] = [];
    for (const each of cases)
      results.push(...(await compare(each, ({ name }) => ({ rate: each.overS3![name!] }), systems, settings)));
    if (isOnCeph) return results;
    if (hasColdCase) results.push(...(await coldDownloads(systems, directory, LARGE_BODIES, settings.turns)));
    const { client, pids } = systems[0]!;
    const gateways = pids().filter((pid) => readFileSync(`/proc/${pid}/cmdline`).includes('/node/objects/main.ts'));
    return [...results, ...(await uploadMemory(client, gateways, settings.only))];
  });
}

/** Returns a node and radosgw. Ceph's CPU time counts for both. */
async function startS3OnCeph(directory: string, processes: number, atEnd: AtEnd): Promise<S3Server[]> {
  const ceph = join(directory, 'ceph');
  await buildBinding();
  atEnd(() => stopCeph(ceph, false));
  const { confFile, osdPids, monitorPid } = await startCeph({ directory: ceph, osds: 1, osdSizeBytes: OSD_BYTES });
  const gateway = await startRadosgw(confFile);
  atEnd(gateway.stop);
  const node = await startS3Node(directory, processes, atEnd, confFile);
  const servers = [node, { ...gateway, name: 'radosgw' }];
  return servers.map((server) => ({ ...server, pids: () => [...server.pids(), ...osdPids, monitorPid] }));
}

async function startS3Node(directory: string, processes: number, atEnd: AtEnd, confFile?: string): Promise<S3Server> {
  const cluster = new Cluster(directory);
  await cluster.up('--nodes', '1', ...(confFile === undefined ? [] : ['--store', 'rados', '--ceph-conf', confFile]));
  atEnd(() => cluster.endEverything());
  const { name } = cluster.nodes[0]!;
  if (processes > 1 || confFile !== undefined) {
    const file = nodePaths(cluster.directory, name).config;
    const config = parse(readFileSync(file, 'utf8'));
    Object.assign(config['objects']!, { processes });
    if (confFile !== undefined) Object.assign(config['store']!, { cacheBytes: 0 });
    await cluster.down();
    writeFileSync(file, stringify(config));
    await cluster.up('--nodes', '1');
  }
  const { s3 } = (await cluster.jsonVia('n1', 'account', 'create', ACCOUNT)) as { s3: S3Access };
  return { name: 'Archipelago', ...s3, pids: () => groupMembers(cluster.daemon(name)) };
}

type CompareAll = (doors: readonly [Door, Door], bars: (each: Case) => Bars) => Promise<BenchResult[]>;

async function measureGrowth(cluster: Cluster): Promise<BenchResult[]> {
  const door = await doorOf(cluster);
  const ours = await prepareSwift(door);
  const results = await growth({ cluster, account: ACCOUNT, user: USER, ...door, ...ours });
  ours.client.close();
  return results;
}

async function measureDisks(cluster: Cluster, other: Cluster, { seconds, turns }: Settings): Promise<BenchResult[]> {
  const doors = [await doorOf(cluster), await doorOf(other)] as const;
  for (const { client } of await Promise.all(doors.map(prepareSwift))) client.close();
  return disks(cluster, ...doors, seconds, turns);
}

async function measureKeys(many: Cluster, one: Cluster, users: number, peerUsers: number, settings: Settings) {
  const tenants = [
    await createTenants(many, users, KEYS_PER_USER, SMALL_BYTES),
    await createTenants(one, peerUsers, 1, SMALL_BYTES),
  ];
  const bars = () => ({ rate: least(LEAST_WITH_KEYS) });
  const results: BenchResult[] = [];
  for (const protocol of ['Swift', 'S3'] as const) {
    for (const [label, active] of [
      ['one key', 1],
      ['all keys', users * KEYS_PER_USER],
    ] as const) {
      const clients = tenants.map((each) => inTurn(each[protocol].slice(0, active)));
      for (const each of CASES.filter(({ name }) => name.endsWith('4 KiB')).reverse()) {
        const name = `${protocol} ${each.name}, ${label}`;
        if (!name.includes(settings.only)) continue;
        // The CPU time includes idle use, which more users could raise.
        const systems = [many, one].map((cluster, place) => ({
          client: clients[place]!,
          pids: () => pidsOf(cluster),
          idle: 0,
          made: 1,
        }));
        results.push(...(await compare({ ...each, name }, bars, systems, settings)));
      }
      for (const client of clients) client.close();
    }
  }
  return results;
}

async function measureShares(clusters: readonly Cluster[], shares: number, settings: Settings) {
  const nameOf = (place: number) => `small/shared${place % shares}/${Math.floor(place / shares)}`;
  const systems: System[] = [];
  for (const cluster of clusters) {
    const system = await prepareSwift(await doorOf(cluster));
    await forEachBounded(Array(shares).keys(), 16, async (place) => {
      await putSmall(system.client, nameOf(place));
      await system.client.ask('POST', `small/shared${place}/?update`, null, { 'x-object-sharing': 'read=*' });
    });
    systems.push({ ...system, made: shares });
  }
  const [put, get] = CASES as [Case, Case];
  const results: BenchResult[] = [];
  for (const each of [
    { ...put, work: (system) => putSmall(system.client, nameOf(system.made++)) },
    { ...get, work: ({ client, made }, place) => client.ask('GET', nameOf(place % made)) },
  ] satisfies Case[])
    results.push(...(await compare(each, () => ({ rate: least(LEAST_WITH_SHARES) }), systems, settings)));
  for (const { client } of systems) client.close();
  return results;
}

/** The clients must share their connections. */
function inTurn(clients: readonly Client[]): Client {
  let sent = 0;
  return { ask: (...request) => clients[sent++ % clients.length]!.ask(...request), close: () => clients[0]!.close() };
}

const pidsOf = (cluster: Cluster) => cluster.nodes.flatMap(({ name }) => groupMembers(cluster.daemon(name)));

function besideVersion(directory: string, folder: string, compareAll: CompareAll): Promise<BenchResult[]> {
  return withTwoClusters(directory, folder, async (ours, theirs) =>
    compareAll([await doorOf(ours), await doorOf(theirs)], ({ leastOfVersion = LEAST_OF_VERSION }) => ({
      rate: least(leastOfVersion),
    })),
  );
}

/** `checkout` is that of the second cluster. */
function withTwoClusters(
  directory: string,
  checkout: string | undefined,
  body: (first: Cluster, second: Cluster) => Promise<BenchResult[]>,
): Promise<BenchResult[]> {
  return withCluster(directory, async (first) => {
    const second = new Cluster(join(directory, 'other'), checkout && resolve(checkout, 'bin/archipelago.js'));
    await second.up();
    return body(first, second).finally(() => second.endEverything());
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
    const compared = async (cluster: Cluster) =>
      compareAll([withCeph(await doorOf(cluster)), withCeph(gateway)], ({ besideRadosgw: rate }) => ({ rate }));
    return await withCluster(directory, compared, ['--store', 'rados', '--ceph-conf', confFile]).finally(gateway.stop);
  } finally {
    await stopCeph(ceph, true);
  }
}

function usedSeconds(pids: Door['pids']): number {
  return pids().reduce((sum, pid) => sum + cpuSeconds(pid), 0);
}

async function doorOf(cluster: Cluster): Promise<Door> {
  const { key, authUrl } = (await cluster.jsonVia('n1', 'account', 'create', ACCOUNT)) as {
    key: string;
    authUrl: string;
  };
  return { key, authUrl, pids: () => pidsOf(cluster) };
}

async function prepareSwift({ authUrl, key, pids }: Door): Promise<System<ObjectClient>> {
  const client = new ObjectClient(16);
  await client.signInWhenUp(authUrl, USER, key);
  return prepare(client, pids);
}

async function prepareS3(server: S3Server, signal: AbortSignal): Promise<System<S3Client>> {
  const client = new S3Client(server, signal);
  await whenUp(() => client.ask('GET', ''));
  return { ...(await prepare(client, server.pids)), name: server.name };
}

async function prepare<Protocol extends Client>(client: Protocol, pids: Door['pids']): Promise<System<Protocol>> {
  for (const container of ['small', 'listed', 'large']) await client.ask('PUT', container, new Uint8Array());
  for (const prefix of ['listed/name ', 'small/'])
    await forEachBounded(Array(LISTED).keys(), 10, (place) => putSmall(client, `${prefix}${place}`));
  await putLarge(client, 'large/0');
  // Lets the background work of the startup and of these uploads finish.
  await sleep(IDLE_MS);
  const before = usedSeconds(pids);
  await sleep(IDLE_MS);
  return { client, pids, idle: ((usedSeconds(pids) - before) * 1000) / IDLE_MS, made: LISTED };
}

async function measure({ parallel, before, work }: Case, system: System, seconds: number) {
  if (before) await forEachBounded(Array(PREPARED).keys(), parallel, (place) => before(system, place));
  const usedBefore = usedSeconds(system.pids);
  const beganMs = performance.now();
  let done = 0;
  const worker = async () => {
    while (before ? done < PREPARED : performance.now() - beganMs < seconds * 1000) await work(system, done++);
  };
  await Promise.all(Array.from({ length: parallel }, worker));
  const tookMs = performance.now() - beganMs;
  const usedMs = (usedSeconds(system.pids) - usedBefore) * 1000 - system.idle * tookMs;
  return { cpu: usedMs / done, rate: (done * 1000) / tookMs };
}

/** Compares the first system with each of the others. */
async function compare(
  each: Case,
  bars: (peer: System) => Bars,
  systems: readonly System[],
  { seconds, turns }: Settings,
): Promise<BenchResult[]> {
  if (!each.before)
    for (const system of systems)
      await measure(
        each,
        system,
        system.name === undefined || system === systems[0] ? WARM_UP_SECONDS : NATIVE_WARM_UP_SECONDS,
      );
  const measured = systems.map((): Awaited<ReturnType<typeof measure>>[] => []);
  for (let turn = 0; turn < turns; turn++) {
    // A system finds the disk busy with the writes of the one before it, so the order rotates.
    for (const place of systems.map((_, offset) => (offset + turn) % systems.length))
      measured[place]!.push(await measure(each, systems[place]!, seconds));
  }
  return systems.slice(1).flatMap((system, place) => {
    const line = (label: string, field: 'cpu' | 'rate', unit: string) => {
      const pairs = measured[0]!.map((own, turn) => ({ ours: own[field], peer: measured[place + 1]![turn]![field] }));
      const { ours, peer } = middlePair(pairs);
      const name = system.name === undefined ? each.name : `${each.name}, ${system.name}`;
      return figure(`${name}: ${label}`, ours, peer, unit, bars(system)[field] ?? null);
    };
    return [line('CPU', 'cpu', 'ms'), line('by the clock', 'rate', 'a second')];
  });
}
