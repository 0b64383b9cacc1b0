/** One bucket of a restore. Its policy is in force before its first object, and its shares follow its last one. */
import { mergeAttributes } from '../core/attributes.ts';
import type { ObjectKey } from '../core/keys.ts';
import { usesLock } from '../core/locks.ts';
import { isManifest } from '../core/manifests.ts';
import type { ContainerRecord } from '../core/records.ts';
import { isDamageError } from '../damage/healer.ts';
import { NO_GRANT } from '../sharing/grants.ts';
import { pathsAbove, type SharedPath } from '../sharing/paths.ts';
import type { BucketIdentity, NamedVersion, Placement } from './calls.ts';
import { adaptPolicy, escapesDenial, hasDenials } from './policies.ts';
import type { RestoreContext, RestoreScope } from './restore-context.ts';
import type { BucketRow, VersionRow } from './rows.ts';

export class RestoredBucket {
  readonly row: BucketRow;
  /** The names in this cluster. */
  readonly key: ObjectKey;
  /** Null if a dry run has found no bucket. */
  identity: BucketIdentity | null = null;
  /** The restore has created the bucket, so it need not look for its objects. */
  isNew = false;
  isRefused = false;
  private readonly scope: RestoreScope;
  private readonly context: RestoreContext;
  private record: Pick<ContainerRecord, 'versioning' | 'lock' | 'createdAtMs'>;
  private hasLifecycle = false;
  private isPaused = false;
  private readonly shares = new Map<string, { readonly path: SharedPath; object?: 'restored' | 'other' }>();
  private readonly notes = new Set<string>();

  constructor(row: BucketRow, scope: RestoreScope, context: RestoreContext) {
    this.row = row;
    this.key = { account: row.account, container: scope.newBucket ?? row.container, name: '' };
    this.scope = scope;
    this.context = context;
    this.record = row.settings;
  }

  async open(lastVersion: number): Promise<void> {
    const { row, key, scope, context } = this;
    const { policy: original, ...others } = row.configurations;
    const policy = adaptPolicy(original, row.container, key.container, context.access.admits);
    const denials = adaptPolicy(original, row.container, key.container, () => false);
    const { renamedObject: names } = scope;
    if (denials && names && escapesDenial(denials, key.container, names.from, names.to))
      return this.refuse(`a Deny of its policy covers '${names.from}', but not '${names.to}'; choose another name`);
    const settings = { ...row.settings, headers: context.access.headers(row.settings.headers) };
    const before = await this.lookUp();
    // Only the restore of a whole bucket may change what its other objects are subject to.
    const missingPolicy = (scope.level !== 'object' && before?.configurations?.policy === undefined && denials) || null;
    if (!context.dryRun) {
      await context.confirmTenant(key.account);
      const configurations = { ...others, ...(policy !== undefined && { policy }) };
      await context.index('restoreBucket', { ...key, settings, configurations, lastVersion, missingPolicy });
    }
    const after = context.dryRun ? before : await this.lookUp();
    if (after === null && !context.dryRun) return this.refuse('it was deleted during the restore');
    this.record = after ?? settings;
    this.isNew = before === null && this.isOriginal;
    this.hasLifecycle = (after ?? row).configurations?.lifecycle !== undefined;
    if (after?.deletionPauses || (this.isNew && this.hasLifecycle)) this.countPause();
    if (!this.isNew) return this.checkExisting(denials, missingPolicy !== null);
    context.totals.restored.buckets++;
    if (policy === null) this.note('its policy is lost, so it is closed until an owner sets or deletes the policy');
    if (settings.hasClaim && after !== null && !after.hasClaim)
      this.note(
        'another account has claimed its name, so other accounts and anonymous clients cannot reach it over S3',
      );
  }

  addShare(path: SharedPath): void {
    if (this.shares.size <= this.row.shares) this.shares.set(path.name, { path });
  }

  /** Returns the version as this bucket can hold it, or null. */
  adapt(row: VersionRow): NamedVersion | null {
    const { scope, record } = this;
    const name = scope.renamedObject?.to ?? row.name;
    let settings = this.context.access.version(row.settings);
    if (record.versioning === undefined && (!row.isLatest || settings.isMarker)) {
      this.note('it has no versioning, so old versions and delete markers were not restored', 'conflicts');
      return null;
    }
    if (record.versioning === undefined && settings.isVersioned) {
      const { isVersioned: _, ...unversioned } = settings;
      settings = unversioned;
    }
    if (record.lock === undefined && usesLock(settings.attributes)) {
      const { attributes, ...rest } = settings;
      settings = { ...rest, ...mergeAttributes(attributes, { retention: null, hasLegalHold: null }) };
      this.note('it has no object lock, so retentions and legal holds were not restored');
    }
    if (scope.level === 'bucket' && isManifest(settings))
      this.note('its large objects still name their original segments; restore the buckets of those too');
    return { name, settings, isLatest: row.isLatest };
  }

  /** A renamed object must not become a part of another object's history. */
  checkRename({ isLatest, name }: NamedVersion, placement: Placement): void {
    if (this.scope.renamedObject && isLatest && (placement.state === 'conflict' || !placement.isLatest))
      this.refuse(`it has an object '${name}' already; choose another name`);
  }

  /** Counts or reports the final outcome of a version. */
  settle({ name, settings, isLatest }: NamedVersion, placement: Placement): void {
    const { totals, report } = this.context;
    const share = this.shares.get(this.scope.renamedObject?.from ?? name);
    if (share && isLatest) share.object = placement.state !== 'conflict' && placement.isLatest ? 'restored' : 'other';
    if (placement.state === 'conflict') {
      report('conflicts', { ...this.key, name }, placement.problem);
      return;
    }
    const counts = placement.state === 'absent' ? totals.restored : totals.present;
    counts[placement.isLatest && !settings.isMarker ? 'objects' : 'versions']++;
    counts.bytes += settings.size;
    if (placement.state === 'absent' && (this.hasLifecycle || settings.deleteAt !== null)) this.countPause();
    if (isLatest && !placement.isLatest && !settings.isMarker)
      report('changed', { ...this.key, name }, 'it is an old version, below a newer object or a delete marker');
  }

  async restoreShares(): Promise<void> {
    const { access, index, dryRun, confirmTenant } = this.context;
    if (this.isRefused || this.row.shares === 0) return;
    const paths = this.selectShares();
    if (paths.length === 0) return;
    if (this.shares.size !== this.row.shares) return this.note('a share is lost, so none was restored', 'lost');
    if (!this.isOriginal) return this.note('it was created again after the backup, so no share or link was restored');
    if (dryRun) return;
    await confirmTenant(this.key.account);
    for (const path of paths) {
      const result = await index('restoreShare', { bucket: this.identity!, path });
      if (result === null) return this.note('it has too many shares to restore all of them', 'conflicts');
      if (path.link !== '' && !result.hasLink) access.omitted.publicLinks++;
    }
  }

  /** The nearest share decides, so each path precedes those above it. */
  private selectShares(): SharedPath[] {
    const { access } = this.context;
    const { level, renamedObject } = this.scope;
    const selected = [...this.shares.values()].filter(({ object }) => level !== 'object' || object === 'restored');
    const paths = selected.map(({ path, object }) => {
      const admitted = access.grants(path.grants);
      const grants = object === 'other' && !path.isFolder ? [] : admitted;
      const hasShareAbove = pathsAbove(path.name).some((name) => name !== path.name && this.shares.has(name));
      if (access.withAccess && grants.length === 0 && path.grants.length > 0 && hasShareAbove) grants.push(NO_GRANT);
      const link = access.withAccess && object === 'restored' ? path.link : '';
      if (link !== path.link) access.omitted.publicLinks++;
      return { ...path, name: renamedObject?.to ?? path.name, grants, link };
    });
    return paths.filter(({ grants, link }) => grants.length > 0 || link).sort((a, b) => b.name.length - a.name.length);
  }

  /** Whether the bucket is that of the backup, or a restore of it, and not another one with its name. */
  private get isOriginal(): boolean {
    return this.record.createdAtMs === this.row.settings.createdAtMs;
  }

  private async checkExisting(denials: string | null | undefined, getsDenials: boolean): Promise<void> {
    const { index, dryRun, totals } = this.context;
    const stored = await index('configuration', { ...this.key, kind: 'policy' }).catch((error: unknown) => {
      if (!isDamageError(error)) throw error;
      return { text: null };
    });
    if (!(dryRun && getsDenials) && !hasDenials(stored?.text, denials)) {
      if (!this.isOriginal) return this.refuse('its policy lacks a Deny of the backup; restore into a new bucket');
      this.note('it keeps its present policy, which lacks a Deny of the backup');
    } else if (getsDenials) this.note('it had no policy, and gets the Deny statements of the backup');
    if (!this.isOriginal) this.note('it is not the bucket of the backup, and keeps its own settings and grants');
    totals.present.buckets++;
  }

  private async lookUp(): Promise<ContainerRecord | null> {
    const { index, dryRun, hasIndex } = this.context;
    if (dryRun && !hasIndex) return null;
    const { account, container } = this.key;
    const { account: owner, container: record } = await index('look', { account, container, name: null });
    this.identity = record && { account, container, createdAtMs: record.createdAtMs, tenancy: owner?.tenancy ?? 0 };
    return record;
  }

  private countPause(): void {
    if (!this.isPaused) this.context.totals.pausedBuckets++;
    this.isPaused = true;
  }

  refuse(problem: string, list: 'conflicts' | 'lost' = 'conflicts'): void {
    this.isRefused = true;
    this.note(problem, list);
  }

  private note(problem: string, list: 'conflicts' | 'lost' | 'changed' = 'changed'): void {
    if (!this.notes.has(problem)) this.context.report(list, this.key, problem);
    this.notes.add(problem);
  }
}
