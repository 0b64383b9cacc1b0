/** Lists every chunk that a manifest needs, in groups that manifests share. */
import { forEachBounded } from '../../base/index.ts';
import { PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import { type StoredManifest, withStoredManifest } from '../manifest.ts';
import { type ChunkHashes, chunkLength, type Geometry } from '../table.ts';
import { type Directory, hashesOf, type NodeRef, packLength } from './format.ts';
import { IndexReader } from './index-reader.ts';

export interface ChunkUse {
  readonly hash: string;
  /** Null for an index node, whose length no manifest records. */
  readonly length: number | null;
  /** Only for a chunk of a table. */
  readonly index?: number;
}

export interface ChunkGroup {
  /** The node that lists the chunks, and is one of them. Null if only this manifest has the group. */
  readonly ref: NodeRef | null;
  /** Throws `corrupt` if the node is unreadable. */
  read(): Promise<Iterable<ChunkUse>>;
}

export const usesOfNode = (ref: NodeRef): ChunkUse[] => hashesOf(ref).map((hash) => ({ hash, length: null }));

const usesOfTable = (table: ChunkHashes, geometry: Geometry) =>
  table.entries().map(([index, hash]) => ({ hash, length: chunkLength(geometry, index), index }));

/** Throws `corrupt` if the directory is unreadable. */
export async function chunkGroupsOf(manifest: StoredManifest, reader: IndexReader): Promise<ChunkGroup[]> {
  const { header } = manifest;
  if ('table' in manifest) return [{ ref: null, read: async () => usesOfTable(manifest.table, header) }];
  const { regions, nodes } = await reader.directory(manifest.root, header);
  return [{ ref: null, read: async () => nodes.flatMap(usesOfNode) }, ...groupsOfRegions(regions, header, reader)];
}

export function groupsOfRegions(regions: Directory, geometry: Geometry, reader: IndexReader): ChunkGroup[] {
  const readTable = async (ref: NodeRef, region: number) =>
    usesOfTable(await reader.table(ref, region, geometry), geometry);
  const readLayer = async (ref: NodeRef) => {
    const layer = await reader.layer(ref, geometry);
    return layer.packs.map((hash, pack) => ({ hash, length: packLength(layer, pack) }));
  };
  return [...regions].flatMap(([region, { refs }]) =>
    refs.map((ref, place) => ({
      ref,
      read: async () => [...usesOfNode(ref), ...(await (place === 0 ? readTable(ref, region) : readLayer(ref)))],
    })),
  );
}

export function forEachGroup(groups: readonly ChunkGroup[], work: (group: ChunkGroup) => Promise<unknown>) {
  return forEachBounded(groups, Math.min(groups.length, PARALLEL_REQUESTS), work);
}

/**
 * Returns the hashes of all chunks that a backup needs, or null if there is no such backup. The keys of the table are
 * meaningless.
 */
export function readNeededChunks(context: Pick<TargetContext, 'target' | 'chunks'>, id: string) {
  return withStoredManifest(context.target, id, async (manifest) => {
    if ('table' in manifest) return manifest;
    const table: ChunkHashes = new Map();
    await forEachGroup(await chunkGroupsOf(manifest, new IndexReader(context)), async (group) => {
      for (const { hash } of await group.read()) table.set(table.size, hash);
    });
    return { header: manifest.header, table };
  });
}
