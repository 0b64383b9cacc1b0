/**
 * Sends NBD clients of this process away when the registry says so, or when their node does not have the volume open
 * any more as they need it.
 */
import { isAddressOf, type VolumeId } from '../../base/index.ts';
import type { NbdClient } from '../../gateway/nbd/connection.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import { isOpenSince, refusesHostDevices } from '../../volume/index.ts';

export class Disconnects {
  /** What the registry has said last of each volume whose clients were ever sent away. */
  private readonly heard = new Map<VolumeId, NonNullable<VolumeRecord['disconnected']>>();
  private readonly node: string;
  private readonly clientsOf: (record: VolumeRecord) => NbdClient[];

  constructor(node: string, clientsOf: (record: VolumeRecord) => NbdClient[]) {
    this.node = node;
    this.clientsOf = clientsOf;
  }

  /** To be called with each record before its volume hears of it: whoever is sent away must not find the next owner. */
  update(record: VolumeRecord): void {
    this.endOpenings(record);
    if (refusesHostDevices(record, this.node))
      for (const client of this.clientsOf(record)) if (client.isHostDevice) client.disconnect();
    const { id, disconnected } = record;
    const before = this.heardOf(id);
    if (disconnected === undefined || disconnected.count === before) return;
    this.heard.set(id, disconnected);
    for (const client of this.clientsOf(record)) if (this.wasSentAway(id, client.address, before)) client.disconnect();
  }

  private endOpenings(record: VolumeRecord): void {
    if (record.openings === undefined) return;
    for (const client of this.clientsOf(record)) {
      if (client.opening !== null && !isOpenSince(record, this.node, client.opening)) client.disconnect();
    }
  }

  /** How often the clients of a volume were sent away, as far as this process has heard. */
  heardOf(id: VolumeId): number {
    return this.heard.get(id)?.count ?? 0;
  }

  /** Whether a client has to go that was attached when they had been sent away so often. */
  wasSentAway(id: VolumeId, address: string, before: number): boolean {
    const { count = 0, client = null } = this.heard.get(id) ?? {};
    if (count === before) return false;
    // Whom the earlier ones were for is not known any more.
    return count > before + 1 || client === null || isAddressOf(address, client);
  }

  remove(id: VolumeId): void {
    this.heard.delete(id);
  }
}
