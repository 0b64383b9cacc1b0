/** Uploads by hashmap: the client posts the blocks that the server lacks, and describes the object by their hashes. */

import { ArchipelagoError } from '../../base/index.ts';
import type { Committed, NewContent, Refused } from '../calls.ts';
import { classField, classOf } from '../core/classes.ts';
import { withoutStaleMd5s } from '../core/client-md5s.ts';
import type { Conditions } from '../core/conditions.ts';
import type { Metadata } from '../core/copies.ts';
import { MerkleHash } from '../core/hashes.ts';
import type { Identity } from '../core/identity.ts';
import { BLOCK_BYTES, ZERO_HASH } from '../core/pieces.ts';
import type { CommitIds } from '../data/object-data.ts';
import type { ContainerName } from '../sharing/records.ts';
import { requireClass } from './classes.ts';
import { peekContainer } from './containers.ts';
import { confirmAuthorized, type ObjectCore, openOther } from './context.ts';
import { DamagedBlocks, forEachHash, type Hashmap, HashmapBlocks, requireUser, uploaderOf } from './hashmap-blocks.ts';
import { checkTarget, commitWritten, type ObjectContext, prepareWrite, targetOf, writerOf } from './objects.ts';
import { admitHashmap } from './pending-uploads.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** The most hashes in one request, which is 1 TiB. The gateway has all of them in memory. */
export const MAX_HASHES = 2 ** 18;
/** For blocks that other clients keep releasing. */
const MAX_ATTEMPTS = 5;

export interface HashmapUpload extends Metadata {
  /** Called once the request is known to be allowed. */
  readonly readHashmap: () => Promise<Hashmap>;
  /** The ETag or the Merkle hash that the client expects. */
  readonly etag: string | undefined;
  readonly conditions: Conditions;
  /** Whether to verify the blocks that the replaced object has, too. */
  readonly verifies: boolean;
  /** Called often while the server works. It may throw to end the work. */
  readonly progress: () => void;
}

export type HashmapResult = (Committed & { readonly merkle: string }) | { readonly missing: readonly string[] };

export async function putHashmap(
  opened: ObjectContext,
  { readHashmap, etag: expected, verifies, progress, ...upload }: HashmapUpload,
): Promise<HashmapResult> {
  const { resource } = opened;
  const fields = { ...upload, conditions: await prepareWrite(opened, upload) };
  checkTarget(opened, fields);
  requireUser(opened);
  await requireClass(opened, targetOf(opened));
  const hashmap = checked(await readHashmap());
  const merkle = await merkleOf(opened, hashmap);
  // The MD5 is unknown. Clients recognize the form of a multipart upload's ETag, and do not compare it with one.
  const etag = `${merkle.slice(0, 32)}-${hashmap.hashes.length}`;
  if (expected !== undefined && expected !== etag && expected !== merkle) throw new ObjectError('hashmap-mismatch');
  const headers = withoutStaleMd5s({ ...fields, merkle, size: hashmap.bytes }, opened.found.object);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    await confirmAuthorized(opened);
    const context = attempt === 0 ? opened : await openOther(opened, 'write', resource);
    const blocks = new HashmapBlocks(context, hashmap, progress);
    try {
      const isComplete = await blocks.find(verifies);
      const newHashes = isComplete ? 0 : blocks.newHashes;
      blocks.pending = await admitHashmap(context, blocks, { bytes: hashmap.bytes, merkle, newHashes });
      const result = isComplete ? await assemble(opened, blocks, { ...fields, headers, etag }) : null;
      if (result === null) {
        const missing = await blocks.reserve();
        if (missing.length > 0) return { missing };
      } else if (!('refused' in result && result.refused === 'stale-source')) {
        const committed = unlessRefused(result);
        await release(blocks, false);
        return { ...committed, merkle };
      }
    } catch (error) {
      if (error instanceof ObjectError && error.reason === 'over-quota') await release(blocks, true);
      throw error;
    }
  }
  throw new ObjectError('stale-source');
}

/** The outcome of the upload stands, whatever happens here. Entries that stay behind expire. */
async function release(blocks: HashmapBlocks, isRefused: boolean): Promise<void> {
  await blocks.take(isRefused).catch((error: unknown) => {
    if (!(error instanceof ArchipelagoError)) throw error;
  });
}

/** Returns null if a block is damaged. */
async function assemble(
  context: ObjectContext,
  blocks: HashmapBlocks,
  fields: Metadata & { readonly conditions: Conditions; readonly etag: string },
): Promise<Committed | Refused | null> {
  const { core, resource } = context;
  const commit = async (content: NewContent & CommitIds) => {
    await confirmAuthorized(context);
    const charges = { takenPostedBytes: blocks.takenPostedBytes, pending: blocks.pending };
    return commitWritten(context, {
      ...resource,
      ...content,
      ...fields,
      ...blocks.target,
      ...charges,
      ...writerOf(context),
    });
  };
  try {
    return await (blocks.mayCopy
      ? core.data.assembleWriting<Committed>(
          targetOf(context, classOf(blocks.target)),
          (write) => blocks.pieces(write),
          commit,
        )
      : core.data.assemble<Committed>(resource.account, blocks.pieces(null), commit, targetOf(context)));
  } catch (error) {
    if (error instanceof DamagedBlocks) return null;
    throw error;
  }
}

function checked({ bytes, hashes }: Hashmap): Hashmap {
  // Pithos describes an empty object by the hash of an empty block.
  if (bytes === 0 && hashes.length === 1 && hashes[0] === ZERO_HASH) return { bytes, hashes: [] };
  if (hashes.length > MAX_HASHES) throw new ObjectError('too-many-blocks');
  if (hashes.length !== Math.ceil(bytes / BLOCK_BYTES)) throw new ObjectError('block-count');
  return { bytes, hashes };
}

async function merkleOf(context: ObjectContext, { hashes }: Hashmap): Promise<string> {
  const merkle = new MerkleHash();
  await forEachHash(context, hashes, (sha256) => merkle.add(sha256));
  return merkle.digest();
}

/**
 * Stores the blocks of a body for the user's later hashmaps, and returns their hashes. A block that no 409 has asked
 * for is charged to the user's own account, or refused with `mustBeRequested`. The blocks go to the class of
 * `bucket`, where the hashmap is most likely to follow.
 */
export async function postBlocks(
  core: ObjectCore,
  identity: Identity,
  bucket: ContainerName,
  body: AsyncIterable<Uint8Array>,
  length: number | null,
  mustBeRequested: boolean,
): Promise<string[]> {
  const uploader = uploaderOf(identity);
  if ((length ?? 0) > MAX_HASHES * BLOCK_BYTES) throw new ObjectError('too-many-blocks');
  if (mustBeRequested && !(await core.index.mayAwaitBlocks({ uploader }))) throw new ObjectError('unrequested-block');
  const record = core.data.classes.needsLookup ? await peekContainer(core, bucket.account, bucket.container) : null;
  const target = { account: uploader.account, ...classField(record?.class) };
  await requireClass({ core }, target);
  const hashes: string[] = [];
  const result = await core.data.writeBlocks(body, length, target, async (piece, generation) => {
    if (hashes.push(piece.sha256!) > MAX_HASHES) throw new ObjectError('too-many-blocks');
    return piece.block === null ? null : core.index.postBlock({ uploader, generation, piece, mustBeRequested });
  });
  unlessRefused(result);
  return hashes;
}
