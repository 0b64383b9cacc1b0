/** Ends the pause of lifecycle rules and expiry times in the buckets that a restore has filled. */
import type { IndexCaller } from '../calls.ts';
import { containerOf } from '../codec.ts';
import { containersOf, objectsOf, placeOf } from '../core/keys.ts';
import { encodeBytes } from '../record-codec.ts';
import type { ContainerName } from '../sharing/records.ts';
import { oldVersionOf, VERSIONS } from '../version-codec.ts';
import { entriesBelow, pagesBelow } from './entries.ts';

/** Returns the buckets as `/ACCOUNT/BUCKET`. One that a restore is still filling stays paused. */
export async function resumeDeletion(
  index: IndexCaller,
  request: { readonly account?: string | undefined; readonly dryRun: boolean },
  signal?: AbortSignal,
): Promise<string[]> {
  const buckets: string[] = [];
  const prefix = request.account === undefined ? containersOf('').subarray(0, 1) : containersOf(request.account);
  for await (const entry of entriesBelow(index, prefix)) {
    const { deletionPauses } = containerOf(entry)!;
    if (deletionPauses === undefined) continue;
    const { account, container } = placeOf(entry.key);
    if (!request.dryRun) await resumeExpiry(index, { account, container }, signal);
    if (request.dryRun || (await index('resumeLifecycle', { account, container, deletionPauses })))
      buckets.push(`/${account}/${container}`);
  }
  return buckets;
}

async function resumeExpiry(index: IndexCaller, { account, container }: ContainerName, signal?: AbortSignal) {
  const objects = objectsOf(account, container);
  // An old version may become current during the scan.
  for (const prefix of [objects, Buffer.concat([VERSIONS, objects.subarray(1)]), objects]) {
    for await (const entries of pagesBelow(index, prefix)) {
      signal?.throwIfAborted();
      const paused = entries.filter((entry) => oldVersionOf(entry)?.pausedDeleteAt !== undefined);
      if (paused.length > 0) await index('resumeExpiry', { keys: paused.map(({ key }) => encodeBytes(key, 'base64')) });
    }
  }
}
