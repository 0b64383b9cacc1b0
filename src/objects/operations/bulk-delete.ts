/** Deletes many objects and containers of one account for an owner. */

import { batchesOf, forEachBounded } from '../../base/index.ts';
import type { DeleteTarget, Refusal, Refused } from '../calls.ts';
import type { DeletionLabel } from '../core/moves.ts';
import { keyAllows } from '../policy/restrictions.ts';
import { enforce, openOther, type RequestContext } from './context.ts';
import { withSegmentsOfAll } from './large/deletion.ts';
import { ReusedSegments } from './large/reused-segments.ts';
import { runBulkChange } from './pacing.ts';
import { hasPolicy } from './policy-lookups.ts';
import { ObjectError } from './types.ts';

const PARALLEL_LOOKUPS = 16;
/** The index owner starts all targets of a call at once. */
const TARGETS_PER_CALL = 32;
const PARALLEL_CALLS = 8;

/**
 * Deletes up to `REMOVED_AT_ONCE` targets. Returns a result for each, in order. `progress` must throw once the client
 * has disconnected: a request that has waited in the queue would otherwise delete that client's later uploads.
 */
export async function deleteMany(
  context: RequestContext,
  targets: readonly DeleteTarget[],
  progress: () => void,
  label?: DeletionLabel,
): Promise<({ readonly refused: Refusal | 'forbidden' | 'needed-segment' } | null)[]> {
  enforce(context, 'administer', 'bulk-delete');
  const remove = () => deleteAllowed(context, targets, progress, label);
  return runBulkChange(context, targets.length, () => withSegmentsOfAll(context, { deletion: label, targets }, remove));
}

async function deleteAllowed(
  context: RequestContext,
  targets: readonly DeleteTarget[],
  progress: () => void,
  label?: DeletionLabel,
): ReturnType<typeof deleteMany> {
  const denied = await deniedTargets(context, targets);
  const needed = await neededSegments(context, targets, label);
  const doomed = targets.filter((target) => !denied.has(target) && !needed.has(target));
  const results = (await removeInBatches(context, doomed, progress, label)).values();
  return targets.map((target) => {
    if (denied.has(target)) return { refused: 'forbidden' };
    return needed.has(target) ? { refused: 'needed-segment' } : results.next().value!;
  });
}

async function neededSegments(context: RequestContext, targets: readonly DeleteTarget[], label?: DeletionLabel) {
  const [reused, needed] = [new ReusedSegments(context), new Set<DeleteTarget>()];
  await forEachBounded(targets, PARALLEL_LOOKUPS, async (target) => {
    const { container, name } = target;
    if (name !== null && (await reused.isNeeded({ container, name }, label))) needed.add(target);
  });
  return needed;
}

/** Containers come last, so one request can remove a container together with its objects. */
async function removeInBatches(
  context: RequestContext,
  targets: readonly DeleteTarget[],
  progress: () => void,
  label?: DeletionLabel,
) {
  const { core, trace, resource } = context;
  const { account } = resource;
  const common = { account, ...(label && { deletion: label }) };
  const results: (Refused | null)[] = [];
  const remove = async (places: readonly number[]) => {
    progress();
    const removed = await core.index.removeAll({ ...common, doomed: places.map((place) => targets[place]!) });
    for (const [at, place] of places.entries()) {
      results[place] = removed[at]!;
      if (removed[at] === null) trace?.deleted?.add({ account, ...targets[place]! });
    }
  };
  if (targets.length <= TARGETS_PER_CALL) return remove([...targets.keys()]).then(() => results);
  const { objects = [], containers = [] } = Object.groupBy(targets.keys(), (place) =>
    targets[place]!.name === null ? 'containers' : 'objects',
  );
  await forEachBounded(batchesOf(objects, TARGETS_PER_CALL), PARALLEL_CALLS, remove);
  for (const batch of batchesOf(containers, TARGETS_PER_CALL)) await remove(batch);
  return results;
}

const permissionOf = ({ name, version }: DeleteTarget) =>
  name === null ? 's3:DeleteBucket' : version === undefined ? 's3:DeleteObject' : 's3:DeleteObjectVersion';

async function deniedTargets(context: RequestContext, targets: readonly DeleteTarget[]): Promise<Set<DeleteTarget>> {
  const { core, principal, resource } = context;
  const { account } = resource;
  const [guarded, denied] = [new Set<string>(), new Set<DeleteTarget>()];
  await forEachBounded(new Set(targets.map(({ container }) => container)), PARALLEL_LOOKUPS, async (container) => {
    if (hasPolicy(await core.index.look({ account, container, name: null }))) guarded.add(container);
  });
  for (const target of targets)
    if (!keyAllows(principal.identity, 'write', { account, ...target }, permissionOf(target))) denied.add(target);
  const doubtful = targets.filter((target) => guarded.has(target.container) && !denied.has(target));
  await forEachBounded(doubtful, PARALLEL_LOOKUPS, async (target) => {
    const { container, name } = target;
    await openOther(context, 'write', { account, container, name }, permissionOf(target)).catch((error: unknown) => {
      if (!(error instanceof ObjectError)) throw error;
      denied.add(target);
    });
  });
  return denied;
}
