/**
 * Compares the rows of a backup with the objects that an earlier restore has left. An unchanged copy
 * (`objects/backup/copy-marks.ts`) is **older** if the source has since deleted it, changed it or added a version.
 *
 * Invariant: an older copy stays readable until its successor is. A restored version replaces it in one step of the
 * index, and a large object does so after all segments. What the source has deleted goes in a second pass, once all
 * objects of its account have returned, and unless a large object that stays needs it. No other object is ever removed,
 * and no version that the target lacks (`core/last-copy.ts`).
 */
import { type ComparedVersion, toComparedVersion } from '../../base/index.ts';
import type { ManifestVersions, ObjectKey, PresentName, Replacing, VersionSummary } from '../../objects/index.ts';
import { findDoomedVersions, judgeObject } from '../core/object-plan.ts';
import { rangeBelow } from './parts.ts';
import { type MatchedName, matchNames } from './present-names.ts';
import { ProblemList } from './problems.ts';
import type { ObjectRestoreRequest } from './requests.ts';
import { type Rows, type StoredRow, sortKeyOf } from './rows.ts';
import type { StoredObjects } from './stored-objects.ts';
import type { TransferContext } from './transfer.ts';

const DELETED_COPY = 'a copy of an object that the source has deleted, from an earlier restore';
const OLDER_COPY = 'an older copy, from an earlier restore';
/** The rows and versions that wait for one search of the target. */
const SEARCHED_AT_ONCE = 20_000;

const versionsIn = (rows: readonly StoredRow[]) => rows.flatMap((row) => (row.kind === 'version' ? row.settings : []));
const has = (versions: readonly ComparedVersion[], { fingerprint }: ComparedVersion) =>
  versions.some((each) => each.fingerprint === fingerprint);

export class OlderCopies {
  readonly conflicts = new ProblemList();
  readonly changed = new ProblemList();
  private readonly request: ObjectRestoreRequest;
  private readonly call: TransferContext['call'];
  private readonly copyTimesMs: ReadonlyMap<string, number>;
  /** The accounts that need the second pass. */
  private readonly withDeletions = new Set<string>();
  /** The older copies below a delete marker, which may be of this cluster. It must not hide their successors. */
  private readonly hidden = new Set<string>();
  /** The older copies that stay, because the target lacks them. */
  private readonly lastCopies = new Set<string>();
  /** The large objects that the backup lacks, and that may stay. */
  private readonly manifests: ManifestVersions[] = [];

  constructor(request: ObjectRestoreRequest, { call }: TransferContext) {
    this.request = request;
    this.call = call;
    this.copyTimesMs = new Map(request.copies?.copyTimesMs);
  }

  /** Omits the rows of conflicts, which the node could count as present. `rows` must have whole accounts. */
  async *filter(rows: Rows): AsyncGenerator<StoredRow & Replacing> {
    let page: (MatchedName | StoredRow)[] = [];
    let size = 0;
    const doomed = new Map<MatchedName, string[]>();
    for await (const match of matchNames(rows, () => this.call('scanPresent', {}))) {
      page.push(match);
      size += 'present' in match ? match.rows.length + match.present.versions.length : 1;
      const fingerprints = 'present' in match ? this.findDoomed(match) : [];
      if ('present' in match && fingerprints.length > 0) doomed.set(match, fingerprints);
      if (doomed.size > 0 && size < SEARCHED_AT_ONCE) continue;
      yield* await this.reviewPage(page, doomed);
      [page, size] = [[], 0];
      doomed.clear();
    }
    yield* await this.reviewPage(page, doomed);
  }

  /** The second pass. It must follow the last restored version. */
  async removeDeleted(stored: StoredObjects): Promise<void> {
    if (this.withDeletions.size === 0) return;
    const accounts = [...this.withDeletions];
    const isSegment = await this.findSegments();
    const withLoss = new Set(await this.call('listAccountsWithLoss', {}));
    const obstacleOf = (key: ObjectKey) => {
      // The source may have moved it to the lost name.
      if (withLoss.has(key.account)) return 'it may be the last copy of a lost object';
      return isSegment(key) ? 'a large object that stays may need it' : null;
    };
    await this.call('rescanPresent', { accounts });
    const ranges = accounts.filter((name) => this.request.accounts.has(name)).map((name) => rangeBelow(`${name}\0`));
    for await (const match of matchNames(stored.rows(ranges), () => this.call('scanPresent', {})))
      if ('present' in match && match.present.isCopy && this.isOlder(match) && !this.isSpared(match))
        await this.removeSurplus(match, obstacleOf(match.present));
  }

  private isSpared({ present }: MatchedName): boolean {
    return this.lastCopies.has(sortKeyOf(present));
  }

  private findDoomed(match: MatchedName): string[] {
    if (!this.request.copies!.replacesOlder || !match.present.isCopy || !this.isOlder(match)) return [];
    return findDoomedVersions(match.present.versions, versionsIn(match.rows).map(toComparedVersion));
  }

  private async reviewPage(page: readonly (MatchedName | StoredRow)[], doomed: ReadonlyMap<MatchedName, string[]>) {
    const { findMissing, dryRun, acceptLoss } = this.request;
    const names = Array.from(doomed, ([{ present }, fingerprints]) => ({ ...present, fingerprints }));
    const search = names.length > 0 ? await findMissing?.(names, !dryRun && !acceptLoss) : [];
    const positions = new Set(search ?? names.keys());
    const missing = new Set([...doomed.keys()].filter((_, position) => positions.has(position)));
    return page.flatMap((match) => ('present' in match ? this.review(match, !missing.has(match)) : match));
  }

  private review(match: MatchedName, isBackedUp: boolean): readonly (StoredRow & Replacing)[] {
    const { present, rows } = match;
    const { copies, dryRun, acceptLoss = false } = this.request;
    const verdict = judgeObject(isBackedUp, acceptLoss);
    if (!verdict.remove) this.lastCopies.add(sortKeyOf(present));
    const backedUp = versionsIn(rows).map(toComparedVersion);
    const isOlder = this.isOlder(match);
    if (copies!.replacesOlder) this.noteManifests(match, backedUp);
    if (!present.isCopy) {
      if (isOlder) this.noteWritten(present, backedUp);
      return rows;
    }
    // The node could add the ACL to the present version, which would then count as changed here.
    if (!isOlder) return copies!.replacesOlder && gainsAcl(present.versions, backedUp) ? replacing(match) : rows;
    const [subject, verb] = rows.length === 0 ? [DELETED_COPY, 'delete'] : [OLDER_COPY, 'replace'];
    if (!copies!.replacesOlder) {
      this.conflicts.add(present, `it is ${subject}; --replace-older ${verb}s it`);
      return [];
    }
    if (!verdict.remove) {
      this.conflicts.add(present, `it is ${subject}, but ${verdict.reason}; --i-accept-loss ${verb}s it`);
      return [];
    }
    const { proof } = verdict;
    const loss = proof.kind === 'accepted-loss' ? `its older data is given up: ${proof.reason}` : null;
    if (present.versions[0]!.isMarker) this.hidden.add(sortKeyOf(present));
    // A name has only one message.
    if (dryRun) this.changed.add(present, `it is ${subject}, and would be ${verb}d${loss ? `; ${loss}` : ''}`);
    else if (loss) this.changed.add(present, loss);
    if (!dryRun && (surplusOf(match).length > 0 || versionsIn(rows)[0]?.isMarker))
      this.withDeletions.add(present.account);
    return replacing(match);
  }

  private isOlder({ present, rows }: MatchedName): boolean {
    const { backupAtMs = 0 } = this.request;
    const isNewer = present.versions.some(({ isMarker, modifiedAtMs }) => !isMarker && modifiedAtMs >= backupAtMs);
    if (isNewer || rows.some(({ kind }) => kind === 'gap')) return false;
    if (this.hidden.has(sortKeyOf(present))) return true;
    const copyAtMs = this.copyTimesMs.get(present.account) ?? -1;
    // A delete marker of this cluster is no difference.
    const copied = present.versions.filter(({ isMarker, modifiedAtMs }) => !isMarker || modifiedAtMs <= copyAtMs);
    return differs(copied, present.versions, versionsIn(rows).map(toComparedVersion));
  }

  private noteManifests(match: MatchedName, backedUp: readonly ComparedVersion[]): void {
    const { present, rows } = match;
    const { account, container, name, isCopy, versions } = present;
    // Of a copy, only the current version may stay, if its replacement fails.
    const staying = isCopy && !this.isSpared(match) ? versions.slice(0, rows.length === 0 ? 0 : 1) : versions;
    const fingerprints = staying
      .filter((each) => each.isManifest && !has(backedUp, each))
      .map(({ fingerprint }) => fingerprint);
    if (fingerprints.length > 0) this.manifests.push({ account, container, name, fingerprints });
  }

  private async findSegments(): Promise<(key: ObjectKey) => boolean> {
    const [names, prefixes] = [new Set<string>(), [] as string[]];
    for (const manifest of this.manifests.filter(({ account }) => this.withDeletions.has(account))) {
      const used = await this.call('findUsedSegments', manifest);
      for (const key of used?.names ?? []) names.add(sortKeyOf(key));
      prefixes.push(...(used?.prefixes.map(sortKeyOf) ?? [`${manifest.account}\0`]));
    }
    return (key) => names.has(sortKeyOf(key)) || prefixes.some((prefix) => sortKeyOf(key).startsWith(prefix));
  }

  private async removeSurplus(match: MatchedName, obstacle: string | null): Promise<void> {
    const { present, rows, isBucketBackedUp } = match;
    const backedUp = versionsIn(rows);
    const known = new Set(present.versions.map(({ fingerprint }) => fingerprint));
    const isComplete = backedUp.every((each) => known.has(toComparedVersion(each).fingerprint));
    // A bucket without versioning gets no delete marker.
    const lacksMarker =
      backedUp[0]?.isMarker && present.versions.every(({ id, isMarker }) => id === 'null' && !isMarker);
    // The node has reported why a version is missing.
    if (!isComplete && !lacksMarker) return;
    const versions = isComplete ? surplusOf(match) : present.versions;
    if (versions.length === 0) return;
    const subject = rows.length === 0 ? DELETED_COPY : OLDER_COPY;
    if (obstacle !== null) this.conflicts.add(present, `it is ${subject}, but ${obstacle}`);
    else if (!(await this.call('removeCopy', { present: { ...present, versions }, removesBucket: !isBucketBackedUp })))
      this.conflicts.add(present, `it is ${subject}, but is locked or has just been changed`);
    else if (rows.length === 0) this.changed.add(present, `it was ${subject}, and is deleted here too`);
  }

  /** The node itself reports other content. */
  private noteWritten(present: PresentName, [latest]: readonly ComparedVersion[]): void {
    const [current] = present.versions;
    if (!this.request.copies!.outdatedAccounts.includes(present.account) || current?.isMarker !== false) return;
    const cause = 'it was written here, or restored from another cluster or by version 0.6.0, and stays';
    if (latest === undefined) this.changed.add(present, `the backup lacks it; ${cause}`);
    else if (latest.etag === current.etag)
      this.changed.add(present, `its metadata or its ACL differs from the backup's; ${cause}`);
  }
}

function replacing({ present, rows }: MatchedName): (StoredRow & Replacing)[] {
  const isLarge =
    present.versions.some(({ isManifest }) => isManifest) ||
    versionsIn(rows).some(({ slo, headers }) => slo !== undefined || 'x-object-manifest' in headers);
  return rows.map((row) => (row.kind === 'version' ? { ...row, replacesCopy: isLarge ? 'last' : 'at-once' } : row));
}

/** Returns the present versions that the backup lacks. */
function surplusOf({ present, rows }: MatchedName): VersionSummary[] {
  const backedUp = new Set(versionsIn(rows).map((each) => toComparedVersion(each).fingerprint));
  return present.versions.filter(({ fingerprint }) => !backedUp.has(fingerprint));
}

function gainsAcl(present: readonly VersionSummary[], backedUp: readonly ComparedVersion[]): boolean {
  const isPublic = new Set(backedUp.filter((each) => each.isPublic).map(({ fingerprint }) => fingerprint));
  return present.some((each) => !each.isPublic && isPublic.has(each.fingerprint));
}

/** An old version that only the backup has is no difference. `copied` are those of `present` from the source. */
function differs(
  copied: readonly VersionSummary[],
  present: readonly VersionSummary[],
  backedUp: readonly ComparedVersion[],
): boolean {
  const byFingerprint = new Map(backedUp.map((version) => [version.fingerprint, version]));
  const isOutdated = ({ fingerprint, isPublic }: VersionSummary) => {
    const counterpart = byFingerprint.get(fingerprint);
    return counterpart === undefined || (isPublic && !counterpart.isPublic);
  };
  const known = new Set(present.map(({ fingerprint }) => fingerprint));
  const newest = present.find(({ isMarker }) => !isMarker)?.number ?? 0;
  const isAdded = ({ number, fingerprint }: ComparedVersion) => number > newest && !known.has(fingerprint);
  return copied.some(isOutdated) || backedUp.some(isAdded);
}
