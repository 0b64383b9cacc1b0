/** The metadata contexts `base:allocation` and `qemu:dirty-bitmap:SNAPSHOT`: their negotiation, and their extents. */
import { ArchipelagoError, type VolumeId } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';
import type { Device, Extent } from '../../volume/index.ts';
import type { ClientExports } from './client-exports.ts';

/** The number of bitmaps that one connection may select. */
export const MAX_BITMAPS = 8;
const ALLOCATION_ID = 1;
const FIRST_BITMAP_ID = 2;

export interface ContextRequest {
  readonly name: string;
  readonly queries: readonly string[];
}

export interface MetaContext {
  readonly id: number;
  readonly name: string;
}

export interface ContextSelection {
  readonly baseAllocation: boolean;
  /** The snapshots of the bitmaps, in the order of their context ids. An id is immune to renames and reused names. */
  readonly bitmapBases: readonly VolumeId[];
}

export const NO_CONTEXTS: ContextSelection = { baseAllocation: false, bitmapBases: [] };

/** Serves NBD_OPT_LIST_META_CONTEXT, in which a query that ends at a colon of the namespace is a wildcard. */
export async function listContexts(exports: ClientExports, { name, queries }: ContextRequest): Promise<MetaContext[]> {
  const wants = (...matches: string[]) => queries.length === 0 || matches.some((match) => queries.includes(match));
  const [named, withRelated] = [snapshotsIn(queries), wants('qemu:', nbd.DIRTY_BITMAP)];
  const bases = withRelated || named.length > 0 ? await exports.listBases(name, named, withRelated) : [];
  const allocation = wants('base:', nbd.BASE_ALLOCATION) ? [nbd.BASE_ALLOCATION] : [];
  return [...allocation, ...bases.map((base) => nbd.DIRTY_BITMAP + base)].map((name) => ({ id: 0, name }));
}

/** Serves NBD_OPT_SET_META_CONTEXT. It omits unusable bitmaps, and fails with the reason if no context remains. */
export async function selectContexts(
  exports: ClientExports,
  { name, queries }: ContextRequest,
): Promise<{ contexts: MetaContext[]; selection: ContextSelection }> {
  const snapshots = snapshotsIn(queries);
  const { bases, errors } =
    snapshots.length === 0
      ? { bases: new Map<string, VolumeId>(), errors: [] }
      : await exports.selectBases(name, snapshots);
  const baseAllocation = queries.includes(nbd.BASE_ALLOCATION);
  const contexts = [
    ...(baseAllocation ? [{ id: ALLOCATION_ID, name: nbd.BASE_ALLOCATION }] : []),
    ...Array.from(bases.keys(), (snapshot, place) => ({
      id: FIRST_BITMAP_ID + place,
      name: nbd.DIRTY_BITMAP + snapshot,
    })),
  ];
  if (contexts.length === 0 && errors[0] !== undefined) throw errors[0];
  return { contexts, selection: { baseAllocation, bitmapBases: [...bases.values()] } };
}

export function snapshotsIn(queries: readonly string[]): string[] {
  const bitmaps = queries.filter((query) => query.startsWith(nbd.DIRTY_BITMAP) && query !== nbd.DIRTY_BITMAP);
  return [...new Set(bitmaps)].map((query) => query.slice(nbd.DIRTY_BITMAP.length));
}

/** Serves the NBD_CMD_BLOCK_STATUS requests of one connection. */
export class BlockStatus {
  readonly selection: ContextSelection;
  private readonly device: Device;
  private readonly exports: ClientExports;

  constructor(device: Device, exports: ClientExports, { baseAllocation, bitmapBases }: ContextSelection) {
    this.device = device;
    this.exports = exports;
    this.selection = { baseAllocation, bitmapBases };
  }

  get hasContexts(): boolean {
    return this.selection.baseAllocation || this.selection.bitmapBases.length > 0;
  }

  /** Returns the payload of one reply chunk for each context. */
  async query(offset: number, length: number, maxExtents: number): Promise<Buffer[]> {
    const { device, exports, selection } = this;
    const payloads: Buffer[] = [];
    if (selection.baseAllocation) {
      const extents = await device.extents(offset, length, maxExtents);
      payloads.push(encodeStatus(ALLOCATION_ID, extents, 0, nbd.STATE_HOLE | nbd.STATE_ZERO));
    }
    for (const [place, id] of selection.bitmapBases.entries()) {
      const rootOfBase = () => exports.rootOfBase(id, device.blockSizeBytes);
      // If the base is removed meanwhile, its missing pages must not be reported as corruption.
      const written = await device.extents(offset, length, maxExtents, rootOfBase()).finally(rootOfBase);
      const healed = await exports.healedInBase(id, device.blockSizeBytes).finally(rootOfBase);
      const extents = healed?.addToBitmap(written, offset).slice(0, maxExtents) ?? written;
      payloads.push(encodeStatus(FIRST_BITMAP_ID + place, extents, nbd.STATE_DIRTY, 0));
    }
    return payloads;
  }
}

function encodeStatus(id: number, extents: readonly Extent[], allocatedFlags: number, otherFlags: number): Buffer {
  // The volume has shrunk since the request was validated.
  if (extents.length === 0) throw new ArchipelagoError('invalid-argument', 'past the end of the volume');
  const payload = Buffer.alloc(4 + 8 * extents.length);
  payload.writeUInt32BE(id);
  extents.forEach(({ lengthBytes, allocated }, place) => {
    payload.writeUInt32BE(lengthBytes, 4 + 8 * place);
    payload.writeUInt32BE(allocated ? allocatedFlags : otherFlags, 8 + 8 * place);
  });
  return payload;
}
