/** The owner of one volume is killed, or paused and resumed, while clients at other nodes write. */

import type { Cluster } from '../../chaos/process/cluster.ts';
import { volumePath } from '../../chaos/process/raw-admin.ts';
import { eventually, sleep } from '../../chaos/process/wait.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import type { BenchResult } from '../main.ts';
import { figure, note, percentile } from '../support/figures.ts';
import { BLOCK_BYTES } from '../support/nbd.ts';

const VOLUME = 'failing';
const BLOCKS = 16;
const SECTOR_BYTES = 4096;
const SECTORS = BLOCK_BYTES / SECTOR_BYTES;
const DEPTH = 8;
/** The writers share each block, so a takeover must fence the objects that the previous owner still writes. */
const HERE = { first: 0, count: SECTORS / 2 };
const THERE = { first: SECTORS / 2, count: SECTORS / 2 };
const PAST_FAILURE_ANSWERS = 50;
const SETTLE_MS = 300;
const PATIENCE_MS = 60_000;
const LIMIT_MS = 5000;

/**
 * Writes unique numbers to sectors, one write per sector at a time, and records the last acknowledged number of each.
 */
class NumberedWriter {
  readonly answered = new Map<number, number>();
  readonly answersMs: number[] = [];
  private next: number;
  private stopping = false;
  private readonly workers: Promise<unknown>;

  constructor(client: NbdClient, part: { readonly first: number; readonly count: number }, firstNumber: number) {
    this.next = firstNumber;
    this.workers = Promise.all(Array.from({ length: DEPTH }, (_, worker) => this.work(client, part, worker)));
    // `progress` and `stop` report the failure.
    this.workers.catch(() => undefined);
  }

  private async work(
    client: NbdClient,
    part: { readonly first: number; readonly count: number },
    worker: number,
  ): Promise<void> {
    for (let turn = worker; !this.stopping; turn += DEPTH) {
      const sector = (turn % BLOCKS) * SECTORS + part.first + (Math.floor(turn / BLOCKS) % part.count);
      const number = this.next++;
      const data = Buffer.alloc(SECTOR_BYTES);
      for (let at = 0; at < SECTOR_BYTES; at += 8) data.writeDoubleBE(number, at);
      await client.write(sector * SECTOR_BYTES, data);
      this.answered.set(sector, number);
      this.answersMs.push(performance.now());
    }
  }

  async progress(answers: number): Promise<void> {
    const from = this.answersMs.length;
    const deadlineMs = performance.now() + PATIENCE_MS;
    while (this.answersMs.length < from + answers) {
      if (performance.now() > deadlineMs) throw new Error('a writer makes no progress');
      // The workers end before `stop` only if they fail.
      await Promise.race([sleep(10), this.workers]);
    }
  }

  /** Returns the longest gap between two acknowledgements that ends after `fromMs`. */
  longestGapMs(fromMs: number): number {
    let longest = 0;
    for (let at = this.answersMs.findIndex((each) => each > fromMs); at > 0 && at < this.answersMs.length; at++) {
      longest = Math.max(longest, (this.answersMs[at] as number) - (this.answersMs[at - 1] as number));
    }
    return longest;
  }

  async stop(): Promise<void> {
    this.stopping = true;
    await this.workers;
  }
}

export async function measureOwner(cluster: Cluster, runs: number): Promise<BenchResult[]> {
  const [owner, other] = cluster.names as [string, string];
  const admin = cluster.admin('n2');
  await admin.call('POST', '/v1/volumes', { name: VOLUME, size: BLOCKS * BLOCK_BYTES });
  const waits: { readonly how: 'kill' | 'stop'; readonly led: boolean; readonly ms: number }[] = [];
  const client = await NbdClient.connect(cluster.uri(VOLUME, 'n2'));
  const writer = new NumberedWriter(client, HERE, 1);
  await writer.progress(BLOCKS * 8);
  for (let run = 0; run < runs; run++) {
    const led = run % 4 < 2;
    await moved(cluster, owner);
    await leading(cluster, led ? owner : other);
    await writer.progress(PAST_FAILURE_ANSWERS);
    if (run % 2 === 0) {
      waits.push({ how: 'kill', led, ms: await waited(cluster, owner, writer, 'SIGKILL') });
      await cluster.up();
    } else waits.push({ how: 'stop', led, ms: await stopAndGoOn(cluster, owner, writer, run * 1e9) });
  }
  await writer.stop();
  await client.close();
  await verify(cluster, writer.answered);
  const of = (part: (wait: (typeof waits)[number]) => boolean) => waits.filter(part).map(({ ms }) => ms);
  const [kills, stops] = [of(({ how }) => how === 'kill'), of(({ how }) => how === 'stop')];
  const all = of(() => true);
  const [leaders, followers] = [of(({ led }) => led), of(({ led }) => !led)];
  note(`${kills.length} kills and ${stops.length} pauses of ${owner}, seen from ${other}`);
  return [
    figure('writer waits after SIGKILL of the owner, p50', percentile(kills, 50), null, 'ms', null),
    figure('writer waits after SIGSTOP of the owner, p50', percentile(stops, 50), null, 'ms', null),
    figure('writer waits where the owner led, too, p50', percentile(leaders, 50), null, 'ms', null),
    figure('writer waits where another node led, p50', percentile(followers, 50), null, 'ms', null),
    figure('writer waits after either, p99', percentile(all, 99), null, 'ms', { of: 'ours', limit: LIMIT_MS }),
  ];
}

/** Migrates the volume, with retries: a node that has just started may refuse it briefly. */
async function moved(cluster: Cluster, to: string): Promise<void> {
  const deadlineMs = performance.now() + PATIENCE_MS;
  for (;;) {
    try {
      const { owner } = await cluster.admin('n2').call<{ owner: { node: string } | null }>('GET', volumePath(VOLUME));
      if (owner?.node !== to) await cluster.admin('n2').call('POST', volumePath(VOLUME, 'migrate'), { to });
      return;
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
      await sleep(100);
    }
  }
}

export async function leading(cluster: Cluster, wanted: string): Promise<void> {
  const admin = cluster.admin('n2');
  await eventually(
    `${wanted} leads`,
    async () => {
      const { leader } = await admin.call<{ leader: string | null }>('GET', '/v1/cluster');
      if (leader === wanted) return true;
      // The transfer fails while the node is starting or catching up. The loop repeats it.
      await admin.call('POST', '/v1/cluster/leader', { to: wanted }).catch(() => undefined);
      return false;
    },
    PATIENCE_MS,
  );
}

async function waited(
  cluster: Cluster,
  owner: string,
  writer: NumberedWriter,
  signal: 'SIGKILL' | 'SIGSTOP',
): Promise<number> {
  const fromMs = performance.now();
  cluster.signal(owner, signal);
  // Acknowledgements that were already in flight do not count.
  await sleep(SETTLE_MS);
  await writer.progress(PAST_FAILURE_ANSWERS);
  return writer.longestGapMs(fromMs);
}

async function stopAndGoOn(
  cluster: Cluster,
  owner: string,
  writer: NumberedWriter,
  firstNumber: number,
): Promise<number> {
  await cluster.setWriters(VOLUME, 'many');
  const own = await NbdClient.connect(cluster.uri(VOLUME, 'n1'));
  const ownWriter = new NumberedWriter(own, THERE, firstNumber);
  await ownWriter.progress(BLOCKS * 8);
  const waitedMs = await waited(cluster, owner, writer, 'SIGSTOP');
  cluster.signal(owner, 'SIGCONT');
  await ownWriter.progress(PAST_FAILURE_ANSWERS);
  const { owner: now } = await cluster.admin('n2').call<{ owner: { node: string } | null }>('GET', volumePath(VOLUME));
  if (now?.node === owner) throw new Error('the node that was paused owns the volume, and has not been asked to');
  await ownWriter.stop();
  await own.close();
  await cluster.setWriters(VOLUME, 'one');
  await verify(cluster, ownWriter.answered);
  return waitedMs;
}

/** Verifies that every node reads the last acknowledged data, and that the map passes its check. */
async function verify(cluster: Cluster, expected: ReadonlyMap<number, number>): Promise<void> {
  for (const node of cluster.names) {
    const client = await NbdClient.connect(cluster.uri(VOLUME, node));
    for (const [sector, number] of expected) {
      const data = Buffer.from(await client.read(sector * SECTOR_BYTES, SECTOR_BYTES));
      for (let at = 0; at < SECTOR_BYTES; at += 8) {
        if (data.readDoubleBE(at) !== number)
          throw new Error(`node ${node}, sector ${sector}: ${data.readDoubleBE(at)} where ${number} was answered`);
      }
    }
    await client.close();
  }
  const check = await cluster
    .admin('n2')
    .call<{ ok: boolean; problems?: string[] }>('POST', volumePath(VOLUME, 'check'));
  if (!check.ok) throw new Error(`the check finds: ${JSON.stringify(check.problems)}`);
}
