/** Deletes many objects and containers of one account for an owner. */
import { forEachBounded } from '../../base/index.ts';
import type { DeleteTarget, Refusal } from '../calls.ts';
import { enforce, openOther, type RequestContext } from './context.ts';
import { hasPolicy } from './policy-lookups.ts';
import { ObjectError } from './types.ts';

const PARALLEL_LOOKUPS = 16;

/** Deletes up to `REMOVED_AT_ONCE` targets. Returns a result for each, in order. */
export async function deleteMany(
  context: RequestContext,
  targets: readonly DeleteTarget[],
): Promise<({ readonly refused: Refusal | 'forbidden' } | null)[]> {
  enforce(context, 'administer');
  const denied = await deniedTargets(context, targets);
  const doomed = targets.filter((target) => !denied.has(target));
  const { account } = context.resource;
  const refusals = await context.core.index.removeAll({ account, doomed });
  for (const [place, refusal] of refusals.entries())
    if (refusal === null) context.trace?.deleted?.add({ account, ...doomed[place]! });
  const results = refusals.values();
  return targets.map((target) => (denied.has(target) ? { refused: 'forbidden' } : results.next().value!));
}

async function deniedTargets(context: RequestContext, targets: readonly DeleteTarget[]): Promise<Set<DeleteTarget>> {
  const { core, resource } = context;
  const { account } = resource;
  const [guarded, denied] = [new Set<string>(), new Set<DeleteTarget>()];
  // The lookup is needed at every feature level: a policy outlasts a recovery to a lower one.
  await forEachBounded(new Set(targets.map(({ container }) => container)), PARALLEL_LOOKUPS, async (container) => {
    if (hasPolicy(await core.index.look({ account, container, name: null }))) guarded.add(container);
  });
  const doubtful = targets.filter(({ container }) => guarded.has(container));
  await forEachBounded(doubtful, PARALLEL_LOOKUPS, async (target) => {
    const { container, name, version } = target;
    const ofObject = version === undefined ? 's3:DeleteObject' : 's3:DeleteObjectVersion';
    await openOther(context, 'write', { account, container, name }, name === null ? 's3:DeleteBucket' : ofObject).catch(
      (error: unknown) => {
        if (!(error instanceof ObjectError)) throw error;
        denied.add(target);
      },
    );
  });
  return denied;
}
