/** The small disks. Most exist all month; the others are replaced at a steady rate, the oldest first. */
import type { AdminRequest } from '../../../../src/api/client/client.ts';
import { forEachBounded, type Prng } from '../../../../src/base/index.ts';
import { Content } from '../../lifecycle/content.ts';
import { pick } from '../../lifecycle/random.ts';
import { sleep } from '../../wait.ts';
import type { Month } from '../context.ts';
import type { Plan } from '../plan.ts';
import type { Tenants } from '../tenants/index.ts';
import { Disk, WHOLE_DISK, WORKING_SET } from './disk.ts';
import type { DriveContext } from './drive.ts';

/** The name of the snapshot schedule. */
export const SNAPSHOTS = 'daily';
/** The labels that the schedules select. */
export const WITH_SNAPSHOTS = { snapshots: 'daily' };
export const WITH_BACKUPS = { backups: 'daily' };
const BUSY_DISKS = 9;
const BUSY_PAUSE_MS = 400;
const TURNS_PER_BURST = 4;
const PARALLEL = 16;
const BLOCK_SIZES = [256 << 10, 4 << 20];
const TRASH_RETENTION_MS = { usual: 10_000, long: 86_400_000 };

export interface Template {
  readonly snapshot: string;
  readonly content: Content;
}

export interface FleetContext extends Month, Pick<DriveContext, 'faults' | 'maxLatencyMs'> {
  readonly plan: Plan;
  readonly request: AdminRequest;
}

export class Fleet {
  /** Permanent disks whose guests never rest during a fault. They have backups of their own. */
  readonly busy: Disk[] = [];
  /** The other disks that exist all month. */
  readonly permanent: Disk[] = [];
  /** A scheduled snapshot, from which some new disks are cloned. They outlive it. */
  template: Template | null = null;
  /** The disk that was removed by mistake yesterday. */
  trashed: Disk | null = null;
  private readonly temporary: Disk[] = [];
  private readonly month: FleetContext;
  private readonly prng: Prng;
  private readonly tenants: Tenants;

  constructor(month: FleetContext, prng: Prng, tenants: Tenants) {
    this.month = month;
    this.prng = prng;
    this.tenants = tenants;
  }

  get disks(): Disk[] {
    return [...this.busy, ...this.permanent, ...this.temporary];
  }

  async populate(): Promise<void> {
    const { disks, turnover, lifetimeDays } = this.month.plan;
    await this.setTrashRetention('usual');
    this.busy.push(...(await this.createDisks(BUSY_DISKS, { ...WITH_SNAPSHOTS, ...WITH_BACKUPS })));
    this.temporary.push(...(await this.createDisks(turnover * lifetimeDays, WITH_SNAPSHOTS)));
    this.permanent.push(...(await this.createDisks(Math.ceil((disks - this.disks.length) / 5), WITH_SNAPSHOTS)));
    // These have only the snapshots that site backups take.
    this.permanent.push(...(await this.createDisks(disks - this.disks.length, { snapshots: 'none' })));
  }

  /** Each guest sends this many requests. */
  use(requests: number): Promise<void> {
    return forEachBounded(this.disks, PARALLEL, async (disk) => {
      for (let sent = 0; sent < requests; sent++) await disk.use();
    });
  }

  /** Each guest sends this many requests, at random times within about `spanMs`. */
  async useSlowly(requests: number, spanMs: number): Promise<void> {
    const work = async (disk: Disk, prng: Prng) => {
      for (let sent = 0; sent < requests; sent++) {
        await sleep(prng.below(spanMs / requests));
        if (this.disks.includes(disk)) await disk.use();
      }
    };
    await Promise.all(this.disks.map((disk) => work(disk, this.prng.fork())));
  }

  async keepBusy(until: AbortSignal): Promise<void> {
    const work = async (disk: Disk) => {
      for (let turn = 1; !until.aborted; turn++, await sleep(BUSY_PAUSE_MS))
        await (turn % TURNS_PER_BURST === 0 ? disk.burst() : disk.use());
    };
    await Promise.all(this.busy.map(work));
  }

  /** Reads each disk in full once in this many days. */
  verify(periodDays: number): Promise<void> {
    const due = this.disks.filter((_, place) => (place + this.month.day) % periodDays === 0);
    return forEachBounded(due, PARALLEL, (disk) => disk.verify());
  }

  /** Creates the day's new disks, and removes as many. */
  async replace(): Promise<void> {
    const { plan, request, count } = this.month;
    this.temporary.push(...(await this.createDisks(plan.turnover, WITH_SNAPSHOTS)));
    for (const disk of this.temporary.splice(0, plan.turnover)) {
      const { name } = disk;
      await disk.verify();
      await disk.detach();
      await request('removeVolume', { name, query: { ifExists: true } });
      // A schedule never prunes the snapshots of a removed volume.
      for (const snapshot of await request('listVolumes', {
        query: { search: `${name}@${SNAPSHOTS}`, fields: 'name' },
      }))
        await request('removeVolume', { name: snapshot.name, query: { ifExists: true } });
      count('removedDisks');
    }
  }

  /** Half of the guests move with their disk. The requests of the others are forwarded from then on. */
  async migrate(): Promise<void> {
    const { plan, cluster, request, count } = this.month;
    const prng = this.prng.fork();
    for (let moves = 0; moves < 2 * plan.turnover; moves++) {
      const [disk, to] = [pick(prng, moves % 3 === 0 ? this.busy : this.permanent), pick(prng, cluster.names)];
      if (moves % 2 === 0) await disk.detach(to);
      await Promise.all([request('migrateVolume', { name: disk.name, body: { to } }), disk.use()]);
      count('migrations');
    }
  }

  /** Restores the disk that has spent a day and its GC cycles in the trash, and puts another one there. */
  async exchangeTrashed(): Promise<void> {
    const { request, day, days } = this.month;
    if (this.trashed !== null) {
      await request('restoreFromTrash', { name: this.trashed.name, body: {} });
      await this.trashed.verify();
      this.permanent.push(this.trashed);
    }
    this.trashed = day < days ? this.permanent.shift()! : null;
    if (this.trashed === null) return;
    await this.trashed.detach();
    await this.setTrashRetention('long');
    await request('removeVolume', { name: this.trashed.name });
    await this.setTrashRetention('usual');
  }

  private async setTrashRetention(kind: keyof typeof TRASH_RETENTION_MS): Promise<void> {
    await this.month.request('setTrashRetention', { body: { retentionMs: TRASH_RETENTION_MS[kind] } });
  }

  private async createDisks(length: number, labels: Record<string, string>): Promise<Disk[]> {
    const { cluster, count, request } = this.month;
    const images = this.tenants.images();
    const orders = Array.from({ length }, () => ({ number: count('createdDisks'), prng: this.prng.fork() }));
    const disks: Disk[] = [];
    await forEachBounded(orders.entries(), 4, async ([place, { number, prng }]) => {
      const name = `disk${number}`;
      const query = { ifMissing: true };
      const { template } = this;
      let [content, firstWrite] = [new Content(WHOLE_DISK.length), WORKING_SET];
      if (number % 3 === 0) {
        const blockSize = BLOCK_SIZES[number % BLOCK_SIZES.length];
        await request('createVolume', { query, body: { name, size: WHOLE_DISK.length, blockSize } });
        firstWrite = WHOLE_DISK;
      } else if (number % 6 === 1 && template !== null) {
        await request('cloneSnapshot', { name: template.snapshot, query, body: { name } });
        content = template.content.copy();
      } else {
        const { account, file, stamp } = pick(prng, images);
        await request('cloneFile', { query, body: { name, account, file, format: 'raw' } });
        content.acknowledgeWrite(WHOLE_DISK, stamp);
      }
      await request('labelVolume', { name, body: labels });
      disks[place] = new Disk(this.month, prng, name, pick(prng, cluster.names), content);
      await disks[place].fill(firstWrite);
    });
    return disks;
  }
}
