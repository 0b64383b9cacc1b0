/**
 * Three nodes on separate hosts with a shared store and drifting clocks. Clients of one volume run at all nodes while
 * hosts are partitioned, paused, killed and readdressed, and while the store is full. `registers.ts` checks their
 * history.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Prng } from '../../src/base/index.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import { Violation } from '../checkers/checker.ts';
import { type Cluster, prepareCluster } from '../process/cluster.ts';
import { countFor, type SoakOptions, type SoakResult } from '../process/soak.ts';
import { eventually } from '../process/wait.ts';
import { HostedFiles } from './files.ts';
import { buildTools, HostContainer, makeHostImage } from './host.ts';
import { FAULT_KINDS, type FaultKind, Nemesis } from './nemesis.ts';
import { type PlantedBug, plant } from './planted.ts';
import { Registers, VOLUME_BYTES } from './registers.ts';
import type { SharedStore, StartStore } from './stores.ts';

const VOLUME = 'registers';
/** Below the ports of other clusters on this machine, because `start` checks for free ports on all addresses. */
const FILES_PORT = 18_080;
const FIRST_LINK_PORT = 18_081;
/** The drift allowance is a twentieth of a lease, and any two of these rates differ by less. */
const RATES = [0.985, 1, 1.015];
export const FAULTS_A_MINUTE = 9;
/** The first fault needs acknowledged writes that it could lose. */
const RESPONSES_BEFORE_FAULTS = 100;
/** After the last fault, the NBD clients continue until they have had more responses than this. */
const FEWEST_RESPONSES_A_MINUTE = 1000;

export interface TortureOptions extends SoakOptions {
  readonly store: StartStore;
  readonly bug?: PlantedBug;
  /** All by default. */
  readonly kinds?: readonly FaultKind[];
}

export async function torture({
  store: startStore,
  bug,
  kinds = FAULT_KINDS,
  ...options
}: TortureOptions): Promise<SoakResult> {
  const { atEnd, minutes, seed, signal, note } = options;
  await makeHostImage(atEnd);
  const store = await startStore(atEnd);
  const cluster = await prepareCluster(atEnd);
  if (bug !== undefined) cluster.launcher = plant(bug, atEnd);
  const hosts = await spread(cluster, store, options).catch((error: unknown) => {
    note(cluster.logTails());
    throw error;
  });
  await cluster.admin('n1').call('POST', '/v1/volumes', { name: VOLUME, size: VOLUME_BYTES });
  await cluster.admin('n1').request('setVolumeWriters', { name: VOLUME, body: { writers: 'many' } });

  const prng = new Prng(seed);
  const ended = new AbortController();
  const registers = new Registers({
    nodes: cluster.names,
    uri: (node) => cluster.uri(VOLUME, node),
    prng: prng.fork(),
    signal: ended.signal,
  });
  const files = await HostedFiles.start(cluster, hosts, prng.fork(), ended.signal);
  const readdress = async (node: string) =>
    files.moved(cluster.names.indexOf(node), await moveHost(cluster, hosts, node));
  const nemesis = new Nemesis({
    cluster,
    hosts,
    kinds,
    volume: VOLUME,
    setFull: store.setFull,
    readdress,
    prng,
    signal,
  });
  const faults: FaultKind[] = [];
  let violations = 0;
  const clients = Promise.all([registers.run(), files.run()]);
  let areWell = true;
  clients.catch(() => {
    areWell = false;
  });
  const awaitResponses = (count: number) =>
    eventually('the clients have had enough responses', () => registers.answers > count || !areWell || signal.aborted);
  try {
    await awaitResponses(RESPONSES_BEFORE_FAULTS);
    while (areWell && faults.length < countFor(minutes, FAULTS_A_MINUTE) && !signal.aborted) {
      const before = await epochOf(cluster);
      const kind = await nemesis.strike();
      faults.push(kind);
      await cluster.ready();
      const requests = await registers.judge((await epochOf(cluster)) !== before);
      note(`${kind}: ${requests} requests are linearizable`);
    }
    await awaitResponses(countFor(minutes, FEWEST_RESPONSES_A_MINUTE));
    ended.abort();
    await clients;
    await cluster.killAll();
    for (const name of cluster.names) await cluster.start(name);
    await cluster.ready();
    await registers.audit();
    await files.judge();
  } catch (error) {
    note(cluster.logTails());
    if (!(error instanceof Violation)) throw error;
    violations++;
    const kept = join(tmpdir(), `history-${seed}.json`);
    writeFileSync(
      kept,
      JSON.stringify({ seed, rounds: registers.rounds.map((round, place) => ({ fault: faults[place], ...round })) }),
    );
    note(
      `violation found by ${error.checker} with seed ${seed}, after ${faults.slice(-3).join(', ')}; ` +
        `the whole history is in ${kept}: ${error.message}`,
    );
  } finally {
    ended.abort();
  }
  const counts = Object.fromEntries(kinds.map((kind) => [kind, faults.filter((fault) => fault === kind).length]));
  const { answers, longestSilenceMs } = registers;
  return { ...counts, answers, files: files.changes, longestSilenceMs: Math.round(longestSilenceMs), violations };
}

async function epochOf(cluster: Cluster): Promise<string | undefined> {
  return (await cluster.info(VOLUME)).owner?.epoch;
}

/** Moves a cluster to separate hosts. It first starts on this machine, to create its keys and its registry. */
async function spread(
  cluster: Cluster,
  store: SharedStore,
  { atEnd }: SoakOptions,
): Promise<ReadonlyMap<string, HostContainer>> {
  await cluster.up(...store.upArguments);
  const list = join(cluster.directory, 'cluster.json');
  const nodes = readFileSync(list);
  await cluster.down();
  writeFileSync(list, nodes);
  const tools = await buildTools(atEnd);
  const hosts = new Map<string, HostContainer>();
  for (const [place, name] of cluster.names.entries()) {
    const mount = await store.mountFor(cluster, name);
    const clocks = { rate: RATES[place % RATES.length] as number, jumpSeconds: store.jumpSeconds };
    const host = await HostContainer.start(atEnd, { tools, mount, clocks });
    hosts.set(name, host);
    cluster.surroundings.set(name, host.surroundings);
  }
  const links = [...hosts].flatMap(([name, host]) =>
    listenedAt(read(cluster, name)).map((before, place) => ({
      before,
      after: `"/ip4/${host.address}/tcp/${FIRST_LINK_PORT + place}"`,
    })),
  );
  for (const name of cluster.names) {
    let config = store.configured(read(cluster, name));
    for (const { before, after } of links) config = config.replaceAll(before, after);
    // Other nodes get its address from the member list.
    config = config.replaceAll(/^(listen|dataListen) = "\/ip4\/[\d.]+/gm, '$1 = "/ip4/0.0.0.0');
    write(
      cluster,
      name,
      config.replace(/(?<=^\[objects\]\nlisten = )".*"/m, `"0.0.0.0:${FILES_PORT}"\ninsecure = true`),
    );
  }
  for (const name of cluster.names) await cluster.start(name);
  await cluster.ready();
  return hosts;
}

/** The values include their quotes. */
function listenedAt(config: string): string[] {
  return config.match(/(?<=^(?:listen|dataListen) = )"\/ip4\/.*"/gm) ?? [];
}

/**
 * Readdresses a node and returns its new address. The other nodes must learn it from the node, not from their files.
 */
async function moveHost(cluster: Cluster, hosts: ReadonlyMap<string, HostContainer>, name: string): Promise<string> {
  const host = hosts.get(name) as HostContainer;
  const before = host.address;
  const [one, two, three, four] = before.split('.').map(Number) as [number, number, number, number];
  await host.move([one, two, (three + 1) % 256, four].join('.'));
  write(cluster, name, read(cluster, name).replaceAll(`/ip4/${before}/`, `/ip4/${host.address}/`));
  return host.address;
}

const read = (cluster: Cluster, name: string) => readFileSync(nodePaths(cluster.directory, name).config, 'utf8');
const write = (cluster: Cluster, name: string, config: string) =>
  writeFileSync(nodePaths(cluster.directory, name).config, config);
