/**
 * The blocks that a user holds for uploads by hashmap: those that the user has posted, and those that a 409 response
 * has found. Each entry refers to its own block, so the upload does not depend on any object.
 *
 * An entry outlives the commit that takes it, because another upload of the same user may need the block too.
 *
 * A block has at most one payer: the pending upload that has asked for it, or else the user's own account.
 */

import { assert, type Clock, type Generation } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { Table, TableEntry } from '../../mapper/index.ts';
import type { Attempt, Refused, Request } from '../calls.ts';
import { accountEntry, accountOf } from '../codec.ts';
import { type Classified, classField, classOf, withClass } from '../core/classes.ts';
import {
  accountKey,
  hashKey,
  type ObjectKey,
  POSTED,
  parsePostedKey,
  placeOf,
  postedKey,
  postedKeysOf,
  prefixEnd,
} from '../core/keys.ts';
import { BLOCK_BYTES, type HeldBlock, holderOf, keyOfHolder, type NewPiece, PAGE_PIECES } from '../core/pieces.ts';
import type { PendingUploadCalls } from '../pending/calls.ts';
import {
  chargeOf,
  hasRecord,
  keyOfTag,
  PENDING,
  pendingInAccount,
  pendingKey,
  pendingOf,
  tagOf,
  type Uploader,
} from '../pending/records.ts';
import { hashOf } from '../piece-codec.ts';
import { countedBytes, type PostedRecord, postedEntry, postedOf } from '../posted-codec.ts';
import { enforceLimit } from './account-counts.ts';
import { type HashIndex, newPieceKeys } from './hash-index.ts';
import type { MaintenanceTask } from './maintenance.ts';
import { adoptCharge, chooseCharge, hasPayer, NO_CHARGE, payerKeys } from './pending/payers.ts';
import type { PendingIndex } from './pending/pending-index.ts';
import {
  addReceived,
  endPending,
  hasRoom,
  keysOfTags,
  POSTED_MS,
  readPending,
  setPending,
} from './pending/pending-steps.ts';
import { enforceAccountQuota } from './quotas.ts';
import { readAccount } from './replace-object.ts';
import { refusal } from './results.ts';
import { entryPages, firstEntry } from './scans.ts';
import type { Step, Steps } from './step.ts';
import { TOMBSTONE_MS } from './tombstones.ts';

export { POSTED_MS, type Uploader };

/** Entries are not ordered by time, so each pass scans all of them. */
const SCAN_EVERY_MS = 10 * 60_000;
/** With more uploads that wait for one block, the entry forgets the oldest. */
const MAX_UPLOADS = 64;
const NO_RECORD: PostedRecord = { block: null, bytes: BLOCK_BYTES, isCounted: false, uploads: [], expiresAtMs: 0 };

/** The blocks with one hash that an uploader may use. */
export interface UsableBlocks {
  readonly posted: HeldBlock | null;
  /** From the hash index of the uploader's account. */
  readonly indexed: HeldBlock | null;
  /** The bytes with which the posted block counts towards the account's quota. */
  readonly countedBytes: number;
  /** The bytes for which another upload to the target's account pays. */
  readonly paidBytes?: number;
  /** Whether the uploader has an entry, with or without a block. */
  readonly hasEntry: boolean;
}

interface UploadPage {
  readonly uploader: Uploader;
  /** A tag that is the same for all requests that upload to one name. Only old entries store it. */
  readonly upload: string;
  /** The tag of the pending upload. Absent if that was not admitted. */
  readonly pending?: string | undefined;
}

/** A request has at most `PAGE_PIECES` hashes. All are idempotent. */
export interface PostedCalls extends PendingUploadCalls {
  /** `piece` has a block and a hash. */
  postBlock(request: {
    readonly uploader: Uploader;
    readonly generation: Generation;
    readonly piece: NewPiece;
    /** The user must not charge the account for a block that no 409 has asked for. */
    readonly mustBeRequested?: boolean;
  }): Promise<Refused | null>;
  /** Only an uploader who may read the whole account uses its hash index, and only in the given class. */
  findHashes(
    request: Classified & {
      readonly uploader: Uploader;
      readonly usesIndex: boolean;
      readonly target?: ObjectKey;
      readonly hashes: readonly string[];
    },
  ): Promise<UsableBlocks[]>;
  /** Keeps the blocks for an upload that lacks others, and returns the hashes for which the uploader has no block. */
  reserveBlocks(
    request: UploadPage & {
      readonly pending: string;
      readonly blocks: readonly { readonly sha256: string; readonly found: HeldBlock | null }[];
    },
  ): Promise<Refused | string[]>;
  /** Follows the commit or the refusal of an upload. If it is lost, the entries expire. */
  takeBlocks(request: UploadPage & { readonly hashes: readonly string[]; readonly isRefused?: boolean }): Promise<null>;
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
  readonly task: MaintenanceTask;
  private readonly table: Table;
  private readonly clock: Clock;
  private readonly steps: Steps;
  private readonly hashes: HashIndex;
  private readonly pending: PendingIndex;
  /** The key at which the current pass continues. A pass covers the pending uploads, then the entries. */
  private cursor: Uint8Array = PENDING;
  private nextScanMs = 0;

  constructor(
    { table, clock }: { table: Table; clock: Clock },
    steps: Steps,
    hashes: HashIndex,
    pending: PendingIndex,
    task: MaintenanceTask,
  ) {
    this.task = task;
    this.pending = pending;
    this.table = table;
    this.clock = clock;
    this.steps = steps;
    this.hashes = hashes;
  }

  async post(request: Request<'postBlock'>, attempt: Attempt | null): Promise<Refused | null> {
    const { uploader, generation, piece, mustBeRequested } = request;
    assert(piece.block !== null && piece.sha256 !== null, 'a posted block has data and a hash');
    const { account } = uploader;
    const key = postedKey(uploader, piece.sha256);
    const keys = [
      key,
      accountKey(account),
      ...newPieceKeys(account, [piece]),
      ...payerKeys([await this.table.get(key)]),
    ];
    // A refusal would undo the step, but `ended` must stay.
    const result = await this.steps.run<Refused | 'ended' | null>(attempt, keys, (step) => {
      if (!step.isOpen(generation)) return refusal('closed');
      const resolved = this.hashes.resolve(step, [piece], generation);
      if ('refused' in resolved) return resolved;
      const before = postedOf(step.get(key)) ?? NO_RECORD;
      let charge = chooseCharge(step, before, piece.length);
      if ('refused' in charge) return charge;
      // The block may be for another upload that waits for it, and still fits.
      while (charge.payer !== undefined && !this.continuePending(step, charge.payer, before.block === null)) {
        charge = chooseCharge(step, before, piece.length);
        if ('refused' in charge || charge.payer === undefined) return 'ended';
      }
      // A stored tag without a record stands for an upload that pays with the user's account.
      const isRequested = !charge.isCounted || !before.uploads.every(hasRecord) || before.block !== null;
      if (mustBeRequested && !isRequested) return refusal('unrequested-block');
      step.grow(piece.length);
      this.change(step, key, () => ({
        ...withClass(before, classOf(before.block === null ? piece : before)),
        // A concurrent upload may have verified the present block already.
        block: before.block ?? resolved[0]!.block,
        bytes: piece.length,
        ...charge,
        expiresAtMs: this.clock.wallMs() + (charge.isCounted || before.uploads.length > 0 ? POSTED_MS : TOMBSTONE_MS),
      }));
      if (charge.isCounted) enforceAccountQuota(step, account, readAccount(step, account, this.clock));
      enforceLimit(step, account, 'postedHashes');
      return null;
    });
    return result === 'ended' ? refusal('over-quota') : result;
  }

  /** Ends an upload as soon as its whole object no longer fits, before its blocks take the room of other uploads. */
  private continuePending(step: Step, tag: string, isNewBlock: boolean): boolean {
    const [key, upload] = [keyOfTag(tag), readPending(step, tag)!];
    const fits = hasRoom(step, key, upload.bytes - upload.freedBytes);
    if (!fits) endPending(step, this.clock, key, 'over-quota');
    else if (isNewBlock) setPending(step, key, { ...upload, expiresAtMs: this.clock.wallMs() + POSTED_MS });
    return fits;
  }

  async mayAwait({ uploader }: Request<'mayAwaitBlocks'>): Promise<boolean> {
    return (await firstEntry(this.table, postedKey(uploader, ''))) !== null;
  }

  async find(request: Request<'findHashes'>): Promise<UsableBlocks[]> {
    const { uploader, usesIndex, target, hashes, class: className } = request;
    assert(hashes.length <= PAGE_PIECES, 'a page of hashes is within its limit');
    const { table } = this;
    const tenancy = accountOf(await table.get(accountKey(uploader.account)))?.tenancy;
    const ownUpload = target && pendingKey(target, uploader);
    const isOtherPayer = async (tag: string) => {
      const key = keyOfTag(tag);
      if (ownUpload === undefined || key.equals(ownUpload) || placeOf(key).account !== target?.account) return false;
      const upload = pendingOf(await table.get(key));
      return chargeOf(upload) > 0 && tagOf(key, upload!) === tag;
    };
    const found = hashes.map(async (sha256): Promise<UsableBlocks> => {
      const [ownKey, indexKey] = [postedKey(uploader, sha256), hashKey(sha256, uploader.account, className)];
      const own = postedOf(await table.get(ownKey));
      const indexed = usesIndex ? hashOf(await table.get(indexKey)) : null;
      return {
        posted: own?.block ? { block: own.block, holder: holderOf(ownKey), ...classField(own.class) } : null,
        indexed:
          indexed && indexed.tenancy === tenancy
            ? { block: indexed.block, holder: holderOf(indexKey), ...classField(className) }
            : null,
        countedBytes: countedBytes(own),
        ...(own?.payer && (await isOtherPayer(own.payer)) && { paidBytes: own.bytes }),
        hasEntry: own !== null,
      };
    });
    return Promise.all(found);
  }

  reserve({ uploader, upload, pending, blocks }: Request<'reserveBlocks'>): Promise<Refused | string[]> {
    assert(blocks.length <= PAGE_PIECES, 'a page of hashes is within its limit');
    const entryKeys = blocks.map(({ sha256 }) => postedKey(uploader, sha256));
    const holders = [...new Set(blocks.flatMap(({ found }) => found?.holder ?? []))].map(keyOfHolder);
    const keys = [accountKey(uploader.account), ...entryKeys, ...holders, ...keysOfTags([pending])];
    return this.steps.run<Refused | string[]>(null, keys, (step) => {
      step.need(payerKeys(entryKeys.map((key) => step.get(key))));
      step.grow();
      const missing: string[] = [];
      for (const { sha256, found } of blocks) {
        const held = found !== null && this.hashes.isHeld(step, found) ? found.block : null;
        const after = this.change(step, postedKey(uploader, sha256), (before) => ({
          ...withClass(before, classOf(before.block === null && held !== null ? found : before)),
          block: before.block ?? held,
          // Otherwise repeated requests could keep the data of deleted objects outside the quota.
          ...(before.block !== null && (held === null || hasPayer(before)) && adoptCharge(step, before, pending)),
          uploads: [...otherUploads(before, upload, pending), pending].slice(-MAX_UPLOADS),
          expiresAtMs: this.clock.wallMs() + POSTED_MS,
        }));
        if (!after?.block) missing.push(sha256);
      }
      enforceLimit(step, uploader.account, 'postedHashes');
      return missing;
    });
  }

  take({ uploader, upload, pending, hashes, isRefused }: Request<'takeBlocks'>): Promise<null> {
    assert(hashes.length <= PAGE_PIECES, 'a page of hashes is within its limit');
    const keys = hashes.map((sha256) => postedKey(uploader, sha256));
    return this.steps.run(null, [accountKey(uploader.account), ...keys, ...keysOfTags([pending ?? upload])], (step) => {
      step.need(payerKeys(keys.map((key) => step.get(key))));
      for (const key of keys)
        this.change(step, key, (before) => {
          const uploads = otherUploads(before, upload, pending);
          if (uploads.length > 0) return { ...before, ...(!isRefused && NO_CHARGE), uploads };
          // A tombstone would keep the block just as long. Refusals must not extend that time.
          const expiresAtMs = Math.min(this.clock.wallMs() + TOMBSTONE_MS, isRefused ? before.expiresAtMs : Infinity);
          return before.block && { ...before, ...NO_CHARGE, uploads, expiresAtMs };
        });
      return null;
    });
  }

  forget({ uploader, sha256, block }: Request<'forgetPosted'>): Promise<null> {
    const key = postedKey(uploader, sha256);
    return this.steps.run(null, [key, accountKey(uploader.account)], (step) => {
      if (this.hashes.isHeld(step, { block, holder: holderOf(key) }))
        this.change(step, key, (before) => ({ ...before, block: null, ...NO_CHARGE }));
      return null;
    });
  }

  /** `confirm` precedes each change, and may throw. */
  async endTenancy({ account }: Request<'endTenancy'>, confirm?: () => Promise<void>): Promise<null> {
    const key = accountKey(account);
    await confirm?.();
    await this.steps.run(null, [key], (step) => {
      const before = accountOf(step.get(key));
      if (before !== null) step.put(accountEntry(key, { ...before, tenancy: (before.tenancy ?? 0) + 1 }));
    });
    for await (const entries of entryPages(this.table, postedKeysOf(account))) {
      if (entries.length > 0) await confirm?.();
      await this.drop(entries, () => true);
    }
    await this.pending.abortAll(pendingInAccount(account), confirm);
    return null;
  }

  /** Scans up to `limit` entries and removes the expired ones. Returns true if the pass has more. */
  async dropExpired(limit: number): Promise<boolean> {
    const { task, clock } = this;
    if (clock.nowMs() < this.nextScanMs) return false;
    const isPending = this.cursor[0] === PENDING[0];
    const to = prefixEnd(isPending ? PENDING : POSTED);
    const { entries, next } = await task.scan({ from: this.cursor, to, limit });
    if (isPending) await task.each(entries, (entry) => this.pending.review(entry));
    else await this.cleanUp(entries, TOMBSTONE_MS, ({ expiresAtMs }) => expiresAtMs <= clock.wallMs());
    this.cursor = next ?? (isPending ? POSTED : PENDING);
    if (next !== null) return true;
    if (isPending) return this.dropExpired(limit);
    this.nextScanMs = clock.nowMs() + SCAN_EVERY_MS;
    return false;
  }

  /** Removes the entries that have no payer, and that no upload waits for. */
  async dropTaken(): Promise<void> {
    for await (const entries of entryPages(this.task, PENDING))
      await this.task.each(entries, (entry) => this.pending.review(entry));
    for await (const entries of entryPages(this.task, POSTED))
      await this.cleanUp(entries, 0, ({ isCounted, uploads }) => !isCounted && uploads.length === 0);
  }

  private cleanUp(scanned: readonly TableEntry[], graceMs: number, isDue: (record: PostedRecord) => boolean) {
    return this.task.batch(scanned, async (entries) => {
      await this.detachEnded(entries, graceMs);
      await this.drop(entries, isDue);
    });
  }

  /**
   * Passes the blocks of uploads that have ended to another upload that waits for them, or removes them. The client of
   * a superseded upload may still be running, so its entries stay for `graceMs` after their last use.
   */
  private detachEnded(scanned: readonly TableEntry[], graceMs: number): Promise<void> {
    const attached = scanned.filter((entry) => postedOf(entry)!.uploads.some(hasRecord));
    return this.changeEach(attached, (record, step) => {
      const open = record.uploads.findLast((tag) => readPending(step, tag)?.state === 'open');
      if (open !== undefined) {
        const hasLostPayer = record.payer !== undefined && readPending(step, record.payer)?.state !== 'open';
        return hasLostPayer ? { ...record, payer: open } : record;
      }
      const isInGrace = graceMs > 0 && record.expiresAtMs - POSTED_MS + graceMs > this.clock.wallMs();
      const mayBeNeeded = (tag: string) => !hasRecord(tag) || (isInGrace && readPending(step, tag) === null);
      return record.isCounted || record.uploads.length === 0 || record.uploads.some(mayBeNeeded) ? record : null;
    });
  }

  private drop(scanned: readonly TableEntry[], isDue: (record: PostedRecord) => boolean): Promise<void> {
    const due = scanned.filter((entry) => isDue(postedOf(entry)!));
    return this.changeEach(due, (record) => (isDue(record) ? null : record));
  }

  /** Applies `update` in one step to the entries that still exist. */
  private async changeEach(
    scanned: readonly TableEntry[],
    update: (record: PostedRecord, step: Step) => PostedRecord | null,
  ): Promise<void> {
    if (scanned.length === 0) return;
    const keys = scanned.map(({ key }) => key);
    const accounts = [...new Set(keys.map((key) => parsePostedKey(key).account))].map(accountKey);
    await this.steps.run(null, [...keys, ...accounts, ...payerKeys(scanned)], (step) => {
      step.need(payerKeys(keys.map((key) => step.get(key))));
      for (const key of keys) {
        const before = postedOf(step.get(key));
        const after = before && update(before, step);
        if (after !== before) this.change(step, key, () => after);
      }
    });
  }

  /** The one place where an entry changes, together with its payer and its account. Null removes the entry. */
  private change(step: Step, key: Uint8Array, update: (before: PostedRecord) => PostedRecord | null) {
    const before = postedOf(step.get(key));
    const after = update(before ?? NO_RECORD);
    const isLimited = after !== null && (after.isCounted || after.uploads.length > 0);
    if (after !== null) step.put(postedEntry(key, { ...after, isLimited }));
    else if (before !== null) step.remove(key);
    if (before?.payer !== after?.payer || before?.bytes !== after?.bytes) {
      if (before !== null) addReceived(step, before.payer, -before.bytes);
      if (after !== null) addReceived(step, after.payer, after.bytes);
    }
    const addedBytes = countedBytes(after) - countedBytes(before);
    const addedHashes = Number(isLimited) - Number(before?.isLimited ?? false);
    if (addedBytes === 0 && addedHashes === 0) return after;
    const { account } = parsePostedKey(key);
    const record = readAccount(step, account, this.clock);
    const postedBytes = Math.max(0, (record.postedBytes ?? 0) + addedBytes);
    const postedHashes = Math.max(0, (record.postedHashes ?? 0) + addedHashes);
    step.put(accountEntry(accountKey(account), { ...record, postedBytes, postedHashes }));
    return after;
  }
}

/** Returns the entry's tags without those of the user's uploads to one name. */
function otherUploads({ uploads }: PostedRecord, upload: string, pending: string | undefined): string[] {
  const prefix = pending && `${keyOfTag(pending)}\0`;
  return uploads.filter((tag) => tag !== upload && !(prefix && tag.startsWith(prefix)));
}
