/** Recounts the posted blocks, pending uploads and hidden snapshots of accounts and containers. */
import { type ByteString, toByteString, toBytes } from '../../mapper/index.ts';
import { accountKey, parseSnapshotKey } from '../core/keys.ts';
import { chargeOf } from '../pending/records.ts';
import { countedBytes } from '../posted-codec.ts';
import type { IndexRecord, SurvivingRecords } from './records.ts';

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
  /** The snapshots of the objects and tombstones so far. */
  private readonly usedSnapshots = new Set<number>();
  /** The snapshots that each account counts, by its key. */
  private references: Promise<Map<ByteString, number[]>> | null = null;

  constructor(records: SurvivingRecords) {
    this.records = records;
  }

  visit({ kind, names, value }: IndexRecord): void {
    if (kind === 'o' && value.snapshot !== null) this.usedSnapshots.add(value.snapshot.id);
    else if (kind === 'g' && value.snapshot !== null) this.usedSnapshots.add(value.snapshot);
    else if (kind === 'n') {
      this.add(`a${names[0]}`, 'postedBytes', countedBytes(value));
      if (value.isLimited) this.add(`a${names[0]}`, 'postedHashes', 1);
    } else if (kind === 'i' && value.state === 'open') {
      this.add(`a${names[0]}`, 'openUploads', 1);
      for (const key of [`a${names[0]}`, `c${names[0]}\0${names[1]}`]) this.add(key, 'postedBytes', chargeOf(value));
    }
  }

  /** The objects under `key` must have been visited. The other kinds that `visit` counts sort before them. */
  async of(key: ByteString): Promise<ChargeTotals> {
    this.references ??= this.readReferences();
    const ids = (await this.references).get(key) ?? [];
    // The repair removes a reference that no object, tombstone or old version has.
    const isUsed = (id: number) => this.usedSnapshots.has(id);
    if (!ids.every(isUsed))
      for await (const { value } of this.records.all('v', `${key.slice(1)}\0`))
        if ('upload' in value && value.snapshot !== null) this.usedSnapshots.add(value.snapshot.id);
    return { ...(this.totals.get(key) ?? NONE), hiddenSnapshots: ids.filter(isUsed).length };
  }

  private async readReferences(): Promise<Map<ByteString, number[]>> {
    const references = new Map<ByteString, number[]>();
    for await (const { key, value } of this.records.all('s')) {
      if (value.account === null) continue;
      const account = toByteString(accountKey(value.account));
      if (!references.has(account)) references.set(account, []);
      references.get(account)!.push(parseSnapshotKey(toBytes(key)));
    }
    return references;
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
