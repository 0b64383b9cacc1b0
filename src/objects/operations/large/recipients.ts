/**
 * A share of a large object covers its content, as a link does. Swift clients store that content in `BUCKET_segments`,
 * so a recipient reads the segments in that bucket with the current rights of the manifest's writer.
 */

import { allows } from '../../auth/authorize.ts';
import type { ObjectKey } from '../../core/keys.ts';
import { segmentBucketOf } from '../../core/manifests.ts';
import type { ObjectRecord } from '../../core/records.ts';
import { hasUserRights } from '../../core/writers.ts';
import { confinedBucket } from '../../policy/restrictions.ts';
import { baseVerdictOf, type RequestContext, withoutShares } from '../context.ts';
import { hasPolicy } from '../policy-lookups.ts';
import { ObjectError } from '../types.ts';
import { findWriter } from './writer.ts';

type Reader = RequestContext<ObjectKey>;

/** Runs `read` for the segments in `container`: as the reader, and if that is denied to a recipient, as the writer. */
export async function withSegmentRights<Result>(
  reader: Reader,
  manifest: ObjectRecord,
  container: string,
  read: (reader: Reader) => Promise<Result>,
): Promise<Result> {
  try {
    return await read(reader);
  } catch (error) {
    const isDenied = error instanceof ObjectError && error.reason === 'forbidden';
    const writer = isDenied ? await writerFor(reader, manifest, container) : null;
    if (writer === null) throw error;
    return read(writer);
  }
}

async function writerFor(reader: Reader, manifest: ObjectRecord, container: string): Promise<Reader | null> {
  const { core, principal, resource } = reader;
  if (!isRecipient(reader) || container !== segmentBucketOf(resource.container)) return null;
  if (!hasUserRights(manifest) || confinedBucket(principal.identity) !== null) return null;
  // A policy of the segments may deny this very reader.
  if (hasPolicy(await core.index.look({ account: resource.account, container, name: null }))) return null;
  const identity = await findWriter(core, manifest);
  return identity && { ...reader, principal: { ...principal, identity } };
}

/** Whether a share admits the reader. An ACL that does so too must not take the segments away. */
function isRecipient(reader: Reader): boolean {
  const { found } = reader;
  const withoutAcls = {
    ...reader,
    found: { ...found, container: found.container && { ...found.container, headers: {} } },
  };
  return allows(baseVerdictOf(withoutAcls, 'read')) && !allows(baseVerdictOf(withoutShares(withoutAcls), 'read'));
}
