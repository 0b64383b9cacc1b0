/** Makes the cleanup of a name conditional. `objects/index/name-cleanup.ts` explains the race that this prevents. */
import { supports } from '../../base/index.ts';
import { CLEANUP_CALLS, type Cleanup, type IndexCaller } from '../../objects/control-process.ts';
import type { Registry } from '../../registry/index.ts';

/** Returns a caller whose `CLEANUP_CALLS` succeed without an effect once their account or user exists. */
export function whileVacant(registry: Pick<Registry, 'level'>, files: IndexCaller): IndexCaller {
  return (async (name, request) => {
    if (!CLEANUP_CALLS.some((each) => each === name) || !supports(registry.level, 'vacantNames'))
      return files(name, request);
    const reply = await files('whileVacant', { name, request } as Cleanup);
    if (reply !== null) return reply.result;
    return name === 'revokeGrantee' || name === 'revokeShares' ? { isDone: true } : null;
  }) as IndexCaller;
}
