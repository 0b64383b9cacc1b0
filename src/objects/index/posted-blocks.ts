/**
 * The blocks that a user holds for uploads by hashmap: those that the user has posted, and those that a 409 response
 * has found. Each entry refers to its own block, so the upload does not depend on any object.
 *
 * An entry outlives the commit that takes it, because another upload of the same user may need the block too.
 */
import { assert, type Clock, type Generation } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { Table, TableEntry } from '../../mapper/index.ts';
import type { Attempt, Refused, Request } from '../calls.ts';
import { accountEntry, accountOf } from '../codec.ts';
import { accountKey, hashKey, POSTED, parsePostedKey, postedKey, postedKeysOf, prefixEnd } from '../core/keys.ts';
import { BLOCK_BYTES, type HeldBlock, holderOf, keyOfHolder, type NewPiece, PAGE_PIECES } from '../core/pieces.ts';
import { hashOf } from '../piece-codec.ts';
import { countedBytes, type PostedRecord, postedEntry, postedOf } from '../posted-codec.ts';
import { type HashIndex, newPieceKeys } from './hash-index.ts';
import { enforceAccountQuota } from './quotas.ts';
import { readAccount } from './replace-object.ts';
import { entryPages } from './scans.ts';
import type { Step, Steps } from './step.ts';
import { TOMBSTONE_MS } from './tombstones.ts';

/** How long a block waits for an object. */
export const POSTED_MS = 24 * 3_600_000;
/** Entries are not ordered by time, so each pass scans all of them. */
const SCAN_EVERY_MS = 10 * 60_000;
/** With more uploads that wait for one block, the entry forgets the oldest. */
const MAX_UPLOADS = 64;
const NO_RECORD: PostedRecord = { block: null, bytes: BLOCK_BYTES, isCounted: false, uploads: [], expiresAtMs: 0 };

/** The owner of posted blocks. */
export interface Uploader {
  readonly account: string;
  /** Identifies the user and the user's key, so that a later user with the same name is another uploader. */
  readonly user: string;
}

/** The blocks with one hash that an uploader may use. */
export interface UsableBlocks {
  readonly posted: HeldBlock | null;
  /** From the hash index of the uploader's account. */
  readonly indexed: HeldBlock | null;
  /** The bytes with which the posted block counts towards the account's quota. */
  readonly countedBytes: number;
  /** Whether the uploader has an entry, with or without a block. */
  readonly hasEntry: boolean;
}

interface UploadPage {
  readonly uploader: Uploader;
  /** A tag that is the same for all requests that upload to one name. */
  readonly upload: string;
}

/** Sent from feature level 4. A request has at most `PAGE_PIECES` hashes. All are idempotent. */
export interface PostedCalls {
  /** `piece` has a block and a hash. */
  postBlock(request: {
    readonly uploader: Uploader;
    readonly generation: Generation;
    readonly piece: NewPiece;
  }): Promise<Refused | null>;
  /** Only an uploader who may read the whole account uses its hash index. */
  findHashes(request: {
    readonly uploader: Uploader;
    readonly usesIndex: boolean;
    readonly hashes: readonly string[];
  }): Promise<UsableBlocks[]>;
  /** Keeps the blocks for an upload that lacks others, and returns the hashes for which the uploader has no block. */
  reserveBlocks(
    request: UploadPage & { readonly blocks: readonly { readonly sha256: string; readonly found: HeldBlock | null }[] },
  ): Promise<string[]>;
  /** Follows the commit of an upload. If it is lost, the entries expire. */
  takeBlocks(request: UploadPage & { readonly hashes: readonly string[] }): Promise<null>;
  /** Drops a damaged block. */
  forgetPosted(request: {
    readonly uploader: Uploader;
    readonly sha256: string;
    readonly block: ObjectName;
  }): Promise<null>;
  /** Denies the account's future users the content of its past users, which tombstones and posted blocks still have. */
  endTenancy(request: { readonly account: string }): Promise<null>;
}

export class PostedBlocks {
  private readonly table: Table;
  private readonly clock: Clock;
  private readonly steps: Steps;
  private readonly hashes: HashIndex;
  /** The key at which the current pass continues. */
  private cursor: Uint8Array = POSTED;
  private nextScanMs = 0;

  constructor({ table, clock }: { table: Table; clock: Clock }, steps: Steps, hashes: HashIndex) {
    this.table = table;
    this.clock = clock;
    this.steps = steps;
    this.hashes = hashes;
  }

  post({ uploader, generation, piece }: Request<'postBlock'>, attempt: Attempt | null): Promise<Refused | null> {
    assert(piece.block !== null && piece.sha256 !== null, 'a posted block has data and a hash');
    const { account } = uploader;
    const key = postedKey(uploader, piece.sha256);
    const keys = [key, accountKey(account), ...newPieceKeys(account, [piece])];
    return this.steps.run<Refused | null>(attempt, keys, (step) => {
      if (!step.isOpen(generation)) return { refused: 'closed' };
      const resolved = this.hashes.resolve(step, [piece], generation);
      if ('refused' in resolved) return resolved;
      step.grow(piece.length);
      this.change(step, key, (before) => ({
        ...before,
        // A concurrent upload may have verified the present block already.
        block: before.block ?? resolved[0]!.block,
        bytes: piece.length,
        isCounted: true,
        expiresAtMs: this.clock.wallMs() + POSTED_MS,
      }));
      enforceAccountQuota(step, account, readAccount(step, account, this.clock));
      return null;
    });
  }

  async find({ uploader, usesIndex, hashes }: Request<'findHashes'>): Promise<UsableBlocks[]> {
    assert(hashes.length <= PAGE_PIECES, 'a page of hashes is within its limit');
    const { table } = this;
    const tenancy = accountOf(await table.get(accountKey(uploader.account)))?.tenancy;
    const found = hashes.map(async (sha256): Promise<UsableBlocks> => {
      const [ownKey, indexKey] = [postedKey(uploader, sha256), hashKey(sha256, uploader.account)];
      const own = postedOf(await table.get(ownKey));
      const indexed = usesIndex ? hashOf(await table.get(indexKey)) : null;
      return {
        posted: own?.block ? { block: own.block, holder: holderOf(ownKey) } : null,
        indexed: indexed && indexed.tenancy === tenancy ? { block: indexed.block, holder: holderOf(indexKey) } : null,
        countedBytes: countedBytes(own),
        hasEntry: own !== null,
      };
    });
    return Promise.all(found);
  }

  reserve({ uploader, upload, blocks }: Request<'reserveBlocks'>): Promise<string[]> {
    assert(blocks.length <= PAGE_PIECES, 'a page of hashes is within its limit');
    const keys = [
      accountKey(uploader.account),
      ...blocks.map(({ sha256 }) => postedKey(uploader, sha256)),
      ...[...new Set(blocks.flatMap(({ found }) => found?.holder ?? []))].map(keyOfHolder),
    ];
    return this.steps.run(null, keys, (step) => {
      step.grow();
      const missing: string[] = [];
      for (const { sha256, found } of blocks) {
        const held = found !== null && this.hashes.isHeld(step, found) ? found.block : null;
        const after = this.change(step, postedKey(uploader, sha256), (before) => ({
          ...before,
          block: before.block ?? held,
          // Otherwise repeated requests could keep the data of deleted objects outside the quota.
          isCounted: before.isCounted || (before.block !== null && held === null),
          uploads: [...before.uploads.filter((each) => each !== upload), upload].slice(-MAX_UPLOADS),
          expiresAtMs: this.clock.wallMs() + POSTED_MS,
        }));
        if (!after?.block) missing.push(sha256);
      }
      return missing;
    });
  }

  take({ uploader, upload, hashes }: Request<'takeBlocks'>): Promise<null> {
    assert(hashes.length <= PAGE_PIECES, 'a page of hashes is within its limit');
    const keys = hashes.map((sha256) => postedKey(uploader, sha256));
    return this.steps.run(null, [accountKey(uploader.account), ...keys], (step) => {
      for (const key of keys)
        this.change(step, key, (before) => {
          const uploads = before.uploads.filter((each) => each !== upload);
          if (uploads.length > 0) return { ...before, isCounted: false, uploads };
          // A tombstone would keep the block just as long.
          const expiresAtMs = this.clock.wallMs() + TOMBSTONE_MS;
          return before.block && { ...before, isCounted: false, uploads, expiresAtMs };
        });
      return null;
    });
  }

  forget({ uploader, sha256, block }: Request<'forgetPosted'>): Promise<null> {
    const key = postedKey(uploader, sha256);
    return this.steps.run(null, [key, accountKey(uploader.account)], (step) => {
      if (this.hashes.isHeld(step, { block, holder: holderOf(key) }))
        this.change(step, key, (before) => ({ ...before, block: null, isCounted: false }));
      return null;
    });
  }

  async endTenancy({ account }: Request<'endTenancy'>): Promise<null> {
    const key = accountKey(account);
    await this.steps.run(null, [key], (step) => {
      const before = accountOf(step.get(key));
      if (before !== null) step.put(accountEntry(key, { ...before, tenancy: (before.tenancy ?? 0) + 1 }));
    });
    for await (const entries of entryPages(this.table, postedKeysOf(account))) await this.drop(entries, () => true);
    return null;
  }

  /** Scans up to `limit` entries and removes the expired ones. Returns true if the pass has more. */
  async dropExpired(limit: number): Promise<boolean> {
    const { table, clock } = this;
    if (clock.nowMs() < this.nextScanMs) return false;
    const { entries, next } = await table.scan({ from: this.cursor, to: prefixEnd(POSTED), limit });
    await this.drop(entries, ({ expiresAtMs }) => expiresAtMs <= clock.wallMs());
    this.cursor = next ?? POSTED;
    if (next === null) this.nextScanMs = clock.nowMs() + SCAN_EVERY_MS;
    return next !== null;
  }

  /** Removes the entries that an object has taken, and that no upload waits for. */
  async dropTaken(): Promise<void> {
    for await (const entries of entryPages(this.table, POSTED))
      await this.drop(entries, ({ isCounted, uploads }) => !isCounted && uploads.length === 0);
  }

  private async drop(scanned: readonly TableEntry[], isDue: (record: PostedRecord) => boolean): Promise<void> {
    const keys = scanned.flatMap((entry) => (isDue(postedOf(entry)!) ? [entry.key] : []));
    if (keys.length === 0) return;
    const accounts = [...new Set(keys.map((key) => parsePostedKey(key).account))].map(accountKey);
    await this.steps.run(null, [...keys, ...accounts], (step) => {
      for (const key of keys) {
        const record = postedOf(step.get(key));
        if (record !== null && isDue(record)) this.change(step, key, () => null);
      }
    });
  }

  /** The one place where an entry changes, together with the count of its account. Null removes the entry. */
  private change(step: Step, key: Uint8Array, update: (before: PostedRecord) => PostedRecord | null) {
    const before = postedOf(step.get(key));
    const after = update(before ?? NO_RECORD);
    if (after !== null) step.put(postedEntry(key, after));
    else if (before !== null) step.remove(key);
    const addedBytes = countedBytes(after) - countedBytes(before);
    if (addedBytes === 0) return after;
    const { account } = parsePostedKey(key);
    const record = readAccount(step, account, this.clock);
    const postedBytes = Math.max(0, (record.postedBytes ?? 0) + addedBytes);
    step.put(accountEntry(accountKey(account), { ...record, postedBytes }));
    return after;
  }
}
