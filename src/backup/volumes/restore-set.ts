/**
 * Restores volumes and snapshots of one cluster with their settings and relations, so that they share blocks again.
 * The cluster holds the only state: a repetition skips what exists, and overwrites nothing.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import type { ClusterContext } from '../context.ts';
import type { OlderCopyPolicy, RestoreItem } from '../core/older-copies.ts';
import { asideNote, type CopySetAside } from '../core/restore-plan.ts';
import { handleOf } from '../handles.ts';
import type { DiskObject } from '../objects/requests.ts';
import { hasCode } from '../target/errors.ts';
import { type BranchOptions, BranchRestorer } from './branch-restorer.ts';
import { type DiskCopies, findRelatives, restoreDiskCopies } from './disk-objects.ts';
import { restoreImageClones } from './image-clones.ts';
import { arrangeBranches, type Root } from './lineage.ts';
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
  const rest = { ...request, olderCopies: request.olderCopies === 'keep' ? request.olderCopies : undefined };
  return restorePlanned(await setAsideCopies(plan, request, context), rest, context);
}

/** Executes the first step of a plan. If the node refuses a part of it, returns a plan without that part. */
export async function setAsideCopies(first: RestorePlan, request: VolumeSetRequest, context: ClusterContext) {
  const refusals = new Map<string, string>();
  const done: CopySetAside[] = [];
  let plan = first;
  for (let place = 0; place < plan.setAside.length; ) {
    const step = plan.setAside[place++]!;
    const refusal = await setAside(step, request.clusterId, context);
    if (refusal === null) {
      done.push(step);
      continue;
    }
    plan = await planRestore(request, context, refusals.set(step.id, refusal));
    place = 0;
    for (const each of done)
      plan.results.find(({ oldId }) => oldId === each.successor.id)!.warnings.push(asideNote(each));
  }
  return plan;
}

/** Returns the reason of a refusal. */
async function setAside({ id, newName, successor }: CopySetAside, clusterId: string, context: ClusterContext) {
  const body = { id, name: newName, successor: { name: successor.name, handle: handleOf(clusterId, successor.id) } };
  try {
    await context.client.request('setAsideCopy', { body }, { signal: context.signal });
    return null;
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || !hasCode(error, 'in-use', 'exists', 'conflict')) throw error;
    return error.hint === null ? error.message : `${error.message}; ${error.hint}`;
  }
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
    await context.client.request('renameVolume', { name: `id:${displaced.id}`, body: { name: displaced.newName } });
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
