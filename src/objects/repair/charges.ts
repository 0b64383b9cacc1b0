/** Recounts the posted blocks, pending uploads and hidden snapshots of accounts and containers. */
import type { VolumeId } from '../../base/index.ts';
import { type ByteString, toByteString } from '../../mapper/index.ts';
import { snapshotKey } from '../core/keys.ts';
import { chargeOf } from '../pending/records.ts';
import { countedBytes } from '../posted-codec.ts';
import type { IndexRecord, SurvivingRecords } from './records.ts';
import { countsSnapshots, snapshotOf } from './references.ts';

const UNITS = {
  postedBytes: 'bytes of posted blocks',
  postedHashes: 'posted hashes',
  openUploads: 'open uploads',
  hiddenSnapshots: 'hidden snapshots',
} as const;

export type ChargeTotals = Record<keyof typeof UNITS, number>;

const NONE: Readonly<ChargeTotals> = { postedBytes: 0, postedHashes: 0, openUploads: 0, hiddenSnapshots: 0 };

export class Charges {
  private readonly records: SurvivingRecords;
  /** By the key of the account or the container. */
  private readonly totals = new Map<ByteString, ChargeTotals>();
  /** The hidden snapshots of each account, by its key. */
  private readonly snapshots = new Map<ByteString, Set<VolumeId>>();
  private hasReadVersions = false;

  constructor(records: SurvivingRecords) {
    this.records = records;
  }

  visit(record: IndexRecord): void {
    const { kind, names, value } = record;
    const snapshot = snapshotOf(record);
    if (snapshot !== null) {
      const key = `a${names[0]}`;
      this.snapshots.set(key, (this.snapshots.get(key) ?? new Set()).add(snapshot));
    } else if (kind === 'n') {
      this.add(`a${names[0]}`, 'postedBytes', countedBytes(value));
      if (value.isLimited) this.add(`a${names[0]}`, 'postedHashes', 1);
    } else if (kind === 'i' && value.state === 'open') {
      this.add(`a${names[0]}`, 'openUploads', 1);
      for (const key of [`a${names[0]}`, `c${names[0]}\0${names[1]}`]) this.add(key, 'postedBytes', chargeOf(value));
    }
  }

  /** The objects under `key` must have been visited. Of the other kinds, only old versions sort after them. */
  async of(key: ByteString): Promise<ChargeTotals> {
    const { records } = this;
    if (!this.hasReadVersions) for await (const version of records.all('v')) this.visit(version);
    this.hasReadVersions = true;
    let hiddenSnapshots = 0;
    for (const id of this.snapshots.get(key) ?? []) {
      const reference = await records.get('s', [toByteString(snapshotKey(id)).slice(1)]);
      if (reference === null ? await countsSnapshots(records, key.slice(1)) : reference.value.account)
        hiddenSnapshots++;
    }
    return { ...(this.totals.get(key) ?? NONE), hiddenSnapshots };
  }

  private add(key: ByteString, count: keyof ChargeTotals, amount: number): void {
    if (!this.totals.has(key)) this.totals.set(key, { ...NONE });
    this.totals.get(key)![count] += amount;
  }
}

/** Returns null if all of these counts are right. */
export function describeWrongCharge(actual: Partial<ChargeTotals>, stored: Partial<ChargeTotals>): string | null {
  const counts = Object.keys(UNITS) as (keyof ChargeTotals)[];
  const wrong = counts.find((count) => (stored[count] ?? 0) !== (actual[count] ?? 0));
  return wrong === undefined ? null : `counts ${stored[wrong] ?? 0} ${UNITS[wrong]}, but has ${actual[wrong]}`;
}
