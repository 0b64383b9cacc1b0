/**
 * A deletion that has an id comes from this project's own clients, and includes the segments of its large objects.
 * Swift clients delete those themselves, and a plain `DELETE` must leave them.
 */
import { forEachBounded } from '../../../base/index.ts';
import type { DeleteTarget } from '../../calls.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { segmentBucketOf } from '../../core/manifests.ts';
import type { DeletionLabel } from '../../core/moves.ts';
import type { VersionId } from '../../core/versions.ts';
import { hasOwnerRole, type RequestContext } from '../context.ts';
import { SegmentRemoval } from './own-segments.ts';
import { refuseNeededSegment } from './reused-segments.ts';

const PARALLEL_LOOKUPS = 16;

const lastVersionOf = ({ found }: RequestContext): number => found.account?.lastVersion ?? 0;

/** `remove` deletes the object of the context, or its `version`. */
export async function withOwnSegments<Result>(
  context: RequestContext<ObjectKey>,
  { deletion, version }: { readonly deletion: DeletionLabel | undefined; readonly version?: VersionId },
  remove: () => Promise<Result>,
): Promise<Result> {
  const { core, resource, found } = context;
  if (version === undefined) await refuseNeededSegment(context, deletion);
  if (deletion === undefined || !hasOwnerRole(context)) return remove();
  const removal = new SegmentRemoval(context, resource);
  const record = version === undefined ? found.object : await core.index.findVersion({ ...resource, version });
  await removal.add(record, lastVersionOf(context));
  const result = await remove();
  await (version === undefined ? removal.delete(deletion) : removal.purge());
  return result;
}

/** Like `withOwnSegments`, for a bulk delete. */
export async function withSegmentsOfAll<Result>(
  context: RequestContext,
  { deletion, targets }: { readonly deletion: DeletionLabel | undefined; readonly targets: readonly DeleteTarget[] },
  remove: () => Promise<Result>,
): Promise<Result> {
  if (deletion === undefined) return remove();
  const { index } = context.core;
  const { account } = context.resource;
  const removals: SegmentRemoval[] = [];
  for (const [container, own] of Map.groupBy(targets, (target) => target.container)) {
    const segments = await index.look({ account, container: segmentBucketOf(container), name: null });
    if (!segments.container?.objects) continue;
    const removal = new SegmentRemoval(context, { account, container });
    await forEachBounded(own, PARALLEL_LOOKUPS, async ({ name }) =>
      removal.add((await index.look({ account, container, name })).object, lastVersionOf(context)),
    );
    removals.push(removal);
  }
  const result = await remove();
  for (const removal of removals) await removal.delete(deletion);
  return result;
}
