/**
 * Disconnects NBD clients when the registry orders it, or when this node no longer has the volume open in the mode that
 * they need.
 */
import { isAddressOf, type VolumeId } from '../../base/index.ts';
import type { AttachedClient } from '../../gateway/nbd/connection.ts';
import { reservedNamesOf, type VolumeRecord } from '../../registry/index.ts';
import { isOpenSince, refusesHostDevices } from '../../volume/index.ts';
import type { UnconfirmedNames } from './unconfirmed-names.ts';

type Order = NonNullable<VolumeRecord['disconnected']>;

/** Returns true if the orders up to the latest one address a client that attached after `before` of them. */
export function isAddressedBy({ count, client }: Order, address: string, before: number): boolean {
  if (count === before) return false;
  // Only the latest order's target is recorded, so any missed order applies to all clients.
  return count > before + 1 || client === null || isAddressOf(address, client);
}

export class Disconnects {
  /** The latest disconnect order of each volume that ever had one. */
  private readonly orders = new Map<VolumeId, Order>();
  private readonly node: string;
  private readonly clientsOf: (record: VolumeRecord) => AttachedClient[];
  private readonly unconfirmed: UnconfirmedNames | undefined;

  constructor(node: string, clientsOf: (record: VolumeRecord) => AttachedClient[], unconfirmed?: UnconfirmedNames) {
    this.unconfirmed = unconfirmed;
    this.node = node;
    this.clientsOf = clientsOf;
  }

  /** Must be called before the volume gets the record, so that a disconnected client cannot reach the next owner. */
  update(record: VolumeRecord): void {
    this.endOpenings(record);
    this.endRefutedLookups(record);
    if (refusesHostDevices(record, this.node))
      for (const client of this.clientsOf(record)) if (client.isHostDevice) client.disconnect();
    const { id, disconnected } = record;
    const before = this.orderCount(id);
    if (disconnected === undefined || disconnected.count === before) return;
    this.orders.set(id, disconnected);
    for (const client of this.clientsOf(record))
      if (this.mustDisconnect(id, client.address, before)) client.disconnect();
  }

  private endRefutedLookups(record: VolumeRecord): void {
    const lookup = this.unconfirmed?.takeRefuted(record.id, [record.name, ...reservedNamesOf(record)]);
    if (!lookup) return;
    for (const client of new Set([...lookup.names].flatMap((name) => this.clientsOf({ ...record, name }))))
      if (client.device === null || lookup.devices.has(client.device)) client.disconnect();
  }

  private endOpenings(record: VolumeRecord): void {
    if (record.openings === undefined) return;
    for (const client of this.clientsOf(record)) {
      if (client.opening !== null && !isOpenSince(record, this.node, client.opening)) client.disconnect();
    }
  }

  /** Returns the number of disconnect orders for a volume that this process has seen. */
  orderCount(id: VolumeId): number {
    return this.orders.get(id)?.count ?? 0;
  }

  /** Returns true if a client that attached after `before` disconnect orders must be disconnected. */
  mustDisconnect(id: VolumeId, address: string, before: number): boolean {
    const order = this.orders.get(id);
    return order === undefined ? before !== 0 : isAddressedBy(order, address, before);
  }

  remove(id: VolumeId): void {
    this.orders.delete(id);
  }
}
