/**
 * Finds and verifies the blocks of one hashmap. Knowing a hash grants no access: the client gets only blocks that it
 * has posted, or that it may read anyway. A block of another class than the bucket's is copied.
 */

import { hash } from 'node:crypto';
import type { ObjectName } from '../../blocker/index.ts';
import { type Classified, classField, isSameClass } from '../core/classes.ts';
import type { Identity } from '../core/identity.ts';
import { objectKey } from '../core/keys.ts';
import {
  BLOCK_BYTES,
  type HeldBlock,
  isSameBlock,
  type NewPiece,
  PAGE_PIECES,
  ZERO_HASH,
  zeroPiece,
} from '../core/pieces.ts';
import { hashedReport } from '../damage/healer.ts';
import { checksumsIfIntact } from '../data/block-inspection.ts';
import type { WritePiece } from '../data/object-data.ts';
import type { Uploader } from '../index/posted-blocks.ts';
import { classOfUpload, rewritePiece } from './classes.ts';
import type { RequestContext } from './context.ts';
import { mayUseHashIndex } from './hash-access.ts';
import type { ObjectContext } from './objects.ts';
import { pacedChunks, takeTurn } from './pacing.ts';
import { RetainedBlocks } from './retained-blocks.ts';
import { ObjectError, unlessRefused } from './types.ts';

/** The blocks that one request reads concurrently. */
const VERIFIED_AT_ONCE = 4;
const HASHES_PER_TURN = 512;

export interface Hashmap {
  readonly bytes: number;
  /** One hash for each `BLOCK_BYTES`, in lower-case hex. */
  readonly hashes: readonly string[];
}

interface Sources {
  /** The uploader's own entry, which no other client can release. */
  posted: HeldBlock | null;
  /** From the object being replaced and from the account's hash index. */
  readable: HeldBlock[];
  /** How often the hashmap has the hash. */
  uses: number;
  /** Kept only for a hash that is repeated. */
  fullPiece?: Promise<NewPiece | null>;
}

/** A block failed its verification. */
export class DamagedBlocks extends Error {}

/** Only users upload by hashmap: a temporary URL has no account for blocks, and may not allow reading. */
export function requireUser({ principal: { identity, temporaryUrl }, resource }: RequestContext): Identity {
  if (temporaryUrl !== null) throw new ObjectError('forbidden');
  if (identity === null) throw new ObjectError('unauthenticated', resource.account);
  return identity;
}

export const uploaderOf = ({ account, user, keyId }: Identity): Uploader => ({ account, user: `${user}:${keyId}` });

/** Calls `visit` for each hash, or each item that belongs to one, in turns of the request's account. */
export async function forEachHash<Item>(context: ObjectContext, items: Iterable<Item>, visit: (item: Item) => void) {
  let count = 0;
  for (const item of items) {
    if (++count % HASHES_PER_TURN === 0) await takeTurn(context);
    visit(item);
  }
}

export class HashmapBlocks {
  /** See `UploadCommit.takenPostedBytes`. */
  takenPostedBytes = 0;
  /** The tag of the pending upload, once that is admitted. */
  pending: string | undefined;
  /** The class of the new object. */
  readonly target: Classified;
  private readonly context: ObjectContext;
  private readonly hashmap: Hashmap;
  private readonly progress: () => void;
  private readonly page: { readonly uploader: Uploader; readonly upload: string };
  private readonly sources = new Map<string, Sources>();
  /** The hashes for which the uploader has an entry. */
  private readonly entries: string[] = [];
  private readonly retained: RetainedBlocks;
  /** Whether the pieces of the replaced object are shared without being read. */
  private trustsRetained = false;
  private hasOtherClass = false;

  /** `progress` is called after each short part of the work. */
  constructor(context: ObjectContext, hashmap: Hashmap, progress: () => void) {
    this.context = context;
    this.target = classField(classOfUpload(context));
    this.hashmap = hashmap;
    this.progress = progress;
    this.retained = new RetainedBlocks(context, (sha256) => this.sources.has(sha256), progress);
    const upload = hash('sha256', objectKey(context.resource), 'base64url').slice(0, 8);
    this.page = { uploader: uploaderOf(requireUser(context)), upload };
  }

  /** The number of entries that `reserve` would add. */
  get newHashes(): number {
    return this.sources.size - this.entries.length;
  }

  /** Whether `pieces` may have to write blocks. */
  get mayCopy(): boolean {
    return this.retained.hasRanges || this.hasOtherClass;
  }

  /** Must be called first, and once. Reads no data. Returns whether each hash has a block. */
  async find(verifies: boolean): Promise<boolean> {
    const { core, resource } = this.context;
    const { uploader } = this.page;
    await forEachHash(this.context, this.hashmap.hashes, (sha256) => {
      const known = this.sources.get(sha256);
      if (known !== undefined) known.uses++;
      else if (sha256 !== ZERO_HASH) this.sources.set(sha256, { posted: null, readable: [], uses: 1 });
    });
    const usesIndex = await mayUseHashIndex(this.context);
    for (const hashes of pagesOf([...this.sources.keys()], this.progress)) {
      const found = await core.index.findHashes({ uploader, usesIndex, target: resource, hashes, ...this.target });
      for (const [place, { posted, indexed, countedBytes, paidBytes = 0, hasEntry }] of found.entries()) {
        Object.assign(this.sources.get(hashes[place]!)!, { posted, readable: indexed === null ? [] : [indexed] });
        if (uploader.account === resource.account) this.takenPostedBytes += countedBytes;
        this.takenPostedBytes += paidBytes;
        if (hasEntry) this.entries.push(hashes[place]!);
      }
    }
    const { retained } = this;
    const damage = core.data.healer.record;
    await retained.find(this.hashmap.bytes, this.hashmap.hashes);
    // A client sends unchanged content to repair it.
    this.trustsRetained = !verifies && !retained.isUnchanged && damage.isComplete;
    let isComplete = true;
    await forEachHash(this.context, this.sources, ([sha256, sources]) => {
      const piece = retained.pieces.get(sha256);
      if (piece !== undefined) sources.readable.unshift(piece.shared);
      sources.readable = sources.readable.filter(({ block }) => !damage.isDamaged(block));
      this.hasOtherClass ||= [sources.posted, ...sources.readable].some(
        (each) => each && !isSameClass(each, this.target),
      );
      isComplete &&= sources.posted !== null || sources.readable.length > 0 || retained.canCopy(sha256);
    });
    return isComplete;
  }

  /** Keeps the blocks that were found for the next request, and returns the other hashes. */
  async reserve(): Promise<string[]> {
    const missing: string[] = [];
    for (const hashes of pagesOf([...this.sources.keys()], this.progress)) {
      const blocks = hashes.map((sha256) => ({ sha256, found: this.sources.get(sha256)!.readable[0] ?? null }));
      const request = { ...this.page, pending: this.pending!, blocks };
      missing.push(...unlessRefused(await this.context.core.index.reserveBlocks(request)));
    }
    return missing.filter((sha256) => !this.retained.canCopy(sha256));
  }

  /** Must follow the commit, or its refusal. */
  async take(isRefused: boolean): Promise<void> {
    const progress = () => {
      try {
        this.progress();
      } catch {
        // The blocks must leave the quota even if the client has disconnected.
      }
    };
    for (const hashes of pagesOf(this.entries, progress))
      await this.context.core.index.takeBlocks({ ...this.page, pending: this.pending, hashes, isRefused });
  }

  /** Yields the pieces. After a damaged block it verifies the rest, so that one response names all of them. */
  async *pieces(write: WritePiece | null): AsyncGenerator<NewPiece> {
    const { bytes, hashes } = this.hashmap;
    let isDamaged = false;
    for (let first = 0; first < hashes.length; first += VERIFIED_AT_ONCE) {
      if (first > 0 && first % HASHES_PER_TURN === 0) await takeTurn(this.context);
      const verifying = hashes
        .slice(first, first + VERIFIED_AT_ONCE)
        .map((sha256, place) =>
          this.pieceOf(sha256, Math.min(BLOCK_BYTES, bytes - (first + place) * BLOCK_BYTES), write),
        );
      for (const piece of await Promise.all(verifying)) {
        if (piece === null) isDamaged = true;
        else if (!isDamaged) yield piece;
      }
      this.progress();
    }
    if (isDamaged) throw new DamagedBlocks();
  }

  private async pieceOf(sha256: string, length: number, write: WritePiece | null): Promise<NewPiece | null> {
    const sources = this.sources.get(sha256);
    if (sources === undefined) return zeroPiece(length);
    const obtain = async () => {
      const piece = await this.share(sha256, length, sources);
      if (piece === null) return write && this.retained.copy(sha256, length, write);
      return isSameClass(piece, this.target) ? piece : rewritePiece(this.context, piece, write!);
    };
    if (sources.uses === 1 || length < BLOCK_BYTES) return obtain();
    sources.fullPiece ??= obtain();
    return sources.fullPiece;
  }

  /** Tries each source of a hash. A damaged block goes on record, and leaves the sources and the posted blocks. */
  private async share(sha256: string, length: number, sources: Sources): Promise<NewPiece | null> {
    const { index, data } = this.context.core;
    const retained = this.trustsRetained ? this.retained.pieces.get(sha256) : undefined;
    for (;;) {
      const shared = sources.posted ?? sources.readable[0];
      if (shared === undefined) return null;
      const { block } = shared;
      if (
        retained?.length === length &&
        isSameClass(shared, this.target) &&
        isSameBlock(retained.shared.block, block) &&
        !data.healer.record.isDamaged(block)
      )
        return { ...retained, block, sha256, shared, ...this.target };
      const checksums = await this.inspect(shared, length, sha256);
      if (checksums !== null) {
        await this.healOthers(sha256, block);
        return { length, block, sha256, checksums, shared, ...classField(shared.class) };
      }
      if (length < BLOCK_BYTES && (await this.inspect(shared, BLOCK_BYTES, sha256)))
        throw new ObjectError('block-length');
      data.reader.mismatches++;
      await data.healer.report(hashedReport(block, sha256));
      await index.forgetPosted({ uploader: this.page.uploader, sha256, block });
      sources.posted = null;
      sources.readable = sources.readable.filter((each) => !isSameBlock(each.block, block));
    }
  }

  private inspect({ block, class: className }: HeldBlock, length: number, sha256: string): Promise<string | null> {
    const { context } = this;
    return checksumsIfIntact(context.core.data.reader, { block, length, sha256, ...classField(className) }, (chunks) =>
      pacedChunks(context, chunks),
    );
  }

  /** Clones may use the block that the replaced object has for this hash, and nothing would verify it again. */
  private async healOthers(sha256: string, intact: ObjectName): Promise<void> {
    const { healer } = this.context.core.data;
    await healer.offer(sha256, intact);
    const held = this.retained.pieces.get(sha256)?.shared;
    if (held === undefined || isSameBlock(held.block, intact)) return;
    if ((await this.inspect(held, BLOCK_BYTES, sha256)) === null) await healer.heal(held.block, sha256, intact);
  }
}

function* pagesOf(hashes: readonly string[], progress: () => void): Generator<string[]> {
  for (let first = 0; first < hashes.length; first += PAGE_PIECES) {
    yield hashes.slice(first, first + PAGE_PIECES);
    progress();
  }
}
