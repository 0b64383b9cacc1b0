/** Decides which small pieces share a chunk, and which of the inherited packs are replaced. */
import { CHUNK_BYTES, type PackedLocation } from './rows.ts';

/** A longer piece has chunks of its own. */
export const MAX_PACKED_BYTES = CHUNK_BYTES / 2;
/** A pack is replaced when less of its data is still needed. */
const LEAST_LIVE_SHARE = 1 / 2;
/** Each run with changes leaves one short pack, and a restore needs one request for each. */
const SHORT_PACKS = { bytes: CHUNK_BYTES / 4, most: 16 };

interface Sized {
  readonly length: number;
}

/** Returns the pieces of each pack that must be written. All other pieces keep their locations. */
export function planPacks<Piece extends Sized>(
  pieces: readonly Piece[],
  locationOf: (piece: Piece) => PackedLocation | undefined,
  isUsable: (hash: string) => boolean,
): Piece[][] {
  const byPack = Map.groupBy(pieces, (piece) => locationOf(piece)?.pack);
  const repaired: Piece[][] = [];
  const short: string[] = [];
  const replaced = new Set<string | undefined>([undefined]);
  for (const [hash, members] of byPack) {
    if (hash === undefined) continue;
    const { packBytes } = locationOf(members[0]!)!;
    const liveBytes = members.reduce((sum, { length }) => sum + length, 0);
    // The same pieces in the same order give the same chunk, which also repairs the older backups.
    if (!isUsable(hash) && liveBytes === packBytes)
      repaired.push(members.sort((a, b) => locationOf(a)!.offset - locationOf(b)!.offset));
    else if (!isUsable(hash) || liveBytes < packBytes * LEAST_LIVE_SHARE) replaced.add(hash);
    else if (packBytes < SHORT_PACKS.bytes) short.push(hash);
  }
  // A run without new pieces must read nothing.
  if (byPack.has(undefined) && short.length >= SHORT_PACKS.most) for (const hash of short) replaced.add(hash);
  return [...repaired, ...fillPacks(pieces.filter((piece) => replaced.has(locationOf(piece)?.pack)))];
}

function fillPacks<Piece extends Sized>(pieces: readonly Piece[]): Piece[][] {
  const packs: Piece[][] = [];
  let filled = CHUNK_BYTES;
  for (const piece of pieces) {
    if (filled + piece.length > CHUNK_BYTES) {
      packs.push([]);
      filled = 0;
    }
    packs.at(-1)!.push(piece);
    filled += piece.length;
  }
  return packs;
}
