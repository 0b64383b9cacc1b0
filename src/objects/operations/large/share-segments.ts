/** Copies the content of a large object without writing data: the copy shares the pieces of the segments. */

import { createHash } from 'node:crypto';
import type { NewContent, Refused } from '../../calls.ts';
import { type Classified, isSameClass } from '../../core/classes.ts';
import { objectKey } from '../../core/keys.ts';
import { hasPieces, holderOf, type NewPiece } from '../../core/pieces.ts';
import type { CommitIds, UploadTarget } from '../../data/object-data.ts';
import type { LargeObject, Segment, StoredObject } from '../../data/stored-object.ts';
import type { ObjectCore } from '../context.ts';
import { pacedChunks } from '../pacing.ts';
import { SegmentError } from './segments.ts';

/** Smaller segments are written again, or the copy would be read in as many small pieces for its whole life. */
const MIN_AVERAGE_BYTES = 1 << 20;
/**
 * Up to this size the content is read for its MD5, which clients expect as the ETag of a copy. Swift refuses to copy
 * more, and a client would time out while it is read.
 */
const MAX_MD5_BYTES = 5 * 2 ** 30;

const isShareable = ({ object, start, end }: Segment, target: Classified): boolean =>
  object.record !== undefined &&
  hasPieces(object.record) &&
  end - start === object.bytes &&
  isSameClass(object, target);

export async function canShareSegments(bytes: number, large: LargeObject, target: Classified): Promise<boolean> {
  let count = 0;
  for await (const segment of large.segments())
    if (!isShareable(segment, target) || count++ * MIN_AVERAGE_BYTES > bytes) return false;
  return true;
}

export function shareSegments<Result extends object>(
  core: ObjectCore,
  target: UploadTarget,
  source: StoredObject,
  commit: (content: NewContent & CommitIds & { readonly etag: string }) => Promise<Result | Refused>,
): Promise<Result | Refused> {
  const { data } = core;
  const read = (object: StoredObject) => pacedChunks({ core, resource: target }, object.read(0, object.bytes));
  const md5 = source.bytes <= MAX_MD5_BYTES ? createHash('md5') : null;
  let count = 0;
  async function* pieces(): AsyncGenerator<NewPiece> {
    for await (const segment of source.large!.segments()) {
      const { key, object } = segment;
      if (!isShareable(segment, target)) throw new SegmentError(key!, 'is a segment that has changed');
      if (md5 !== null) for await (const chunk of read(object)) md5.update(chunk);
      yield* data.reader.pieces(object.record!, holderOf(objectKey(key!)));
      count++;
    }
  }
  const etag = () => md5?.digest('hex') ?? `${source.etag}-${count}`;
  return data.assemble(target.account, pieces(), (content) => commit({ ...content, etag: etag() }), target);
}
