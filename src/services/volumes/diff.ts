/** Compares two maps page by page. The client keeps the position in an opaque cursor, so the nodes keep no state. */
import { z } from 'zod';
import type { Output } from '../../api/admin.ts';
import type { Input } from '../../api/handlers.ts';
import { ArchipelagoError, type Generation, type PageRef, type VolumeId, Windows } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import { SUB_BLOCKS } from '../../mapper/index.ts';
import { healedSince, healingsOf, type VolumeRecord } from '../../registry/index.ts';
import { ChangedBlocks } from '../../volume/index.ts';

/** Per volume. Otherwise hundreds of long responses could arrive in one iteration of the event loop that runs Raft. */
const PAGES_AT_ONCE = 2;

const counter = z.int().min(0);
const cursorSchema = z.strictObject({
  from: counter,
  to: counter,
  /** The map root and the size of the newer side when the comparison started. */
  root: z.strictObject({ generation: counter, sequence: counter, checksum: counter, blocks: counter }).nullable(),
  sizeBytes: counter,
  start: counter,
});

interface DiffCursor {
  readonly from: VolumeId;
  readonly to: VolumeId;
  readonly root: PageRef | null;
  readonly sizeBytes: number;
  readonly start: number;
}

export function diffHandler(cluster: ClusterAccess, request: DataChild['request']) {
  const windows = new Windows<string>(() => PAGES_AT_ONCE);
  return (input: Input<'diffVolume'>) => windows.run(input.query.to, () => diffVolume(cluster, request, input));
}

async function diffVolume(
  cluster: ClusterAccess,
  request: DataChild['request'],
  { name, query }: Input<'diffVolume'>,
): Promise<Output<'diffVolume'>> {
  const from = await cluster.find(name);
  const to = await cluster.find(query.to);
  if (from.kind !== 'snapshot') {
    const hint = 'take a snapshot of it, and compare with that';
    const message = `'${name}' is a volume, but the base of a diff must be a snapshot`;
    throw new ArchipelagoError('invalid-argument', message, { hint });
  }
  if (from.blockSizeBytes !== to.blockSizeBytes) {
    const sizes = `${from.blockSizeBytes} and ${to.blockSizeBytes} bytes`;
    const hint = 'their maps share no blocks; compare the data instead';
    throw new ArchipelagoError('invalid-argument', `'${name}' and '${query.to}' have blocks of ${sizes}`, { hint });
  }
  const cursor =
    query.cursor === undefined ? await firstCursor(cluster, from, to) : decodeCursor(query.cursor, from.id, to.id);
  const { root, sizeBytes, start } = cursor;
  const { blockSizeBytes } = to;
  const page = await cluster.atDataNode('diff', {
    from: from.root,
    to: root,
    sizeBytes,
    blockSizeBytes,
    start,
  });
  const { next } = page;
  const blocks = healedSince(healingsOf(cluster.registry.damageEntries()), from.id);
  const healed = blocks.length === 0 ? [] : await request('locateBlocks', { root: from.root, blocks });
  const byteAt = (subBlock: number) => Math.min(subBlock * (blockSizeBytes / SUB_BLOCKS), sizeBytes);
  const extents = new ChangedBlocks(healed, blockSizeBytes).addToDiff(page, byteAt(start), byteAt(next ?? Infinity));
  return { extents, next: next === null ? null : encodeCursor({ ...cursor, start: next }) };
}

async function firstCursor(cluster: ClusterAccess, from: VolumeRecord, to: VolumeRecord): Promise<DiffCursor> {
  const rootAtOwner = (volume: VolumeRecord) => cluster.atNode(cluster.ownerOf(volume), 'root', { id: volume.id });
  const root =
    to.kind === 'snapshot' ? to.root : await cluster.followOwner(() => cluster.find(`id:${to.id}`), rootAtOwner);
  return { from: from.id, to: to.id, root, sizeBytes: to.sizeBytes, start: 0 };
}

function encodeCursor(cursor: DiffCursor): string {
  return Buffer.from(JSON.stringify(cursor)).toString('base64url');
}

/** Throws `invalid-argument` if the cursor is malformed or belongs to another comparison. */
function decodeCursor(text: string, from: VolumeId, to: VolumeId): DiffCursor {
  let value: unknown = null;
  try {
    value = JSON.parse(Buffer.from(text, 'base64url').toString());
  } catch {
    // Rejected below.
  }
  const checked = cursorSchema.safeParse(value);
  if (!checked.success || checked.data.from !== from || checked.data.to !== to) {
    throw new ArchipelagoError('invalid-argument', 'the cursor does not belong to this comparison', {
      hint: 'start again without a cursor',
    });
  }
  const { root, sizeBytes, start } = checked.data;
  return { from, to, root: root && { ...root, generation: root.generation as Generation }, sizeBytes, start };
}
