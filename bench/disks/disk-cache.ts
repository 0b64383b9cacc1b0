/** Brings the disk cache of Archipelago into the state that a load needs, and counts its hits. */
import { randomBytes } from 'node:crypto';
import { closeSync, openSync, readdirSync, rmSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from '../../chaos/process/cluster.ts';
import { volumePath } from '../../chaos/process/raw-admin.ts';
import type { StallingDisk } from '../../chaos/process/stalling-disk.ts';
import { runFio } from '../support/fio.ts';
import { type Disk, nbdTarget } from './backend.ts';
import { type CacheState, DISK_CACHE_BYTES, type FioLoad } from './loads.ts';

/** The cache writes its last chunks and its indexes once a second. */
const SETTLE_MS = 2500;
/** Larger or sequential writes would bypass the cache. */
const REWRITES = ['--rw=randwrite', '--bs=64k', '--iodepth=16', `--io_size=${10 * DISK_CACHE_BYTES}`];

export interface CachePlace {
  readonly directory: string;
  readonly whileStalled?: StallingDisk['whileStalled'];
}

export class CacheControl {
  private readonly cluster: Cluster;
  private readonly node: string;
  private readonly place: CachePlace;
  private readonly signal: AbortSignal;
  private warmLoad: FioLoad | null = null;

  constructor(cluster: Cluster, node: string, place: CachePlace, signal: AbortSignal) {
    this.cluster = cluster;
    this.node = node;
    this.place = place;
    this.signal = signal;
  }

  /** Runs `body` with the cache in the state. */
  async inState<Result>(
    state: CacheState,
    load: FioLoad,
    disk: Disk,
    neighbor: () => Promise<Disk>,
    body: () => Promise<Result>,
  ): Promise<Result> {
    if (state !== 'warm' || this.warmLoad !== load) {
      await this.cluster.admin(this.node).call('DELETE', '/v1/caches');
      if (state !== 'cold') await this.warm(load, disk);
    }
    this.warmLoad = load;
    if (state === 'rewritten') await this.run(await neighbor(), [...REWRITES, `--size=${load.sizeBytes}`]);
    if (state === 'snapshotted') await disk.snapshot();
    if (state === 'restarted') await this.restart(disk);
    if (state === 'corrupted') for (const file of this.files()) corrupt(file);
    if (state === 'deleted') rmSync(join(this.place.directory, this.node), { recursive: true });
    return state === 'stalled' ? this.place.whileStalled!(body) : body();
  }

  async counts(): Promise<{ hits: number; misses: number }> {
    const metrics = await this.cluster.admin(this.node).metrics();
    const read = (name: string) =>
      Number(new RegExp(`^archipelago_disk_cache_${name}_total (.*)`, 'm').exec(metrics)![1]);
    return { hits: read('hits'), misses: read('misses') };
  }

  private warm({ sizeBytes, warming = [] }: FioLoad, disk: Disk): Promise<void> {
    return this.run(disk, ['--rw=randread', '--bs=4k', '--iodepth=32', `--size=${sizeBytes}`, ...warming]);
  }

  private async run({ name }: Disk, fio: readonly string[]): Promise<void> {
    await runFio(this.signal, [nbdTarget(this.cluster.uri(name, this.node))], fio);
    await sleep(SETTLE_MS, undefined, { signal: this.signal });
  }

  private async restart({ name }: Disk): Promise<void> {
    const { cluster, node } = this;
    await cluster.kill(node);
    await cluster.start(node);
    await cluster.ready();
    await cluster.admin(node).call('POST', volumePath(name, 'migrate'), { to: node });
  }

  private files(): string[] {
    const directory = join(this.place.directory, this.node);
    return readdirSync(directory).map((name) => join(directory, name));
  }
}

function corrupt(path: string): void {
  const file = openSync(path, 'rs+');
  writeSync(file, randomBytes(statSync(path).size));
  closeSync(file);
}
