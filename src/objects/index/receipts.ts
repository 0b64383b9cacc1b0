/**
 * Applies each request at most once. The step that changes the object index also stores the result under the request's
 * id, and every other attempt at that request gets the stored result.
 *
 * An id begins with a stamp: an index time that an owner issued shortly before. New receipts are therefore adjacent in
 * the index, and expired ones form one key range. An attempt whose stamp is in that range is never applied, so
 * correctness does not depend on how long an attempt is delayed.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { Decision, Table, TableEntry } from '../../mapper/index.ts';
import type { Attempt } from '../calls.ts';
import { receiptEntry, receiptOf } from '../codec.ts';
import { RECEIPTS, receiptKey, stampOf } from '../core/keys.ts';
import type { IndexClock } from './index-clock.ts';

/** Well above the age of a gateway's stamp plus the time for which it retries. */
export const RECEIPT_MS = 2 * 60_000;
const REMOVED_A_STEP = 500;

export class Receipts {
  readonly table: Table;
  private readonly clock: IndexClock;
  /** Receipts with a lower stamp may have been removed. Null until the first use. */
  private horizon: string | null = null;

  constructor(table: Table, clock: IndexClock) {
    this.table = table;
    this.clock = clock;
  }

  /** Must be called before `change` is called with the attempt. */
  async hasExpired({ id }: Attempt): Promise<boolean> {
    return id < (this.horizon ?? (await this.advance(this.clock.beganMs)));
  }

  /** `Table.change`, at most once for all attempts with one id. The owner's own steps have no attempt. */
  change<Result>(
    attempt: Attempt | null,
    keys: readonly Uint8Array[],
    decide: (found: readonly (TableEntry | null)[]) => Decision<Result>,
  ): Promise<Result> {
    if (attempt === null) return this.table.change(keys, decide);
    const key = receiptKey(attempt.id);
    return this.table.change([key, ...keys], ([receipt = null, ...found]) => {
      if (receipt !== null) return { result: receiptOf(receipt) as Result, put: [], remove: [] };
      if (this.horizon === null || attempt.id < this.horizon) throw receiptExpired();
      const decision = decide(found);
      // A refused retry needs a receipt too: an earlier attempt may still arrive, and must not succeed after the client
      // has seen the refusal.
      if (decision.put.length === 0 && decision.remove.length === 0 && !attempt.isRetry) return decision;
      return { ...decision, put: [...decision.put, receiptEntry(key, decision.result)] };
    });
  }

  /** `recordedMs` must be durable in the index clock: the next owner derives its horizon from that record. */
  async removeExpired(recordedMs: number): Promise<void> {
    const to = receiptKey(await this.advance(recordedMs));
    for (let from: Uint8Array | null = RECEIPTS; from !== null; ) {
      const { entries, next } = await this.table.scan({ from, to, limit: REMOVED_A_STEP });
      if (entries.length > 0)
        await this.table.change([], () => ({ result: null, put: [], remove: entries.map(({ key }) => key) }));
      from = next;
    }
  }

  private async advance(atMs: number): Promise<string> {
    const stamp = stampOf(await this.clock.before(RECEIPT_MS, atMs));
    if (this.horizon === null || stamp > this.horizon) this.horizon = stamp;
    return this.horizon;
  }
}

/** For a request with several steps, each of which needs a receipt of its own. */
export const partOf = (attempt: Attempt | null, index: number) =>
  attempt && { ...attempt, id: `${attempt.id}.${index}` };

export function receiptExpired(): ArchipelagoError {
  return new ArchipelagoError(
    'timeout',
    'the request was delayed until its receipt had expired, so its outcome is unknown',
    {
      hint: 'check whether it took effect',
    },
  );
}
