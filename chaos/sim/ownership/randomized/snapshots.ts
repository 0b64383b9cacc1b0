/**
 * The snapshots of a run. Their content must never change, and must match the volume at some point during the snapshot
 * request.
 */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { IO_READ } from '../../../../src/volume/device.ts';
import { Violation } from '../../../checkers/checker.ts';
import { SECTOR_BYTES } from '../../../checkers/never-torn-nor-foreign.ts';
import { submit } from '../io.ts';
import { placeOf } from '../ledger.ts';
import type { GuestRead } from './account.ts';
import type { ControlProcess } from './control-process.ts';
import { after, RETRY_MS, usedSectors } from './convergence.ts';
import { found } from './guests.ts';
import type { SimNode } from './node.ts';
import type { OwnershipSimulation } from './simulation.ts';

const MAX = 6;
const MAX_AGED = 40;
const MAX_CACHED = 20;

interface Taken {
  readonly name: string;
  /** One read per sector that spans the request. The snapshot's content is its result. */
  readonly reads: ReadonlyMap<number, GuestRead>;
  /** The logical time at which the request completed. */
  readonly returned: number;
}

export class Snapshots {
  private asked = 0;
  private readonly all: Taken[] = [];
  private readonly sim: OwnershipSimulation;

  constructor(sim: OwnershipSimulation) {
    this.sim = sim;
  }

  get taken(): number {
    return this.all.length;
  }

  async take(control: ControlProcess): Promise<void> {
    const { isAged, cacheBytes } = this.sim.setting;
    if (this.asked >= (isAged ? MAX_AGED : cacheBytes ? MAX_CACHED : MAX) || this.sim.isSettling) return;
    const { account, disk, reverts } = this.sim;
    const { powerFailures } = disk;
    const { asked } = reverts;
    const name = `s${++this.asked}`;
    const reads = new Map(usedSectors(this.sim).map((sector) => [sector, account.beginRead(sector, 1)]));
    // Only the ledger checks these reads.
    for (const look of reads.values()) account.abandonRead(look);
    await control.snapshot(name);
    if (powerFailures === disk.powerFailures && asked === reverts.asked)
      this.all.push({ name, reads, returned: account.ledger.moment() });
  }

  /** Returns the name of a random snapshot, or null if there is none. */
  pick(): string | null {
    return this.all[this.sim.random.below(Math.max(1, this.all.length))]?.name ?? null;
  }

  /** Reads a random snapshot on one node, which may crash meanwhile. */
  look({ data }: SimNode): void {
    const { sim } = this;
    const snapshot = this.all[sim.random.below(Math.max(1, this.all.length))];
    // The node may not have applied the snapshot's creation yet.
    if (snapshot === undefined || !data?.serving || !data.volumes.names().includes(snapshot.name)) return;
    this.read(snapshot, data).catch((error: unknown) => sim.judge(() => this.checkReadError(snapshot, error)));
  }

  private checkReadError({ name }: Taken, error: unknown): void {
    if (!(error instanceof ArchipelagoError) || error.code === 'internal') throw error;
    if (error.code === 'io-error' && this.sim.storeFailed) return;
    throw new Violation('guest-errors', `a read of snapshot ${name} failed: ${error.code}: ${error.message}`);
  }

  async readAll(): Promise<void> {
    for (const snapshot of this.all) {
      for (const node of this.sim.setting.isAged ? [this.sim.pickNode()] : this.sim.nodes) {
        // A node can serve its volumes before its registry has caught up.
        while (node.data?.volumes.names().includes(snapshot.name) === false) await after(this.sim, RETRY_MS);
        if (node.data !== null) await this.read(snapshot, node.data);
      }
    }
  }

  private async read({ name, reads, returned }: Taken, data: NonNullable<SimNode['data']>): Promise<void> {
    const { account } = this.sim;
    const device = await data.volumes.attach(name);
    for (const [sector, look] of reads) {
      const bytes = new Uint8Array(SECTOR_BYTES);
      await submit(device, IO_READ, sector * SECTOR_BYTES, bytes);
      this.sim.judge(() => {
        const [write = 0] = found(bytes, sector);
        account.ledger.snapshots.read(`${name} ${placeOf(1, sector)}`, write);
        account.endReadAt(look, write, returned);
      });
    }
    await device.close();
    data.store.dropCache();
  }
}
