/**
 * Restores volumes and snapshots of one cluster with their settings and relations, so that they share blocks again.
 * The cluster holds the only state: a repetition skips what exists, and overwrites nothing.
 */
import { ChunkIndex } from '../chunks/chunk-index.ts';
import type { ClusterContext } from '../context.ts';
import type { DiskObject } from '../objects/requests.ts';
import { type BranchOptions, BranchRestorer } from './branch-restorer.ts';
import { type DiskCopies, findRelatives, restoreDiskCopies } from './disk-objects.ts';
import { restoreImageClones } from './image-clones.ts';
import type { RestoreItem } from './items.ts';
import { arrangeBranches, type Root } from './lineage.ts';
import { type OlderCopyPolicy, setAsideOutdated } from './older-copies.ts';
import { isPending, type PlannedItem, type PlannedResult, planRestore, type RestorePlan } from './plan.ts';

export interface VolumeSetRequest extends BranchOptions, OlderCopyPolicy {
  readonly items: readonly RestoreItem[];
  readonly disks?: readonly DiskObject[] | undefined;
  readonly dryRun?: boolean | undefined;
}

/** Returns a result for each selected item. Damage and conflicts fail only the items that they concern. */
export async function restoreVolumes(request: VolumeSetRequest, context: ClusterContext): Promise<PlannedResult[]> {
  const plan = await planRestore(request, context);
  if (request.dryRun) return plan.results;
  // What cannot be set aside is a conflict in the next plan.
  const rest = { ...request, olderCopies: request.olderCopies === 'keep' ? request.olderCopies : undefined };
  if (plan.outdated.length === 0) return restorePlanned(plan, rest, context);
  const annotate = await setAsideOutdated(plan.outdated, request.clusterId, context);
  const results = await restorePlanned(await planRestore(rest, context), rest, context);
  results.forEach(annotate);
  return results;
}

async function restorePlanned(plan: RestorePlan, request: VolumeSetRequest, context: ClusterContext) {
  await carryOut(plan, request, context);
  const { results } = plan;
  // A concurrent restore may have published a volume first, which fails it here together with its clones.
  while (results.some(({ state }) => state === 'failed')) {
    const next = await planRestore(request, context);
    const failed = [...next.results.entries()].filter(([place]) => results[place]!.state === 'failed');
    if (!failed.some(([, { state }]) => state === 'present')) break;
    await carryOut(next, { ...request, disks: [] }, context);
    for (const [place, result] of failed) results[place] = result;
  }
  return results;
}

async function carryOut(plan: RestorePlan, request: VolumeSetRequest, context: ClusterContext): Promise<void> {
  const { items, displaced } = plan;
  if (displaced !== null)
    await context.client.request('renameVolume', { name: `id:${displaced.id}`, body: { name: displaced.name } });
  const count = items.filter(isPending).reduce((sum, { header }) => sum + header.dataBytes / header.chunkSize, 0);
  const chunks = context.chunks ?? new ChunkIndex(context.target, count);
  const restorer = new BranchRestorer(request, plan, { ...context, chunks });
  const families = Map.groupBy(arrangeBranches(items, request.clusterId), ({ first }) => first.description.image);
  const disks = new Set(await findRelatives(request.disks ?? [], items, restorer));
  // An object can be the origin of volumes, and the copy of another object's clone. Each waits for its source.
  async function restoreFamily(image: string | null): Promise<void> {
    const roots = families.get(image) ?? [];
    families.delete(image);
    for (const copies of disks) if (copies.disks.some(({ path }) => path === image)) await restoreDisks(copies);
    await restoreRoots(image, roots, items, restorer);
  }
  async function restoreDisks(copies: DiskCopies): Promise<void> {
    disks.delete(copies);
    if (isPending(copies.relative)) await restoreFamily(copies.relative.description.image);
    await restoreDiskCopies(copies, restorer);
  }
  for (const image of families.keys()) await restoreFamily(image);
  for (const copies of disks) await restoreDisks(copies);
}

async function restoreRoots(
  image: string | null,
  roots: readonly Root[],
  items: readonly PlannedItem[],
  restorer: BranchRestorer,
): Promise<void> {
  for (const [seed, branches] of Map.groupBy(roots, (root) => root.seed)) {
    if (seed !== null || image === null) {
      await restorer.restoreFromSeed(branches, seed);
      continue;
    }
    for (const [blockSize, clones] of Map.groupBy(branches, ({ first }) => first.header.blockSize)) {
      const family = items.filter((item) => item.description.image === image && item.header.blockSize === blockSize);
      await restoreImageClones(image, clones, family, restorer);
    }
  }
}
