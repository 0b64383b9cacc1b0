import { CLEANUP_CALLS, type Cleanup, type IndexCaller } from '../../objects/control-process.ts';

/** Returns a caller whose `CLEANUP_CALLS` succeed without an effect once their account or user exists. */
export function whileVacant(files: IndexCaller): IndexCaller {
  return (async (name, request) => {
    if (!CLEANUP_CALLS.some((each) => each === name)) return files(name, request);
    const reply = await files('whileVacant', { name, request } as Cleanup);
    if (reply !== null) return reply.result;
    return name === 'revokeGrantee' || name === 'revokeShares' ? { isDone: true } : null;
  }) as IndexCaller;
}
