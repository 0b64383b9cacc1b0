/** The step that changes the attributes of a version, current or old. */

import type { Attempt, Committed, Refused, Request } from '../calls.ts';
import { mergeAttributes } from '../core/attributes.ts';
import { weakensRetention } from '../core/locks.ts';
import { hasId, isKept } from '../core/versions.ts';
import { claimBucket } from './buckets/bucket-steps.ts';
import { lockProblem } from './locks.ts';
import type { ObjectService } from './object-service.ts';
import { OldVersions, versionKeys } from './old-versions.ts';
import { setCurrent } from './replace-object.ts';
import { committed, refusal } from './results.ts';
import { noteRevocation } from './revocations.ts';

export function changeAttributes(
  service: ObjectService,
  { version, change, bypassesGovernance, ...key }: Request<'changeAttributes'>,
  attempt: Attempt | null,
): Promise<Refused | Committed> {
  const keys = version === undefined ? [] : versionKeys(key, version);
  return service.onObject<Refused | Committed>(key, attempt, keys, (step, state) => {
    const { container } = state;
    // An expired object that is about to become an old version must not vanish in between.
    const object =
      version !== undefined && state.before && isKept(state.before, container) ? state.before : state.object;
    if (container === null) return refusal('no-container');
    const old = new OldVersions(step, key);
    const target = version === undefined || (object !== null && hasId(object, version)) ? object : old.get(version);
    if (target === null || target.isMarker) return refusal('no-object');
    const { attributes: before, ...record } = target;
    const after = { ...record, ...mergeAttributes(before, change) };
    const problem = change.retention || change.hasLegalHold ? lockProblem(container, after) : null;
    if (problem !== null) return refusal(problem);
    if (weakensRetention(before, after.attributes?.retention, service.clock.wallMs(), bypassesGovernance))
      return refusal('locked');
    if (JSON.stringify(after.attributes ?? {}).length > JSON.stringify(before ?? {}).length) step.grow();
    if (target === object) setCurrent(service.clock, step, state, after);
    else old.update(after);
    if (change.isPublic) claimBucket(step, key);
    if (before?.isPublic && !after.attributes?.isPublic) noteRevocation(step, service.clock, key, 'objectAcl');
    return committed(after);
  });
}
