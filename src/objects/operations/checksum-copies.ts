/** Copies that compute a new checksum. They upload the source again, so the checksum is that of the stored bytes. */

import type { Commit, Committed, Refused } from '../calls.ts';
import { classOf } from '../core/classes.ts';
import { type Conditions, evaluateConditions, exactTime } from '../core/conditions.ts';
import { metadataOfCopy } from '../core/copies.ts';
import { MANIFEST_HEADER } from '../core/manifests.ts';
import type { Checksum } from '../core/records.ts';
import type { StoredObject } from '../data/stored-object.ts';
import type { CopyOptions } from './copy.ts';
import { type ObjectContext, putObject } from './objects.ts';
import { pacedChunks } from './pacing.ts';
import { ObjectError } from './types.ts';

export interface Checksummer {
  update(bytes: Uint8Array): void;
  digest(): Checksum;
}

/** Copies the whole source. Returns null, without changing anything, if it has changed and the copy must restart. */
export async function copyWithChecksum(
  target: ObjectContext,
  source: StoredObject,
  { origin, ...options }: CopyOptions & Pick<Commit, 'origin'>,
  { checksummer, isInPlace }: { checksummer: Checksummer; isInPlace: boolean },
): Promise<Refused | Committed | null> {
  const isMet = (conditions: Conditions) => evaluateConditions(conditions, source) === 'met';
  if (!isMet(options.fromConditions) || (isInPlace && !isMet(options.conditions))) return { refused: 'unmet' };
  const own = source.large?.manifest ?? source;
  const inherited = own.metadata ?? { headers: {}, contentType: source.contentType, deleteAt: null };
  async function* read() {
    for await (const chunk of pacedChunks(target, source.read(0, source.bytes))) {
      checksummer.update(chunk);
      yield chunk;
    }
  }
  try {
    return await putObject(target, {
      ...metadataOfCopy({ ...options, headers: { [MANIFEST_HEADER]: '', ...options.headers } }, inherited),
      // A copy onto its own source must not undo a concurrent change.
      conditions: isInPlace
        ? { match: [own.etag], unmodifiedSinceMs: exactTime(own.modifiedAtMs) }
        : options.conditions,
      ...(origin && { origin }),
      class: classOf(options),
      body: read(),
      length: source.bytes,
      md5: undefined,
      checksum: () => checksummer.digest(),
    });
  } catch (error) {
    const reason = error instanceof ObjectError ? error.reason : null;
    if (reason === 'stale-source' || (isInPlace && reason === 'unmet')) return null;
    throw error;
  }
}
