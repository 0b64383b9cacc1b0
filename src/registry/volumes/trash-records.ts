/** The stored state of the trash, and the index of its records. */
import { z } from 'zod';
import type { VolumeId } from '../../base/index.ts';
import { ACCOUNT_LABEL } from '../../base/index.ts';
import { IdGroups } from '../id-groups.ts';
import { RecordOrder } from '../record-order.ts';
import { counter, type Frozen, type VolumeRecord } from '../records.ts';

export const trashRecord = z.strictObject({
  /** 0 if removals are permanent. */
  retentionMs: counter,
  /** The trash clock. It runs only while the trash has records that expire. */
  clockMs: counter,
});

export type TrashRecord = Frozen<z.output<typeof trashRecord>>;

export const NO_TRASH: TrashRecord = Object.freeze({ retentionMs: 0, clockMs: 0 });

export type TrashedRecord = VolumeRecord & { readonly trashed: NonNullable<VolumeRecord['trashed']> };

const PREFIX = '/trash/';

/** The name is hidden and unique, sorts by the time of removal, and identifies the record in messages. */
export function nameInTrash(id: VolumeId, { removedAt, name }: TrashedRecord['trashed']): string {
  return `${PREFIX}${removedAt}/${id}/${name}`;
}

export function isTrashed(record: VolumeRecord | null): record is TrashedRecord {
  return record?.trashed !== undefined;
}

/** Returns the invariant of the trash that a record violates, or null. */
export function trashProblem(record: VolumeRecord): string | null {
  if (!isTrashed(record)) return record.name.startsWith(PREFIX) ? 'only its name is in the trash' : null;
  if (record.name !== nameInTrash(record.id, record.trashed)) return 'it is in the trash under a wrong name';
  return record.protected ? 'it is protected and in the trash' : null;
}

export class TrashIndex {
  private readonly order = new RecordOrder('name');
  private readonly names = new IdGroups<string>();
  private readonly accounts = new IdGroups<string>();
  private count = 0;
  private expiring = 0;
  private bytes = 0n;

  get hasExpiries(): boolean {
    return this.expiring > 0;
  }

  /** Returns the records in the order of their removal. Later changes do not affect the array. */
  records(): readonly TrashedRecord[] {
    return this.order.records() as readonly TrashedRecord[];
  }

  /** Returns the records that precede a position of the form `REMOVED_AT/ID`. */
  before(position: string): readonly TrashedRecord[] {
    return this.records().slice(0, this.count - this.order.after(PREFIX + position).length);
  }

  /** Returns the ids of the records that had this name. */
  named(name: string): VolumeId[] {
    return this.names.ids(name);
  }

  ofAccount(account: string): VolumeId[] {
    return this.accounts.ids(account);
  }

  /** `allocatedBytes` counts shared blocks for each record, and the whole size of a record without a block count. */
  totals(): { entries: number; allocatedBytes: number } {
    return { entries: this.count, allocatedBytes: Number(this.bytes) };
  }

  replace(previous: VolumeRecord | null, next: VolumeRecord | null): void {
    if (isTrashed(previous)) this.enter(previous, -1);
    if (isTrashed(next)) this.enter(next, 1);
  }

  private enter(record: TrashedRecord, sign: 1 | -1): void {
    const { id, trashed, labels, sizeBytes, blockSizeBytes } = record;
    const isMember = sign === 1;
    this.order.replace(record, isMember ? record : null);
    this.names.set(trashed.name, id, isMember);
    const account = labels[ACCOUNT_LABEL];
    if (account !== undefined) this.accounts.set(account, id, isMember);
    this.count += sign;
    if (trashed.dueMs !== null) this.expiring += sign;
    this.bytes += BigInt(sign * Math.min(sizeBytes, (trashed.blocks ?? Number.POSITIVE_INFINITY) * blockSizeBytes));
  }
}
