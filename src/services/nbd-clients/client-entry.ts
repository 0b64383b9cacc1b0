/** One client in the table of `client-table.ts`. */
import type { VolumeId } from '../../base/index.ts';
import { Client, UNKNOWN_POSITION } from '../../volume/index.ts';
import type { Link, StoredClient } from './client-file.ts';

export interface Entry extends Omit<StoredClient, 'volume' | 'state'> {
  readonly volume: VolumeId;
  readonly client: Client;
  /** While the client is lost, its names stay reserved at least until then. */
  reservedUntilMs: number;
  /** A connection that may yet continue a lost one. It is not kept, or the next one would continue it instead. */
  isUndecided?: boolean;
  /** Its process would reconnect by itself when the connection was lost. */
  wasGuest?: boolean;
  /** The most connections that the client has had at once, to which it may return. */
  mostLinks?: number;
  /** Absent if the entry has changed since it was last saved. */
  stored?: StoredClient | undefined;
}

export function isAttached({ links }: Entry): boolean {
  return links.some(({ isOpen }) => isOpen);
}

/** Returns true if a writer may reconnect by the link's name. */
export function isAwaited({ isOpen, reservesName }: Link): boolean {
  return reservesName && !isOpen;
}

export function hasExportOf({ exportName }: Link): (other: Link) => boolean {
  return (other) => other.exportName === exportName;
}

export function toStored(entry: Entry): StoredClient {
  const { volume, disconnects, isDismissed, lostMs } = entry;
  const identity = entry.isUndecided ? ({ kind: 'placeholder' } as const) : entry.identity;
  const links = entry.links.map((link) => ({ ...link }));
  return { volume, identity, links, disconnects, isDismissed, lostMs, state: { ...entry.client.saved } };
}

/** All connections of a previous process count as lost. A placeholder reserves the names of unknown processes. */
export function fromStored({ state, volume, ...stored }: StoredClient, wallMs: number): Entry {
  const isProcess = stored.identity.kind === 'process';
  return {
    ...stored,
    volume: volume as VolumeId,
    client: new Client({ ...state }, UNKNOWN_POSITION),
    links: stored.links.map((link) => ({ ...link, isOpen: false, reservesName: link.reservesName && isProcess })),
    lostMs: stored.lostMs ?? wallMs,
    reservedUntilMs: 0,
  };
}

/** Orders lost clients by how likely a new connection continues each: the one lost last, and then the writer. */
export function compareLost(first: Entry, second: Entry): number {
  const [one, other] = [second.client.saved, first.client.saved];
  const [a, b] = [one.ticket ?? { epoch: -1, count: 0 }, other.ticket ?? { epoch: -1, count: 0 }];
  return (
    (second.lostMs ?? 0) - (first.lostMs ?? 0) ||
    Number(other.isRefused) - Number(one.isRefused) ||
    a.epoch - b.epoch ||
    a.count - b.count ||
    Number(one.hasWritten) - Number(other.hasWritten)
  );
}
