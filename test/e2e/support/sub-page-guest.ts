/** A client that changes a volume in pieces smaller than a 4 KiB page, takes snapshots, and knows all their content. */
import { Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { expectBytes } from '../../contract/store-support.ts';
import type { Cluster } from './cluster.ts';

const SECTOR = 512;
const SIZE = 16 << 20;
/** A burst stays within this many bytes, so that its requests share pages. */
const WINDOW = 128 << 10;
const KEPT_SNAPSHOTS = 3;
const VOLUME = 'disk';

export class SubPageGuest {
  readonly counts = { writes: 0, zeroes: 0, trims: 0, snapshots: 0 };
  private readonly cluster: Cluster;
  private readonly prng: Prng;
  private readonly content = new Uint8Array(SIZE);
  private readonly snapshots = new Map<string, Uint8Array>();

  private constructor(cluster: Cluster, seed: number) {
    this.cluster = cluster;
    this.prng = new Prng(seed);
  }

  static async create(cluster: Cluster, seed: number): Promise<SubPageGuest> {
    await cluster.createVolume(VOLUME, String(SIZE));
    return new SubPageGuest(cluster, seed);
  }

  /** Verifies the window of each burst. A snapshot makes the next changes create objects. */
  run(durationMs: number): Promise<void> {
    const endMs = performance.now() + durationMs;
    return this.attached(VOLUME, async (client) => {
      while (performance.now() < endMs) {
        // First, so that a run ends with logged writes.
        if (this.prng.chance(0.1)) await this.snapshot();
        const start = SECTOR * this.prng.below((SIZE - WINDOW) / SECTOR);
        await this.burst(client, start);
        await client.flush();
        expectBytes(await client.read(start, WINDOW), this.content.subarray(start, start + WINDOW));
      }
    });
  }

  /** Reads the volume and all its snapshots. */
  async verify(): Promise<void> {
    for (const [name, content] of [[VOLUME, this.content] as const, ...this.snapshots])
      await this.attached(name, async (client) => expectBytes(await client.read(0, SIZE), content));
  }

  /** Sends requests that do not overlap, all at once and in any order. */
  private burst(client: NbdClient, start: number): Promise<unknown> {
    const { prng } = this;
    const sectors = () => SECTOR * (1 + prng.below(prng.chance(0.9) ? 7 : 40));
    const pieces: [offset: number, length: number][] = [];
    for (let offset = start, left = 1 + prng.below(32); left > 0 && offset < start + WINDOW; left--) {
      const length = Math.min(sectors(), start + WINDOW - offset);
      pieces.splice(prng.chance(0.5) ? pieces.length : prng.below(pieces.length + 1), 0, [offset, length]);
      offset += length + (prng.chance(0.3) ? 0 : sectors());
    }
    return Promise.all(pieces.map(([offset, length]) => this.change(client, offset, length)));
  }

  private change(client: NbdClient, offset: number, length: number): Promise<void> {
    const { prng, counts } = this;
    const kind = prng.chance(0.7) ? 'writes' : prng.chance(0.5) ? 'zeroes' : 'trims';
    const bytes = Buffer.alloc(length, kind === 'writes' ? `write ${counts.writes} ` : 0);
    counts[kind]++;
    this.content.set(bytes, offset);
    if (kind === 'writes') return client.write(offset, bytes);
    return kind === 'zeroes' ? client.zero(offset, length) : client.trim(offset, length);
  }

  private async snapshot(): Promise<void> {
    const { request } = this.cluster.admin('n1');
    const name = `snapshot-${this.counts.snapshots++}`;
    await request('snapshotVolume', { name: VOLUME, body: { name } });
    this.snapshots.set(name, this.content.slice());
    if (this.snapshots.size <= KEPT_SNAPSHOTS) return;
    const [oldest] = this.snapshots.keys();
    this.snapshots.delete(oldest!);
    await request('removeVolume', { name: oldest!, query: { permanent: true } });
  }

  private async attached(name: string, work: (client: NbdClient) => Promise<void>): Promise<void> {
    const client = await NbdClient.connect(this.cluster.uri(name, 'n1'));
    await work(client).finally(() => client.close());
  }
}
