/**
 * The hash index, which finds a stored block by its SHA-256. Each account has its own entries for each storage class.
 * An entry refers to its block like any other, and so does each piece: a wrong count can waste space, but cannot lose
 * data.
 */

import type { Generation } from '../../base/index.ts';
import type { Table, TableEntry } from '../../mapper/index.ts';
import type { Refused, Request } from '../calls.ts';
import { accountOf } from '../codec.ts';
import { classField } from '../core/classes.ts';
import { accountKey, classHashesOf, hashesOf, hashKey } from '../core/keys.ts';
import {
  type HeldBlock,
  holderOf,
  includesBlock,
  isDeduplicated,
  isSameBlock,
  keyOfHolder,
  type NewPiece,
  type Piece,
} from '../core/pieces.ts';
import { hashEntry, hashOf } from '../piece-codec.ts';
import { entryPages, firstEntry } from './scans.ts';
import type { Step, Steps } from './step.ts';

const heldBlockOf = (entry: TableEntry): HeldBlock => ({ block: hashOf(entry)!.block, holder: holderOf(entry.key) });

export class HashIndex {
  private readonly table: Table;
  private readonly steps: Steps;

  constructor(table: Table, steps: Steps) {
    this.table = table;
    this.steps = steps;
  }

  /** Prefers the account's own block, so that its pieces agree with its entry. */
  async find({ account, sha256, damaged, class: className }: Request<'findBlock'>): Promise<HeldBlock | null> {
    const { table } = this;
    const own = await table.get(hashKey(sha256, account, className));
    const entry = own ?? (await firstEntry(table, hashKey(sha256, '', className)));
    const found = entry && { ...heldBlockOf(entry), ...classField(className) };
    if (damaged === undefined || (found !== null && !isSameBlock(found.block, damaged))) return found;
    for await (const entries of entryPages(table, classHashesOf(sha256))) {
      const copy = entries.map(heldBlockOf).find(({ block }) => !isSameBlock(block, damaged));
      if (copy !== undefined) return copy;
    }
    return found;
  }

  async forget({ sha256, block }: Request<'forgetBlock'>): Promise<null> {
    for await (const entries of entryPages(this.table, hashesOf(sha256))) {
      const keys = entries.map(({ key }) => key);
      await this.steps.run(null, keys, (step) => {
        for (const key of keys) if (includesBlock(step.get(key)?.blocks ?? [], block)) step.remove(key);
      });
    }
    return null;
  }

  /** Chooses the block of each piece. The step must have checked that `generation` is open. */
  resolve(step: Step, pieces: readonly NewPiece[], generation: Generation): Piece[] | Refused {
    const resolved: Piece[] = [];
    for (const { shared, ...piece } of pieces) {
      if (shared !== undefined && this.isHeld(step, shared)) resolved.push({ ...piece, block: shared.block });
      else if (piece.block === null || piece.block.generation === generation) resolved.push(piece);
      else return { refused: 'stale-source' };
    }
    return resolved;
  }

  isHeld(step: Step, { block, holder }: HeldBlock): boolean {
    return includesBlock(step.get(keyOfHolder(holder))?.blocks ?? [], block);
  }

  /** Counts pieces that enter an account (1) or leave it (-1). A piece counts only towards an entry with its block. */
  count(step: Step, account: string, pieces: readonly Piece[], change: 1 | -1): void {
    step.need(hashKeys(account, pieces));
    for (const { sha256, block, class: className } of pieces.filter(isDeduplicated)) {
      const key = hashKey(sha256, account, className);
      const before = hashOf(step.get(key));
      const tenancy = change < 0 ? before?.tenancy : accountOf(step.get(accountKey(account)))?.tenancy;
      const isCounted = before === null ? change > 0 : isSameBlock(before.block, block);
      if (!isCounted && tenancy === before?.tenancy) continue;
      const count = (before?.pieces ?? 0) + (isCounted ? change : 0);
      if (count > 0)
        step.put(hashEntry(key, { block: before?.block ?? block, pieces: count, ...(tenancy && { tenancy }) }));
      else step.remove(key);
    }
  }
}

/** Returns the keys that `count` reads. */
export function hashKeys(account: string, pieces: readonly Piece[] = []): Uint8Array[] {
  const keys = pieces.filter(isDeduplicated).map((piece) => hashKey(piece.sha256, account, piece.class));
  return keys.length === 0 ? keys : [...keys, accountKey(account)];
}

/** Returns the keys that `resolve` and `count` read. */
export function newPieceKeys(account: string, pieces: readonly NewPiece[] = []): Uint8Array[] {
  const holders = new Set(pieces.flatMap(({ shared }) => shared?.holder ?? []));
  return [...[...holders].map(keyOfHolder), ...hashKeys(account, pieces)];
}
