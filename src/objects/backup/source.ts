/** Reads the object index as the rows of a backup. It pins nothing, so uploads, deletions and GC continue. */
import { ArchipelagoError, BoundedMap, type Clock, collect } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import type { TableEntry } from '../../mapper/index.ts';
import type { DamageEntry } from '../../registry/index.ts';
import type { IndexCaller } from '../calls.ts';
import { accountOf } from '../codec.ts';
import { accountKey, containersOf, type ObjectKey, placeOf } from '../core/keys.ts';
import type { AccountRecord, ConfigurationKind, ContainerRecord, Headers } from '../core/records.ts';
import { isDamageError } from '../damage/healer.ts';
import { isolate } from '../isolation.ts';
import { withoutEnded } from '../sharing/ended.ts';
import type { SharedPath } from '../sharing/paths.ts';
import { type ContainerName, sharedPathOf, tallyKey, tallyOf } from '../sharing/records.ts';
import { withoutUrlKeys } from './access.ts';
import type { BucketIdentity } from './calls.ts';
import { BackupContents, type ScannedPiece } from './contents.ts';
import { entriesBelow } from './entries.ts';
import { accountSettings, type BackupRow, bucketSettings, versionSettings } from './rows.ts';
import { findBucket, scanVersions } from './version-scan.ts';

/** More than one part of a backup has. */
const REMEMBERED_BUCKETS = 200_000;
const SHARE_ATTEMPTS = 20;

export type ScannedRow = BackupRow<ScannedPiece>;
type Rows = AsyncGenerator<ScannedRow>;

export interface BackupSourceOptions {
  readonly index: IndexCaller;
  readonly blockStore: BlockStore;
  readonly clock: Clock;
  readonly damage?: readonly DamageEntry[];
  readonly withSecrets: boolean;
}

/** A purged account keeps such a record. */
const isEmpty = ({ containers, quota, headers }: AccountRecord) =>
  containers === 0 && quota === undefined && Object.keys(headers).length === 0;

/** Yields the names of the accounts that have rows in a backup. */
export async function* storedAccounts(index: IndexCaller): AsyncGenerator<string> {
  for await (const entry of entriesBelow(index, accountKey(''))) {
    const hasRows = () => !isEmpty(accountOf(entry)!);
    // The backup has a gap for an unreadable record, and reports it.
    if (await isolate(hasRows, () => true)) yield placeOf(entry.key).account;
  }
}

export class ObjectBackupSource {
  readonly contents: BackupContents;
  readonly omitted = { temporaryUrlKeys: 0, publicLinks: 0, unfinishedUploads: 0 };
  readonly resets: { account: string; at: string }[] = [];
  private readonly options: BackupSourceOptions;
  private readonly buckets = new BoundedMap<string, BucketIdentity>(REMEMBERED_BUCKETS);

  constructor(options: BackupSourceOptions) {
    this.options = options;
    this.contents = new BackupContents(options.index, options.blockStore, options.damage);
  }

  async *rows(): Rows {
    for await (const entry of entriesBelow(this.options.index, accountKey('')))
      yield* untilDamage(placeOf(entry.key), this.accountRows(entry), true);
  }

  /** Reads one name again. `rows` must have passed its bucket recently. */
  rowsOfName(key: ObjectKey): Rows {
    return untilDamage(key, this.versionRows(this.buckets.get(`${key.account}/${key.container}`)!, key.name));
  }

  private async *accountRows(entry: TableEntry): Rows {
    const key = placeOf(entry.key);
    const record = accountOf(entry)!;
    if (record.accessResetAtMs)
      this.resets.push({ account: key.account, at: new Date(record.accessResetAtMs).toISOString() });
    if (isEmpty(record)) return;
    yield { kind: 'account', ...key, settings: this.filterSecrets(accountSettings(record)) };
    for await (const bucket of entriesBelow(this.options.index, containersOf(key.account)))
      yield* untilDamage(placeOf(bucket.key), this.bucketRows(placeOf(bucket.key), record.tenancy ?? 0), true);
  }

  private async *bucketRows(key: ObjectKey, tenancy: number): Rows {
    const { index } = this.options;
    const { account, container } = key;
    // The scan of the buckets may be hours old.
    const { container: record } = await index('look', { account, container, name: null });
    if (record === null) return;
    const bucket = { account, container, createdAtMs: record.createdAtMs, tenancy };
    const configurations = await this.readConfigurations(key, record);
    const shares = record.hasShares ? await collect(untilDamage(key, this.shareRows(key))) : [];
    if ((await findBucket(index, bucket)) === null) return;
    this.buckets.set(`${account}/${container}`, bucket);
    this.omitted.unfinishedUploads += record.uploads ?? 0;
    const settings = this.filterSecrets(bucketSettings(record));
    yield { kind: 'bucket', ...key, settings, configurations, shares: shares.length };
    for (const [kind, text] of Object.entries(configurations))
      if (text === null) yield { kind: 'gap', ...key, problem: `its ${kind} configuration is lost` };
    yield* shares;
    yield* this.versionRows(bucket);
  }

  private async readConfigurations({ account, container }: ContainerName, record: ContainerRecord) {
    const texts: Partial<Record<ConfigurationKind, string | null>> = {};
    for (const kind of Object.keys(record.configurations ?? {}).sort() as ConfigurationKind[]) {
      const stored = await this.options.index('configuration', { account, container, kind }).catch((error: unknown) => {
        if (!isDamageError(error)) throw error;
        return { text: null };
      });
      if (stored !== null) texts[kind] = stored.text;
    }
    return texts;
  }

  private async *shareRows(key: ObjectKey): Rows {
    for (const path of await this.readShares(key)) {
      const link = this.options.withSecrets ? path.link : '';
      if (link !== path.link) this.omitted.publicLinks++;
      if (link !== '' || path.grants.length > 0) yield { kind: 'share', ...key, path: { ...path, link } };
    }
  }

  /** Returns the shares of one moment. A mixture could open a name that was never shared. */
  private async readShares(place: ContainerName): Promise<SharedPath[]> {
    const read = () => entriesBelow(this.options.index, tallyKey(place));
    for (let attempt = 0; attempt < SHARE_ATTEMPTS; attempt++) {
      const [tally, ...paths] = await collect(read());
      if (tally === undefined) return [];
      const after = await read().next();
      const isUnchanged = !after.done && Buffer.compare(after.value.value, tally.value) === 0;
      if (isUnchanged && tally.key.at(-1) === 0 && tallyOf(tally)?.count === paths.length)
        return paths.map((entry) => withoutEnded(sharedPathOf(entry)!));
    }
    throw new ArchipelagoError('corrupt', 'its shares are damaged, or changed during each attempt to read them');
  }

  private async *versionRows(bucket: BucketIdentity, only?: string): Rows {
    const { index, clock } = this.options;
    for await (const { name, record, isLatest } of scanVersions(index, bucket, only)) {
      const key = { account: bucket.account, container: bucket.container, name };
      if (typeof record === 'string') {
        yield { kind: 'gap', ...key, problem: record };
        continue;
      }
      const { snapshot, deleteAt, blockBytes: blockSize } = record;
      const hasExpired = isLatest && deleteAt !== null && deleteAt * 1000 <= clock.wallMs();
      if (hasExpired && (await index('findVersion', { ...key, version: record.version ?? 'null' })) === null) continue;
      const page = snapshot?.root ?? null;
      const disk = snapshot && { blockSize, root: page && `${page.generation}/${page.sequence}/${page.checksum}` };
      yield { kind: 'version', ...key, settings: versionSettings(record), isLatest, ...(disk && { disk }) };
      yield* untilDamage(key, this.contents.piecesOf(key, record));
    }
  }

  private filterSecrets<Settings extends { readonly headers: Headers }>(settings: Settings): Settings {
    return this.options.withSecrets
      ? settings
      : { ...settings, headers: withoutUrlKeys(settings.headers, this.omitted) };
  }
}

/** Damage ends the rows of one account, bucket or version with a gap. An outage ends the backup. */
async function* untilDamage(key: ObjectKey, rows: Rows, isRange?: true): Rows {
  let last = key;
  try {
    for await (const row of rows) {
      last = row;
      yield row;
    }
  } catch (error) {
    if (!isDamageError(error)) throw error;
    const { account, container, name } = last;
    yield { kind: 'gap', account, container, name, problem: error.message, ...(isRange && { isRange }) };
  }
}
