/** Empties one page of a bucket's trash. */
import { batchesOf } from '../../../base/index.ts';
import { CHANGED_AT_ONCE } from '../../trash/calls.ts';
import type { ContainerContext } from '../containers.ts';
import { enforce } from '../context.ts';
import { allowsEffect } from '../effects.ts';
import { runBulkChange } from '../pacing.ts';
import { openSelection, type SkippedObject, type TrashSelection, versionContext } from './selection.ts';

export async function emptyTrash(context: ContainerContext, selection: TrashSelection, hasAllVersions: boolean) {
  enforce(context, 'administer', 'write-data');
  const { core, trace } = context;
  const { range, horizon } = await openSelection(context, selection);
  const { account, container } = range;
  const scope = { account, container, horizon, hasAllVersions };
  const { rows, next } = await core.index.purgeableVersions({ ...range, ...scope });
  const skipped = new Map<string, SkippedObject>();
  let [deleted, freedBytes] = [0, 0];
  await runBulkChange(context, rows.length, async () => {
    // One batch at a time keeps the order of a name's versions.
    for (const batch of batchesOf(rows, CHANGED_AT_ONCE)) {
      const contexts = await Promise.all(batch.map((row) => versionContext(context, row)));
      const targets = batch.filter(({ name }, index) => {
        const isAllowed = allowsEffect(contexts[index]!, 'destroy-version');
        if (!isAllowed) skipped.set(name, { name, reason: 'forbidden' });
        return isAllowed;
      });
      core.origin?.keepAlive();
      for (const [index, result] of (await core.index.purgeVersions({ ...scope, targets })).entries()) {
        const { name, version } = targets[index]!;
        if (result === 'locked') skipped.set(name, { name, reason: result });
        if (typeof result !== 'number') continue;
        [deleted, freedBytes] = [deleted + 1, freedBytes + result];
        trace?.deleted?.add({ account, container, name, version });
      }
    }
  });
  return { deleted, freedBytes, skipped: [...skipped.values()], next, horizon };
}
