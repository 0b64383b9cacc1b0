/** The steps that let lifecycle rules and expiry times delete restored objects again. */
import type { Request } from '../../calls.ts';
import { containerEntry, containerOf } from '../../codec.ts';
import { containerKey, placeOf } from '../../core/keys.ts';
import { objectEntry, objectOf } from '../../object-codec.ts';
import { VERSIONS } from '../../version-codec.ts';
import { updateExpiryKeys } from '../expiry.ts';
import type { ObjectService } from '../object-service.ts';

export function resumeExpiry({ steps }: ObjectService, request: Request<'resumeExpiry'>): Promise<null> {
  const keys = request.keys.map((key) => Buffer.from(key, 'base64'));
  return steps.run(null, keys, (step) => {
    for (const key of keys) {
      const before = objectOf(step.get(key));
      if (before?.pausedDeleteAt === undefined) continue;
      const { pausedDeleteAt, ...rest } = before;
      const after = { ...rest, deleteAt: pausedDeleteAt };
      step.put(objectEntry(key, after));
      if (key[0] !== VERSIONS[0]) updateExpiryKeys(step, placeOf(key), before, after);
    }
    return null;
  });
}

export function resumeLifecycle({ steps }: ObjectService, request: Request<'resumeLifecycle'>): Promise<boolean> {
  const key = containerKey(request.account, request.container);
  return steps.run(null, [key], (step) => {
    const before = containerOf(step.get(key));
    if (before?.deletionPauses === undefined) return true;
    const { deletionPauses, ...after } = before;
    if (deletionPauses !== request.deletionPauses) return false;
    step.put(containerEntry(key, after));
    return true;
  });
}
