/**
 * The cost of objects as the index grows. Most entries are server-side copies, which write no blocks. The benchmark
 * sends them to the index as the object gateway would.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../../../chaos/process/cluster.ts';
import { sleep } from '../../../chaos/process/wait.ts';
import { crc32, forEachBounded } from '../../../src/base/index.ts';
import { IndexClient } from '../../../src/cluster/index-client.ts';
import { FILES_SOCKET } from '../../../src/cluster/objects-methods.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { readPidFile } from '../../../src/daemon/processes.ts';
import { INDEX_PID_FILE } from '../../../src/daemon/start-checks.ts';
import type { BenchResult } from '../../main.ts';
import { cpuSeconds } from '../cpu.ts';
import { type Bar, figure, percentile } from '../figures.ts';
import { ObjectClient } from './client.ts';

const SIZES = [10_000, 100_000, 1_000_000];
/** The warm-up keeps startup costs out of the figures. */
const WARM_UP = 4_000;
const PARALLEL = 256;
/** The number of entries under one generation, well within the minute after which an idle one is closed. */
const NAMES_PER_GENERATION = 20_000;
/** The idle CPU time per second of the index process, for lease notices and similar work. */
const IDLE_SECONDS = 0.1;
const PUTS = 4_000;
const LISTS = 200;
const LISTED = 500;
const CONTAINER = 'small';
const SMALL = Buffer.alloc(4096, 'x');
/** The allowed slowdown relative to the smallest index. */
const SLOWER: Bar = { of: 'ratio', limit: 1.3 };
const PAGE: Bar = { of: 'ours', limit: 50 };
const MEMORY: Bar = { of: 'ours', limit: 350 };

interface Costs {
  readonly name: number;
  readonly put: number;
  readonly list: number;
}

export interface GrowthOptions {
  readonly cluster: Cluster;
  readonly account: string;
  readonly user: string;
  readonly key: string;
  /** A client that has authenticated at the first node and created the container. */
  readonly client: ObjectClient;
  /** Returns the pids of all server processes. */
  readonly pids: () => readonly number[];
}

export async function growth(options: GrowthOptions): Promise<BenchResult[]> {
  const { cluster, account, client, pids } = options;
  const directories = cluster.nodes.map(({ name }) => nodePaths(cluster.directory, name).directory);
  // The first node has received the first request, so it owns the object index.
  const indexPids = [readPidFile(join(directories[0]!, INDEX_PID_FILE))!.pid];
  await client.ask('PUT', `${CONTAINER}/source`, SMALL);
  let made = 0;
  const copy = copier(new IndexClient(join(directories[0]!, FILES_SOCKET), systemClock), account);
  const put = () => inParallel(PUTS, 16, () => client.ask('PUT', `${CONTAINER}/${nameOf(made++)}`, SMALL));
  const list = () =>
    inParallel(LISTS, 16, (place) => {
      const marker = encodeURIComponent(nameOf(Math.floor((place * made) / LISTS)));
      return client.ask('GET', `${CONTAINER}?format=json&limit=${LISTED}&marker=${marker}`);
    });
  const grow = async (until: number) => {
    while (made < until) {
      const count = Math.min(NAMES_PER_GENERATION, until - made);
      await copy(count, () => nameOf(made++));
    }
  };
  await grow(WARM_UP);
  await put();
  await list();
  const results: BenchResult[] = [];
  let first: Costs | null = null;
  for (const size of SIZES) {
    const missing = size - made;
    const name = await cpuMs(missing, indexPids, () => grow(size));
    await idle(indexPids);
    const costs = {
      name,
      put: await cpuMs(PUTS, pids(), put),
      list: await cpuMs(LISTS, pids(), list),
    };
    first ??= costs;
    results.push(
      figure(`one name more, up to ${size}: CPU of the index process`, costs.name, first.name, 'ms', SLOWER),
      figure(`PUT 4 KiB beside ${size}: CPU`, costs.put, first.put, 'ms', SLOWER),
      figure(`list ${LISTED} of ${size}: CPU`, costs.list, first.list, 'ms', SLOWER),
      figure(`memory of the index process with ${size}`, Math.max(...indexPids.map(residentMib)), null, 'MiB', MEMORY),
    );
  }
  return [...results, ...(await wholeLists(options))];
}

/** Lists all objects page by page, at each node. */
async function wholeLists({ cluster, user, key }: GrowthOptions): Promise<BenchResult[]> {
  const results: BenchResult[] = [];
  const sums = new Set<number>();
  for (const { name } of cluster.nodes) {
    const { host, port } = loadConfig(nodePaths(cluster.directory, name).config).objects!;
    const client = new ObjectClient(1);
    await client.signIn(`http://${host}:${port}/auth/v1.0`, user, key);
    const tookMs: number[] = [];
    let sum = 0;
    for (let marker: string | undefined = ''; marker !== undefined; ) {
      const beganMs = performance.now();
      const { body } = await client.ask('GET', `${CONTAINER}?format=json&marker=${encodeURIComponent(marker)}`);
      tookMs.push(performance.now() - beganMs);
      sum = crc32(body, sum);
      marker = (JSON.parse(body.toString()) as { name: string }[]).at(-1)?.name;
    }
    client.close();
    sums.add(sum);
    results.push(
      figure(`a page of 10,000 at ${name}, p50`, percentile(tookMs, 50), null, 'ms', null),
      figure(`a page of 10,000 at ${name}, p99`, percentile(tookMs, 99), null, 'ms', PAGE),
    );
  }
  if (sums.size > 1) throw new Error('the nodes have different lists');
  return results;
}

/** Returns names in random order, as real clients create them. */
function nameOf(place: number): string {
  return `${(Math.imul(place, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0')} a name of usual length`;
}

/** Returns a function that makes copies of `small/source` in a container. */
export function copier({ call: ask }: IndexClient, account: string, container = CONTAINER) {
  const from = { account, container: CONTAINER, name: 'source' };
  let copied = 0;
  return async (count: number, next: () => string) => {
    const generation = await ask('openGeneration', {});
    const named = {
      generation,
      from,
      conditions: {},
      fromConditions: {},
      headers: {},
      deleteAt: null,
      contentType: null,
      isFresh: false,
    };
    await inParallel(count, PARALLEL, async () => {
      const upload = `growth ${copied++}`;
      const answer = await ask('copy', { ...named, upload, account, container, name: next() });
      if ('refused' in answer) throw new Error(`a copy was refused: ${answer.refused}`);
    });
    await ask('keepGenerations', { generations: [], released: [generation] });
  };
}

async function inParallel(count: number, parallel: number, work: (place: number) => Promise<unknown>): Promise<void> {
  await forEachBounded(Array(count).keys(), parallel, work);
}

async function cpuMs(count: number, pids: readonly number[], work: () => Promise<unknown>): Promise<number> {
  const before = usedSeconds(pids);
  await work();
  return ((usedSeconds(pids) - before) * 1000) / count;
}

/** The owner is still checkpointing the new entries. That cost belongs to them, not to the next measurement. */
async function idle(pids: readonly number[]): Promise<void> {
  for (let [before, now] = [0, usedSeconds(pids)]; now - before > IDLE_SECONDS; ) {
    await sleep(1000);
    [before, now] = [now, usedSeconds(pids)];
  }
}

function usedSeconds(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
}

function residentMib(pid: number): number {
  return Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]) / 1024;
}
