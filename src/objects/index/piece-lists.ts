/**
 * The piece lists of large objects. A gateway builds a list as a draft, one page in each step, and a last step names it
 * in a record. A list's count of holders changes only in the step that creates or removes a holder. A list without
 * holders is dismantled, unless it is a draft whose generation is still open.
 */

import { ArchipelagoError, assert, type Generation, settleAll } from '../../base/index.ts';
import type { Table } from '../../mapper/index.ts';
import type { PiecePage, Refused, Request } from '../calls.ts';
import { accountOf, bareEntry } from '../codec.ts';
import { accountKey, listKey, pageKey, parsePageKey, parseUnheldKey, UNHELD_LISTS, unheldKey } from '../core/keys.ts';
import { holderOf, lengthOf, PAGE_PIECES, type PieceContent } from '../core/pieces.ts';
import { type ListRecord, listEntry, listOf, pageEntry, pageOf } from '../piece-codec.ts';
import { type HashIndex, hashKeys, newPieceKeys } from './hash-index.ts';
import type { MaintenanceTask } from './maintenance.ts';
import { entryPages, firstEntry } from './scans.ts';
import type { Step, Steps } from './step.ts';

/** The pages that are removed concurrently, each in its own step. */
const REMOVED_PAGES = 8;

export class PieceLists {
  readonly task: MaintenanceTask;
  private readonly table: Table;
  private readonly steps: Steps;
  private readonly hashes: HashIndex;

  constructor(table: Table, steps: Steps, hashes: HashIndex, task: MaintenanceTask) {
    this.task = task;
    this.table = table;
    this.steps = steps;
    this.hashes = hashes;
  }

  append(request: Request<'appendPieces'>): Promise<Refused | null> {
    const { account, list, generation, tenancy, offset, pieces } = request;
    assert(pieces.length > 0 && pieces.length <= PAGE_PIECES, 'a page of pieces is within its limit');
    const key = listKey(list);
    return this.steps.run<Refused | null>(
      null,
      [key, accountKey(account), ...newPieceKeys(account, pieces)],
      (step) => {
        if (tenancy !== undefined && tenancy !== (accountOf(step.get(accountKey(account)))?.tenancy ?? 0))
          return { refused: 'closed' };
        const before = listOf(step.get(key)) ?? { account, size: 0, holders: 0, generation };
        // An earlier attempt was applied.
        if (offset < before.size) return null;
        if (!isDraft(step, before, generation) || offset > before.size) return { refused: 'closed' };
        const resolved = this.hashes.resolve(step, pieces, generation);
        if ('refused' in resolved) return resolved;
        const size = offset + lengthOf(resolved);
        step.grow();
        step.put(listEntry(key, { ...before, size }));
        step.put(pageEntry(pageKey(list, size), resolved));
        if (offset === 0) step.put(bareEntry(unheldKey(list)));
        this.hashes.count(step, account, resolved, 1);
        return null;
      },
    );
  }

  async page({ list, offset }: Request<'pieces'>): Promise<PiecePage> {
    const entry = await firstEntry(this.table, listKey(list), pageKey(list, offset + 1));
    const pieces = entry === null ? [] : pageOf(entry);
    const start = entry === null ? null : parsePageKey(entry.key).end - lengthOf(pieces);
    if (entry === null || start === null || start > offset)
      throw new ArchipelagoError('not-found', `piece list ${list} has no page for byte ${offset}`, {
        hint: 'the object was deleted meanwhile; if it still exists, run `archipelago objects check`',
      });
    return { start, pieces, holder: holderOf(entry.key) };
  }

  /** Whether the draft is complete, so that a record of `account` may name it. */
  isComplete(step: Step, list: string, expected: { account: string; size: number; generation: Generation }): boolean {
    const draft = listOf(step.get(listKey(list)));
    const { account, size, generation } = expected;
    return draft !== null && isDraft(step, draft, generation) && draft.account === account && draft.size === size;
  }

  /** Must be called in the step that gives content a new holder: an object, a version or a tombstone. */
  hold(step: Step, account: string, { pieces, list }: PieceContent): void {
    if (pieces !== undefined) this.hashes.count(step, account, pieces, 1);
    if (list === undefined) return;
    const before = listOf(step.get(listKey(list)));
    if (before === null || (before.holders === 0 && before.generation === null))
      throw new ArchipelagoError('corrupt', `piece list ${list} of an object is missing`, {
        hint: 'run `archipelago objects check`',
      });
    step.put(listEntry(listKey(list), { ...before, holders: before.holders + 1, generation: null }));
    if (before.holders === 0) step.remove(unheldKey(list));
  }

  /** Must be called in the step that removes a holder. Only tombstones are removed with their content. */
  release(step: Step, account: string, { pieces, list }: PieceContent): void {
    if (pieces !== undefined) this.hashes.count(step, account, pieces, -1);
    const before = list === undefined ? null : listOf(step.get(listKey(list)));
    // A damaged list must not stop the purge of tombstones. A repair corrects it.
    if (list === undefined || before === null || before.holders === 0) return;
    step.put(listEntry(listKey(list), { ...before, holders: before.holders - 1 }));
    if (before.holders === 1) step.put(bareEntry(unheldKey(list)));
  }

  /** Removes the lists without holders, and abandoned drafts. */
  async dismantleUnheld(): Promise<void> {
    for await (const entries of entryPages(this.task, UNHELD_LISTS))
      await this.task.each(entries, ({ key }) => this.dismantle(parseUnheldKey(key)));
  }

  private async dismantle(list: string): Promise<void> {
    const account = await this.abandon(list);
    if (account === null) return;
    const range = { from: pageKey(list, 0), limit: REMOVED_PAGES };
    for await (const pages of entryPages(this.table, listKey(list), range)) {
      const removals = pages.map(async (page) =>
        this.steps.run(null, [page.key, listKey(list), ...hashKeys(account, pageOf(page))], (step) => {
          const entry = step.get(page.key);
          if (entry === null || !isAbandoned(listOf(step.get(listKey(list))))) return;
          step.remove(page.key);
          this.hashes.count(step, account, pageOf(entry), -1);
        }),
      );
      await settleAll(removals);
    }
    await this.steps.run(null, [listKey(list)], (step) => {
      if (!isAbandoned(listOf(step.get(listKey(list))))) return;
      step.remove(listKey(list));
      step.remove(unheldKey(list));
    });
  }

  /**
   * Returns the list's account, or null if the list is still needed. The draft is marked before it loses a page,
   * because the next owner of the index may find its generation open again.
   */
  private abandon(list: string): Promise<string | null> {
    const key = listKey(list);
    return this.steps.run(null, [key], (step) => {
      const before = listOf(step.get(key));
      if (before === null || before.holders > 0) return null;
      if (before.generation === null) return before.account;
      if (step.isOpen(before.generation)) return null;
      step.put(listEntry(key, { ...before, generation: null }));
      return before.account;
    });
  }
}

/** Returns the keys that `hold` and `release` read. */
export function contentKeys(account: string, { pieces, list }: PieceContent): Uint8Array[] {
  return list === undefined ? hashKeys(account, pieces) : [listKey(list)];
}

function isDraft(step: Step, list: ListRecord, generation: Generation): boolean {
  return list.generation === generation && step.isOpen(generation);
}

const isAbandoned = (list: ListRecord | null): boolean => list?.holders === 0 && list.generation === null;
