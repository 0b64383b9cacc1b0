import { accountOf, containerOf } from '../../codec.ts';
import { accountKey, containerKey } from '../../core/keys.ts';
import { nextNumber } from '../../core/versions.ts';
import { withEnded } from '../../sharing/ended.ts';
import { ownGrants, VACATED } from '../../sharing/exposure.ts';
import type { Grant } from '../../sharing/grants.ts';
import type { SharedPath } from '../../sharing/paths.ts';
import type { ContainerName } from '../../sharing/records.ts';
import type { Step } from '../step.ts';

/** Returns the path after a deletion. Without versions, the bucket has nothing to restore. */
export function afterDeletion(
  step: Step,
  { account, container }: ContainerName,
  before: SharedPath,
  { grants = before.grants, link = before.link }: Partial<Pick<SharedPath, 'grants' | 'link'>>,
): SharedPath {
  const after = { ...before, grants, link };
  if (containerOf(step.get(containerKey(account, container)))?.versioning !== 'enabled') return after;
  const { lastVersion, accessResetAtMs: resetAtMs = 0 } = accountOf(step.get(accountKey(account))) ?? {};
  // The delete marker of this step may have no number yet.
  const version = nextNumber(lastVersion, step.epoch);
  const ended = grants === before.grants ? [] : ownGrants(before);
  return withEnded(after, {
    ...(ended.length > 0 && { grants: ended, grantsVersion: version }),
    ...(link !== before.link && { link: before.link, linkVersion: version, resetAtMs }),
  });
}

/** A share that loses its last entry must still hide the restored files from the folders above. */
export function withoutEndedGrants(path: SharedPath, isDue: (grant: Grant) => boolean): SharedPath {
  if (!path.ended?.grants.some(isDue)) return path;
  const grants = path.ended.grants.filter((grant) => !isDue(grant));
  return withEnded(path, { grants: grants.length > 0 ? grants : [VACATED] });
}
