/**
 * The cost of PUT and list with ten million names in the object index, compared with one million.
 *
 * Each size has its own one-node cluster, whose index is filled offline. New names arrive in random order, which is the
 * worst case for checkpoints. The CPU time of a PUT is that of all processes, plus its share of one whole checkpoint.
 * Requests alternate between the clusters, and the results are those of the median pair. The memory is the peak
 * resident size of the index process: first through that checkpoint, then through the takeover of a nearly full
 * journal, and a GC cycle that runs together with `objects check` and PUTs. The filled records have no blocks in the
 * store, so GC marks their ids but does not list them.
 *
 * `--names N` (10,000,000) sets the larger size; the smaller one is a tenth. `--requests-only` omits the takeover, GC
 * and the check. The benchmark needs 5 GiB of disk space.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { appendFileSync, globSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster } from '../chaos/process/cluster.ts';
import { sleep } from '../chaos/process/wait.ts';
import { forEachBounded } from '../src/base/index.ts';
import { IndexClient } from '../src/cluster/index-client.ts';
import { FILES_SOCKET } from '../src/cluster/objects-methods.ts';
import { systemClock } from '../src/daemon/clock.ts';
import { loadConfig } from '../src/daemon/config.ts';
import { nodePaths } from '../src/daemon/layout.ts';
import { groupMembers, readPidFile } from '../src/daemon/processes.ts';
import { INDEX_PID_FILE } from '../src/daemon/start-checks.ts';
import { SIZES } from '../src/mapper/table/table-content.ts';
import type { BenchResult } from './main.ts';
import { cpuSeconds } from './support/cpu.ts';
import { type Bar, figure, middlePair, note, type Pair } from './support/figures.ts';
import { ObjectClient } from './support/objects/client.ts';
import { fillIndex, nameAt } from './support/objects/fill.ts';
import { copier } from './support/objects/growth.ts';
import { ACCOUNT, USER } from './support/objects/peers.ts';
import { inDirectory } from './support/processes.ts';

const TEMPLATE = { account: ACCOUNT, container: 'small', name: 'source' };
const CONTAINER = 'photos';
const PARALLEL = 16;
const TURNS = 5;
/** The requests of one turn. */
const PUTS = 1500;
const LISTS = 300;
const LISTED = 500;
/** The names that are added between two looks at the journal. */
const BATCH = 1000;
const SLOWER: Bar = { of: 'ratio', limit: 1.3 };
const MEMORY: Bar = { of: 'ours', limit: 600 };

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const options = { names: { type: 'string', default: '10000000' }, 'requests-only': { type: 'boolean' } } as const;
  const { values } = parseArgs({ args: [...args], options });
  const count = Number(values.names);
  return withIndex(count / 10, (small) =>
    withIndex(count, async (large) => [
      ...(await compareRequests(large, small)),
      ...(values['requests-only'] ? [] : await measureMaintenance(large)),
    ]),
  );
}

async function compareRequests(large: FilledNode, small: FilledNode): Promise<BenchResult[]> {
  const [ours, peer] = [await measureFirstJournal(large), await measureFirstJournal(small)];
  const [puts, lists]: [Pair[], Pair[]] = [[], []];
  const listMs = (node: FilledNode) => node.cpuMsEach(LISTS, () => node.list());
  for (let turn = 0; turn < TURNS; turn++) {
    puts.push({ ours: (await large.putMs()) + ours.checkpointMs, peer: (await small.putMs()) + peer.checkpointMs });
    lists.push({ ours: await listMs(large), peer: await listMs(small) });
  }
  const [put, list] = [middlePair(puts), middlePair(lists)];
  return [
    figure('PUT 4 KiB with its share of a checkpoint: CPU', put.ours, put.peer, 'ms', SLOWER),
    figure('  that share', ours.checkpointMs, peer.checkpointMs, 'ms', null),
    figure('  the first PUTs after a start, without that share', ours.coldMs, peer.coldMs, 'ms', null),
    figure(`list ${LISTED} names: CPU`, list.ours, list.peer, 'ms', SLOWER),
    figure('peak memory through a checkpoint', large.peakMib(), small.peakMib(), 'MiB', MEMORY),
  ];
}

function withIndex<Result>(count: number, measure: (node: FilledNode) => Promise<Result>): Promise<Result> {
  return inDirectory(async (directory) => {
    const node = new FilledNode(new Cluster(directory));
    await node.cluster.up('--nodes', '1');
    try {
      note(`${count} names: filled in ${(await seconds(() => node.fill(count))).toFixed(0)} s`);
      return await measure(node);
    } finally {
      node.client.close();
      await node.cluster.down();
    }
  });
}

/** Measures PUTs with cold caches, and the checkpoint of a full journal. */
async function measureFirstJournal(node: FilledNode): Promise<{ coldMs: number; checkpointMs: number }> {
  // The warm-up goes to another container, so that it compiles the code but caches no leaf of the names.
  await repeat(PUTS, () => node.put(TEMPLATE.container));
  await repeat(LISTS, () => node.list(TEMPLATE.container));
  const journalBefore = node.journalBytes();
  const coldMs = await node.putMs();
  const putsPerCheckpoint = (SIZES.checkpointAfterBytes * PUTS) / (node.journalBytes() - journalBefore);
  const header = node.header();
  await node.growJournal(1);
  const startedMs = performance.now();
  const wholeMs = await node.cpuMs(async () => {
    while (node.header().equals(header)) await sleep(50);
  });
  const tookSeconds = (performance.now() - startedMs) / 1000;
  note(`a checkpoint follows ${putsPerCheckpoint.toFixed(0)} PUTs, and took ${tookSeconds.toFixed(1)} s`);
  return { coldMs, checkpointMs: wholeMs / putsPerCheckpoint };
}

async function measureMaintenance(node: FilledNode): Promise<BenchResult[]> {
  const { cluster } = node;
  await node.growJournal(0.85);
  process.kill(node.indexPid(), 'SIGKILL');
  const results = [figure('first PUT after the index process was killed', await seconds(node.put), null, 's', null)];
  const [gc, check] = await Promise.all([
    seconds(() => cluster.jsonVia('n1', 'gc', 'run')),
    // The command fails unless the index is sound.
    seconds(() => cluster.jsonVia('n1', 'objects', 'check')),
    repeat(PUTS, () => node.put()),
  ]);
  return [
    ...results,
    figure('GC cycle, without its rate limit', gc, null, 's', null),
    figure('objects check', check, null, 's', null),
    figure('peak memory through takeover, GC and check', node.peakMib(), null, 'MiB', MEMORY),
  ];
}

class FilledNode {
  readonly cluster: Cluster;
  readonly client = new ObjectClient(PARALLEL);
  private readonly paths: ReturnType<typeof nodePaths>;
  private readonly index: IndexClient;
  private readonly copy: ReturnType<typeof copier>;
  private added = 0;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.paths = nodePaths(cluster.directory, 'n1');
    this.index = new IndexClient(join(this.paths.directory, FILES_SOCKET), systemClock);
    this.copy = copier(this.index, ACCOUNT, CONTAINER);
  }

  async fill(count: number): Promise<void> {
    const { cluster, client } = this;
    const { key, authUrl } = (await cluster.jsonVia('n1', 'account', 'create', ACCOUNT)) as {
      key: string;
      authUrl: string;
    };
    await client.signInWhenUp(authUrl, USER, key);
    for (const container of [TEMPLATE.container, CONTAINER]) await client.ask('PUT', container, new Uint8Array());
    await client.ask('PUT', `${TEMPLATE.container}/${TEMPLATE.name}`, randomBytes(4096));
    // This writes a checkpoint.
    await cluster.jsonVia('n1', 'gc', 'run', '--now');
    await cluster.down();
    appendFileSync(this.paths.config, '\n[gc]\nintervalMs = 0\nmaxOperationsPerSecond = 1000000\n');
    await fillIndex(loadConfig(this.paths.config), { template: TEMPLATE, container: CONTAINER, count });
    await cluster.up('--nodes', '1');
    await client.signInWhenUp(authUrl, USER, key);
  }

  readonly put = (container = CONTAINER) => this.client.ask('PUT', `${container}/${this.newName()}`, randomBytes(4096));

  list(container = CONTAINER): Promise<unknown> {
    return this.client.ask('GET', `${container}?format=json&limit=${LISTED}&marker=${nameAt(randomInt(2 ** 32))}`);
  }

  /** Adds names until the journal has a share of the size that starts a checkpoint. Copies are faster than PUTs. */
  async growJournal(share: number): Promise<void> {
    while (this.journalBytes() < share * SIZES.checkpointAfterBytes) await this.copy(BATCH, () => this.newName());
  }

  journalBytes(): number {
    const sizes = this.logFiles('journal.*').map((path) => statSync(path, { throwIfNoEntry: false })?.size ?? 0);
    return sizes.reduce((sum, size) => sum + size, 0);
  }

  header(): Buffer {
    return readFileSync(this.logFiles('header').sort().at(-1)!);
  }

  indexPid(): number {
    return readPidFile(join(this.paths.directory, INDEX_PID_FILE))!.pid;
  }

  peakMib(): number {
    return Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${this.indexPid()}/status`, 'latin1'))?.[1]) / 1024;
  }

  putMs(): Promise<number> {
    return this.cpuMsEach(PUTS, () => this.put());
  }

  async cpuMsEach(count: number, request: () => Promise<unknown>): Promise<number> {
    return (await this.cpuMs(() => repeat(count, request))) / count;
  }

  async cpuMs(work: () => Promise<unknown>): Promise<number> {
    const pids = groupMembers(this.cluster.daemon('n1'));
    const usedSeconds = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
    const before = usedSeconds();
    await work();
    return (usedSeconds() - before) * 1000;
  }

  private newName(): string {
    return nameAt(randomInt(2 ** 32), String(this.added++).padStart(8, '0'));
  }

  private logFiles(pattern: string): string[] {
    return globSync(join(this.cluster.directory, 'store/volumes/*/*', pattern));
  }
}

function repeat(count: number, work: () => Promise<unknown>): Promise<void> {
  return forEachBounded(Array(count).keys(), PARALLEL, work);
}

async function seconds(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}
