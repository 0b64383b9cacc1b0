/** Chooses the storage class of a new object, and copies pieces into it. */
import type { NewContent, Refused } from '../calls.ts';
import { type Classified, classOf } from '../core/classes.ts';
import { BLOCK_BYTES, type NewPiece, type Piece } from '../core/pieces.ts';
import type { ObjectBlocks } from '../core/records.ts';
import type { CommitIds, UploadTarget, WritePiece } from '../data/object-data.ts';
import type { RequestContext } from './context.ts';
import { pacedChunks } from './pacing.ts';
import { ObjectError } from './types.ts';

/** The class of the request, else that of the bucket. */
export const classOfUpload = ({ found }: RequestContext, requested?: string): string =>
  requested ?? classOf(found.container);

/** Must precede the writing of data. The store's own refusal would look like damage to the client. */
export async function requireClass({ core }: Pick<RequestContext, 'core'>, target: Classified): Promise<void> {
  if (target.class !== undefined && !(await core.data.classes.isOpen(target.class))) throw new ObjectError('no-class');
}

/** Returns a piece with the same content, in the class of `write`. The source must have a block. */
export function rewritePiece(context: RequestContext, piece: Piece, write: WritePiece): Promise<NewPiece> {
  const { length } = piece;
  const content = { size: length, blockBytes: BLOCK_BYTES, blocks: [], pieces: [piece] };
  const fill = async (bytes: Uint8Array) => {
    let at = 0;
    for await (const chunk of pacedChunks(context, context.core.data.read(content, 0, length))) {
      bytes.set(chunk, at);
      at += chunk.byteLength;
    }
  };
  return write(length, fill, piece.sha256 !== null);
}

/** Writes content that consists of pieces again, in the class of `target`. Its zeros and its parts stay as they are. */
export async function rewriteContent<Result extends object>(
  context: RequestContext,
  source: ObjectBlocks,
  target: UploadTarget,
  commit: (content: NewContent & CommitIds) => Promise<Result | Refused>,
): Promise<Result | Refused> {
  const { data } = context.core;
  await requireClass(context, target);
  async function* pieces(write: WritePiece): AsyncGenerator<NewPiece> {
    for await (const piece of data.reader.pieces(source, '')) {
      const { block, part } = piece;
      yield block === null ? piece : { ...(await rewritePiece(context, piece, write)), ...(part && { part }) };
    }
  }
  return data.assembleWriting(target, pieces, commit, source.pieces?.length);
}
