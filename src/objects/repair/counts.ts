/**
 * Rebuilds containers, accounts and their counts. All three kinds sort alike, so one merge of the three key ranges
 * compares them.
 */
import { type ByteString, toBytes } from '../../mapper/index.ts';
import { accountEntry, containerEntry } from '../codec.ts';
import type { Findings } from './findings.ts';
import { END_OF_KEYS, type IndexRecord, type Kind, pathOf, type RecordOf } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

/** The correct counts for the record under `key`. */
interface Totals {
  readonly key: ByteString;
  containers: number;
  objects: number;
  bytes: number;
  /** The best estimate of its creation time. */
  oldestMs: number;
}

const emptyTotals = (key: ByteString): Totals => ({
  key,
  containers: 0,
  objects: 0,
  bytes: 0,
  oldestMs: Number.POSITIVE_INFINITY,
});

export class CountsStep implements RebuildStep {
  private readonly findings: Findings;
  private readonly containers: Merge<'c'>;
  private readonly accounts: Merge<'a'>;
  /** Containers that were not compared yet. More objects may follow for the last one. */
  private readonly counted: Totals[] = [];
  private account: Totals | null = null;
  /** By account key. Posted blocks sort before objects, so the sums are complete before an account is compared. */
  private readonly postedBytes = new Map<ByteString, number>();

  constructor({ records, findings }: StepContext) {
    this.findings = findings;
    this.containers = new Merge(records.all('c'), (totals, stored) => this.compareContainer(totals, stored));
    this.accounts = new Merge(records.all('a'), async (totals, stored) => this.compareAccount(totals, stored));
  }

  visit({ kind, names, value }: IndexRecord): void {
    if (kind === 'n' && value.isCounted)
      this.postedBytes.set(`a${names[0]}`, (this.postedBytes.get(`a${names[0]}`) ?? 0) + value.bytes);
    if (kind !== 'o') return;
    const key = `c${names[0]}\0${names[1]}`;
    if (this.counted.at(-1)?.key !== key) this.counted.push(emptyTotals(key));
    add(this.counted.at(-1)!, { containers: 0, objects: 1, bytes: value.size, oldestMs: value.modifiedAtMs });
  }

  async catchUp(): Promise<void> {
    for (const totals of this.counted.splice(0, this.counted.length - 1)) await this.containers.advance(totals);
  }

  async finish(): Promise<void> {
    for (const totals of this.counted) await this.containers.advance(totals);
    await this.containers.advance(null);
    if (this.account !== null) await this.accounts.advance(this.account);
    await this.accounts.advance(null);
  }

  private async compareContainer(
    { key, objects, bytes, oldestMs }: Totals,
    stored: RecordOf<'c'>['value'] | null,
  ): Promise<void> {
    // Without headers a container has no access rules, so it serves only its account.
    const record = { ...(stored ?? { headers: {}, createdAtMs: oldestMs, modifiedAtMs: oldestMs }), objects, bytes };
    if (stored === null) this.findings.loseAccessRules(key);
    if (stored?.objects !== objects || stored.bytes !== bytes) {
      this.findings.put(
        containerEntry(toBytes(key), record),
        `container ${pathOf(key)} ${disagreement(record, stored)}`,
      );
    }
    const accountKey = `a${key.slice(1, key.indexOf('\0'))}`;
    if (this.account?.key !== accountKey) {
      if (this.account !== null) await this.accounts.advance(this.account);
      this.account = emptyTotals(accountKey);
    }
    add(this.account, { containers: 1, objects, bytes, oldestMs: record.createdAtMs });
  }

  private compareAccount(
    { key, containers, objects, bytes, oldestMs }: Totals,
    stored: RecordOf<'a'>['value'] | null,
  ): void {
    const postedBytes = this.postedBytes.get(key) ?? 0;
    const isPostedRight = (stored?.postedBytes ?? 0) === postedBytes;
    const counts = { containers, objects, bytes, ...(!isPostedRight && { postedBytes }) };
    const record = { ...(stored ?? { headers: {}, createdAtMs: oldestMs }), ...counts };
    if (stored?.containers === containers && stored.objects === objects && stored.bytes === bytes) {
      const problem = `counts ${stored.postedBytes ?? 0} bytes of posted blocks, but has ${postedBytes}`;
      if (!isPostedRight) this.findings.put(accountEntry(toBytes(key), record), `account ${pathOf(key)} ${problem}`);
      return;
    }
    if (stored === null) this.findings.loseAccessRules(key);
    this.findings.put(accountEntry(toBytes(key), record), `account ${pathOf(key)} ${disagreement(record, stored)}`);
  }
}

function add(totals: Totals, more: Omit<Totals, 'key'>): void {
  totals.containers += more.containers;
  totals.objects += more.objects;
  totals.bytes += more.bytes;
  totals.oldestMs = Math.min(totals.oldestMs, more.oldestMs);
}

type Counts = { readonly containers?: number; readonly objects: number; readonly bytes: number };

function disagreement(actual: Counts, stored: Counts | null): string {
  const text = ({ containers, objects, bytes }: Counts) =>
    `${containers === undefined ? '' : `containers ${containers}, `}objects ${objects}, bytes ${bytes}`;
  return stored === null ? 'has no record' : `counts ${text(stored)}, but has ${text(actual)}`;
}

/** Pairs stored records with totals that arrive in key order. A record without totals is compared with zero. */
class Merge<Letter extends Kind> {
  private readonly stored: AsyncGenerator<RecordOf<Letter>, void>;
  private readonly compare: (totals: Totals, stored: RecordOf<Letter>['value'] | null) => Promise<void>;
  private next: IteratorResult<RecordOf<Letter>, void> | null = null;

  constructor(stored: Merge<Letter>['stored'], compare: Merge<Letter>['compare']) {
    this.stored = stored;
    this.compare = compare;
  }

  /** Compares the stored records up to `totals`, or with null all remaining ones. */
  async advance(totals: Totals | null): Promise<void> {
    const end = totals?.key ?? END_OF_KEYS;
    let match: RecordOf<Letter>['value'] | null = null;
    for (
      this.next ??= await this.stored.next();
      !this.next.done && this.next.value.key <= end;
      this.next = await this.stored.next()
    ) {
      const { key, value } = this.next.value;
      if (key === end) match = value;
      else await this.compare(emptyTotals(key), value);
    }
    if (totals !== null) await this.compare(totals, match);
  }
}
