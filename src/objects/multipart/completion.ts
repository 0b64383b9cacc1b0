/**
 * The gateway's side of a completion. It builds the object's content from the pieces of the parts, without reading or
 * writing data. Nothing is locked meanwhile: the commit checks that no part has been replaced.
 */
import { createHash } from 'node:crypto';
import { ArchipelagoError } from '../../base/index.ts';
import { LISTED_AT_ONCE, type ObjectCalls } from '../calls.ts';
import { holderOf, type NewPiece } from '../core/pieces.ts';
import type { ContentReader } from '../data/content-reader.ts';
import { DraftRefused } from '../data/piece-draft.ts';
import type { ListedPart, MultipartCalls } from './calls.ts';
import { partKey, type UploadKey } from './records.ts';

/** Returns the MD5 of the parts' MD5s, with their number. */
export function multipartTag(parts: readonly { readonly etag: string }[]): string {
  const md5 = createHash('md5');
  for (const { etag } of parts) md5.update(etag, 'hex');
  return `${md5.digest('hex')}-${parts.length}`;
}

/** Returns up to `limit` parts with numbers above `after`. */
export async function readParts(index: MultipartCalls, key: UploadKey, after: number, limit: number) {
  const parts: ListedPart[] = [];
  while (parts.length < limit) {
    const page = { after: parts.at(-1)?.number ?? after, limit: Math.min(LISTED_AT_ONCE, limit - parts.length) };
    const rows = await index.parts({ ...key, ...page });
    if (rows.length === 0) break;
    parts.push(...rows);
  }
  return parts;
}

/**
 * Yields the pieces of the parts, which must be in ascending order, each marked with its part. Ends the draft with the
 * refusal `stale-source` if a part has been removed.
 */
export async function* piecesOfParts(
  index: Pick<ObjectCalls, 'partContents'>,
  reader: Pick<ContentReader, 'pieces'>,
  key: UploadKey,
  parts: readonly ListedPart[],
): AsyncGenerator<NewPiece> {
  const stale = () => new DraftRefused({ refused: 'stale-source' });
  let page: Awaited<ReturnType<MultipartCalls['partContents']>> = [];
  let start = 0;
  for (const [place, { number, size, checksum }] of parts.entries()) {
    if (number > (page.at(-1)?.number ?? 0))
      page = await index.partContents({ ...key, after: number - 1, limit: parts.length - place });
    const content = page.find((each) => each.number === number);
    if (content?.size !== size) throw stale();
    const part = { number: place + 1, start, size, ...(checksum && { checksum }) };
    try {
      for await (const piece of reader.pieces(content, holderOf(partKey(key, number)))) yield { ...piece, part };
    } catch (error) {
      throw error instanceof ArchipelagoError && error.code === 'not-found' ? stale() : error;
    }
    start += size;
  }
}
