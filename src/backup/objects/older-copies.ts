/**
 * Compares the rows of a backup with the objects that an earlier restore has left. Both are in key order.
 *
 * An unchanged copy (`objects/backup/copies.ts`) is **older** if the source has since deleted it, changed it or added a
 * version. Its rows do not reach the node, which could count them as present, until it has been removed. No other
 * object is ever removed.
 */
import { type ComparedVersion, toComparedVersion } from '../../base/index.ts';
import type { PresentName, VersionSummary } from '../../objects/index.ts';
import { ProblemList } from './problems.ts';
import type { ObjectRestoreRequest } from './requests.ts';
import { type Rows, type StoredRow, sortKeyOf } from './rows.ts';
import type { TransferContext } from './transfer.ts';

export class OlderCopies {
  readonly conflicts = new ProblemList();
  readonly changed = new ProblemList();
  private readonly request: ObjectRestoreRequest;
  private readonly call: TransferContext['call'];
  /** The next names of this cluster, last first. Null after the last one. */
  private page: PresentName[] | null = [];
  /** The bucket of the last bucket row. */
  private backedUpBucket = '';

  constructor(request: ObjectRestoreRequest, { call }: TransferContext) {
    this.request = request;
    this.call = call;
  }

  /** `rows` must have whole accounts. */
  async *filter(rows: Rows): Rows {
    let held: { readonly present: PresentName; readonly rows: StoredRow[] } | null = null;
    let isInGap = false;
    for await (const row of rows) {
      if (held !== null && sortKeyOf(row) !== sortKeyOf(held.present)) {
        if (await this.admits(held.present, held.rows)) yield* held.rows;
        held = null;
      }
      if (held === null && this.page !== null) {
        const present = await this.skipTo(sortKeyOf(row), isInGap);
        held = present && { present, rows: [] };
      }
      if (row.kind === 'bucket') this.backedUpBucket = sortKeyOf(row);
      // The records of an unknown number of names are lost.
      isInGap = row.kind === 'gap' && row.isRange === true;
      if (held === null) yield row;
      else held.rows.push(row);
    }
    if (held !== null && (await this.admits(held.present, held.rows))) yield* held.rows;
    await this.skipTo(null, isInGap);
  }

  /** Reviews the names that precede the key, which the backup lacks. Returns the name with that key. */
  private async skipTo(key: string | null, isInGap: boolean): Promise<PresentName | null> {
    for (let next = await this.peek(); next !== null; next = await this.peek()) {
      if (key !== null && sortKeyOf(next) > key) break;
      this.page!.pop();
      if (sortKeyOf(next) === key) return next;
      if (!isInGap) await this.admits(next, []);
    }
    return null;
  }

  private async peek(): Promise<PresentName | null> {
    if (this.page?.length === 0) {
      const names = await this.call('scanPresent', {});
      this.page = names.length === 0 ? null : names.reverse();
    }
    return this.page?.at(-1) ?? null;
  }

  /** Returns whether the rows of this name may be restored. */
  private async admits(present: PresentName, rows: readonly StoredRow[]): Promise<boolean> {
    const { copies, backupAtMs = 0, dryRun } = this.request;
    const backedUp = rows.flatMap((row) => (row.kind === 'version' ? toComparedVersion(row.settings) : []));
    const isNewer = present.versions.some(({ isMarker, modifiedAtMs }) => !isMarker && modifiedAtMs >= backupAtMs);
    if (isNewer || rows.some(({ kind }) => kind === 'gap') || !differs(present.versions, backedUp)) return true;
    if (!present.isCopy) {
      this.noteWritten(present, backedUp);
      return true;
    }
    const what = rows.length === 0 ? 'copy of an object that the source has deleted' : 'older copy';
    const subject = `${rows.length === 0 ? 'a' : 'an'} ${what}, from an earlier restore`;
    if (!copies!.replacesOlder) {
      this.conflicts.add(present, `it is ${subject}; --replace-older ${rows.length === 0 ? 'deletes' : 'replaces'} it`);
      return false;
    }
    const removesBucket = sortKeyOf({ ...present, name: '' }) !== this.backedUpBucket;
    const isRemoved = !dryRun && (await this.call('removeCopy', { present, removesBucket }));
    if (dryRun)
      this.changed.add(present, `it is ${subject}, and would be ${rows.length === 0 ? 'deleted' : 'replaced'}`);
    else if (!isRemoved) this.conflicts.add(present, `it is ${subject}, but is locked or has just been changed`);
    else if (rows.length === 0) this.changed.add(present, `it was ${subject}, and is deleted here too`);
    return isRemoved;
  }

  /** The node itself reports other content. */
  private noteWritten(present: PresentName, [latest]: readonly ComparedVersion[]): void {
    const [current] = present.versions;
    if (!this.request.copies!.outdatedAccounts.includes(present.account) || current?.isMarker !== false) return;
    const cause = 'it was written in this cluster or restored by version 0.6.0, and stays';
    if (latest === undefined) this.changed.add(present, `the backup lacks it; ${cause}`);
    else if (latest.etag === current.etag)
      this.changed.add(present, `its metadata differs from the backup's; ${cause}`);
  }
}

/** A delete marker of this cluster, and an old version that only the backup has, are no difference. */
function differs(present: readonly VersionSummary[], backedUp: readonly ComparedVersion[]): boolean {
  const byFingerprint = new Map(backedUp.map((version) => [version.fingerprint, version]));
  const withData = present.filter(({ isMarker }) => !isMarker);
  const isOutdated = ({ fingerprint, isPublic }: VersionSummary) => {
    const counterpart = byFingerprint.get(fingerprint);
    return counterpart === undefined || (isPublic && !counterpart.isPublic);
  };
  const known = new Set(present.map(({ fingerprint }) => fingerprint));
  const isAdded = ({ number, fingerprint }: ComparedVersion) =>
    number > (withData[0]?.number ?? 0) && !known.has(fingerprint);
  return withData.some(isOutdated) || backedUp.some(isAdded);
}
