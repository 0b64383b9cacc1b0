/** A node with a disk that stalls, a busy volume `db`, and an empty volume `other` that must notice nothing. */
import { closeSync, openSync, readdirSync, statSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { type DiskFormat, mountStallingDisk, type StallingDisk } from '../../../chaos/process/stalling-disk.ts';
import type { Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { temporaryDirectory } from './clients.ts';
import { type Cluster, newCluster } from './cluster.ts';
import { atTestEnd, run } from './processes.ts';

export const PAGE = 4096;
export const PAGES = 256;
/** A stall ends only after its checks. A read that has not completed by now is waiting for that end. */
const GIVE_UP_MS = 20_000;

export class StallingNode {
  readonly disk: StallingDisk;
  readonly cluster: Cluster;
  db!: NbdClient;
  private other!: NbdClient;

  private constructor(disk: StallingDisk, cluster: Cluster) {
    this.disk = disk;
    this.cluster = cluster;
  }

  /** With `strictatime`, each read updates the access time, as the first one after a write does by default. */
  static async start(type: NonNullable<DiskFormat['type']>, upArguments: (directory: string) => Promise<string[]>) {
    const disk = await mountStallingDisk(atTestEnd, temporaryDirectory(), 1 << 30, { type, options: 'strictatime' });
    const node = new StallingNode(disk, await newCluster());
    await node.cluster.up(...(await upArguments(disk.directory)));
    for (const volume of ['db', 'other']) await node.cluster.createVolume(volume, '64M');
    await node.connect();
    for (let page = 0; page < PAGES; page++) await node.write(page);
    await node.db.flush();
    return node;
  }

  /** The gaps between the pages give the files of a directory store many extents. Rewrites keep the content. */
  write(page: number): Promise<void> {
    return this.db.write(2 * page * PAGE, Buffer.alloc(PAGE, 1 + (page % 255)));
  }

  async verify(page: number): Promise<void> {
    expect(Buffer.alloc(PAGE, 1 + (page % 255)).equals(await this.db.read(2 * page * PAGE, PAGE))).toBe(true);
  }

  /** Restarts the node on a new mount of its disk. */
  async remount(whileStopped?: () => void): Promise<void> {
    await Promise.all([this.db.close(), this.other.close()]);
    await this.cluster.terminate('n1');
    whileStopped?.();
    await this.disk.remount();
    await this.cluster.start('n1');
    await this.cluster.ready();
    await this.connect();
  }

  /** Sends random requests to `db` until the returned function is called. */
  startGuest(random: Prng, request: (page: number) => Promise<unknown>): () => Promise<unknown> {
    let isRunning = true;
    const queues = Array.from({ length: 4 }, async () => {
      while (isRunning) await request(random.below(PAGES));
    });
    const ended = Promise.all(queues);
    return () => {
      isRunning = false;
      return ended;
    };
  }

  /**
   * Stalls the disk in a commit of its journal, starts `requests`, and expects reads of a hole to complete meanwhile.
   * With `alsoRequests`, those must complete during the stall too.
   */
  async expectUnaffected(requests: () => Promise<unknown>, alsoRequests: boolean): Promise<void> {
    const waiting: Promise<unknown>[] = [];
    const outcome = await this.disk.whileStalled(async () => {
      // The sync of the directory starts a commit. That of the file system fills the disk's queue with data.
      waiting.push(run('sync', [this.disk.directory]), run('sync', ['--file-system', this.disk.directory]));
      // Without these pauses, the test would still pass, but could miss a fault.
      await sleep(100);
      const requested = requests();
      const reading = (async () => {
        for (let count = 0; count < 5; count++) await sleep(30).then(() => this.other.read(0, PAGE));
        if (alsoRequests) await requested;
        return 'completed during the stall';
      })();
      waiting.push(requested, reading);
      return Promise.race([reading, sleep(GIVE_UP_MS, 'waited for the disk', { ref: false })]);
    });
    await Promise.all(waiting);
    expect(outcome).toBe('completed during the stall');
  }

  private async connect(): Promise<void> {
    this.db = await NbdClient.connect(this.cluster.uri('db', 'n1'));
    this.other = await NbdClient.connect(this.cluster.uri('other', 'n1'));
    await this.other.read(0, PAGE);
  }
}

/** Adds extents beyond the end of each file, so that its inode cannot hold them all. The first read must load them. */
export function addExtents(directory: string, suffix: string): void {
  for (const name of readdirSync(directory).filter((each) => each.endsWith(suffix))) {
    const { size } = statSync(join(directory, name));
    const fd = openSync(join(directory, name), 'r+');
    for (let extent = 1; extent <= 32; extent++) writeSync(fd, Buffer.alloc(PAGE), 0, PAGE, size + extent * 32 * PAGE);
    closeSync(fd);
  }
}
