/** One bucket of a restore. Its policy is in force before its first object, and its shares follow its last one. */

import { DEFAULT_CLASS } from '../../base/index.ts';
import { revisionOf } from '../buckets/records.ts';
import { mergeAttributes } from '../core/attributes.ts';
import { type Classified, classOf, withClass } from '../core/classes.ts';
import type { ObjectKey } from '../core/keys.ts';
import { usesLock } from '../core/locks.ts';
import { MANIFEST_HEADER } from '../core/manifests.ts';
import {
  type AccessKind,
  type AccountRecord,
  type ContainerRecord,
  type Headers,
  MAX_NAME_BYTES,
  type Revocations,
} from '../core/records.ts';
import { idOf } from '../core/versions.ts';
import { isDamageError } from '../damage/healer.ts';
import { parsePolicy } from '../policy/parse.ts';
import type { Policy } from '../policy/policy.ts';
import type { Matcher } from '../policy/wildcards.ts';
import { admitsUsers } from '../sharing/grants.ts';
import { isFolderLink, parseLink } from '../sharing/links.ts';
import type { SharedPath } from '../sharing/paths.ts';
import { deletesByAge } from '../trash/retention.ts';
import { ACCESS_NOUNS, accessKindsIn, describeRevocation, missingAccess, withoutRevoked } from './access.ts';
import type { BucketIdentity, NamedVersion, Placement } from './calls.ts';
import {
  commonGrants,
  isOutdatedBucket,
  updateOlderConfigurations,
  updateOlderHeaders,
  updateOlderShare,
  updateOlderVersioning,
} from './older-access.ts';
import { adaptPolicy, escapesDenial, unprotectedResources } from './policies.ts';
import type { RestoreContext } from './restore-context.ts';
import { isRenamed, type RestoreScope, restoredName } from './restore-scope.ts';
import { linkRestoredMoves } from './restored-moves.ts';
import { RestoredShares } from './restored-shares.ts';
import type { BucketRow, Replacing, VersionRow } from './rows.ts';

/** Null is a lost policy, and undefined none. */
type PolicyText = string | null | undefined;

const OLDER_GRANTS = 'its bucket has grants that the backup lacks, which would give it further readers';
const MISSING_DENIAL = "the bucket's policy lacks a Deny of the backup; add it again, or restore into a new bucket";

/** Clients delete a large object with its segments, which a copy would share with the original. */
const SHARED_SEGMENTS =
  "deleting this copy of a large object would delete the original's data; restore it under its own name";
const describeTwin = ({ container, name }: ObjectKey) =>
  `the large object '${container}/${name}' has the same segments, so deleting either would delete the data of both; ` +
  'use that object, or copy it with `archipelago objects cp`';

export class RestoredBucket {
  readonly row: BucketRow;
  /** The names in this cluster. */
  readonly key: ObjectKey;
  readonly shares: RestoredShares;
  /** Null if a dry run has found no bucket. */
  identity: BucketIdentity | null = null;
  /** The restore has created the bucket, so it need not look for its objects. */
  isNew = false;
  isRefused = false;
  private readonly scope: RestoreScope;
  private readonly context: RestoreContext;
  private record: Pick<ContainerRecord, 'versioning' | 'lock' | 'createdAtMs'>;
  /** The present account, as of the last lookup. */
  private owner: AccountRecord | null = null;
  /** The present records of this bucket, of its account and, for a copy, of its original. */
  private live: Record<'own' | 'account' | 'original', Revocations | null> = {
    own: null,
    account: null,
    original: null,
  };
  private readonly unconfirmed = new Set<AccessKind>();
  /** An earlier restore has created the bucket, from an older backup. */
  private isOutdated = false;
  /** It keeps an ACL or a policy that the backup lacks, and must get no new objects. */
  private hasOlderGrants = false;
  private hasLifecycle = false;
  private isPaused = false;
  /** The resources that a Deny of the backup covered, and that the present policy leaves open. */
  private unprotected: readonly Matcher[] = [];
  /** The Deny statements of the backup, if the objects get new names. */
  private denials: Policy | null = null;
  /** The last name in a renamed folder that another object has. */
  private takenName: string | null = null;
  private readonly notes = new Set<string>();
  private hasMoves = false;

  constructor(row: BucketRow, scope: RestoreScope, context: RestoreContext) {
    this.row = row;
    this.key = { account: row.account, container: scope.newBucket ?? row.container, name: '' };
    this.shares = new RestoredShares(row.shares, scope);
    this.scope = scope;
    this.context = context;
    this.record = row.settings;
  }

  async open(lastVersion: number): Promise<void> {
    const { row, key, scope, context } = this;
    const { policy: original, ...others } = row.configurations;
    const admitted = adaptPolicy(original, row.container, key.container, context.access.admits);
    const denials = adaptPolicy(original, row.container, key.container, () => false);
    const { renamedObject: names } = scope;
    if (denials && isRenamed(scope)) this.denials = parsePolicy(denials);
    const problem = names && this.findRenamingProblem(names.from, names.to);
    if (problem) return this.refuse(problem);
    const before = await this.lookUp();
    await this.readRevocations();
    const policy = admitted !== denials && this.withholds('policy') ? denials : admitted;
    const wanted = context.access.headers(row.settings.headers, this.admitsSecrets);
    const settings = {
      ...this.withPresentClass(row.settings),
      headers: withoutRevoked(wanted, before?.headers ?? {}, this.withholds),
    };
    if (!context.dryRun) {
      await context.confirmTenant(key.account);
      const configurations = { ...others, ...(policy !== undefined && { policy }) };
      await context.index('restoreBucket', { ...key, settings, configurations, lastVersion });
    }
    this.isOutdated = before !== null && isOutdatedBucket(context, row, before);
    if (before !== null && this.isOutdated) {
      const updates = [
        await updateOlderHeaders(context, key, before, { backedUp: row.settings.headers, wanted }),
        await updateOlderConfigurations(context, row, before, policy),
      ];
      this.hasOlderGrants = updates.includes(false);
      await updateOlderVersioning(context, row, before);
    }
    const after = context.dryRun ? before : await this.lookUp();
    if (after === null && !context.dryRun) return this.refuse('it was deleted during the restore');
    this.record = after ?? settings;
    this.isNew = before === null && this.isOriginal;
    this.hasLifecycle = deletesByAge((after ?? row).configurations);
    if (after?.deletionPauses || (this.isNew && this.hasLifecycle)) this.countPause();
    if (after?.hasShares && (row.shares > 0 || this.isOutdated)) await this.shares.readPresent(context.index, key);
    if (!this.isNew) return this.openExisting(after!, settings.headers, policy, denials);
    context.totals.restored.buckets++;
    this.reportSettings(Object.entries(settings.headers), policy !== denials);
    if (policy === null) this.note('its policy is lost, so it is closed until an owner sets or deletes the policy');
    if (settings.hasClaim && after !== null && !after.hasClaim)
      this.note(
        'another account has claimed its name, so other accounts and anonymous clients cannot reach it over S3',
      );
  }

  /** Returns the version as this bucket can hold it, or null. */
  adapt(row: VersionRow & Replacing): NamedVersion | null {
    const { scope, record } = this;
    const name = restoredName(scope, row.name);
    // The top of a bucket has no marker object.
    if (name === '') return null;
    const problem = name === row.name ? null : this.findRenamingProblem(row.name, name);
    if (problem !== null) {
      this.context.report('conflicts', row, problem);
      return null;
    }
    let settings = this.withPresentClass(this.context.access.version(row.settings));
    if (settings.attributes?.isPublic && this.withholds('objectAcl')) {
      const { attributes, ...rest } = settings;
      settings = { ...rest, ...mergeAttributes(attributes, { isPublic: null }) };
    }
    if (scope.level === 'object' && row.isLatest && settings.isMarker)
      this.context.report('changed', row, 'it was deleted before this backup; use --version-id, or an earlier --at');
    if (scope.level === 'folder' && row.isLatest && settings.isMarker)
      this.note('objects of the folder that were deleted before this backup stay deleted; use an earlier --at');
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
    const undelete = this.context.undelete && row.isLatest && !settings.isMarker && !isRenamed(scope);
    const { copies } = this.context;
    const replacement = row.replacesCopy && copies && { replacesCopyOf: copies.clusterId };
    return { name, settings, isLatest: row.isLatest, undelete, ...replacement };
  }

  private withPresentClass<Settings extends Classified>(settings: Settings): Settings {
    const chosen = this.context.chooseClass(classOf(settings));
    if (chosen === null)
      this.note(`this cluster has no class '${settings.class}', so '${DEFAULT_CLASS}' takes its place`);
    return withClass(settings, chosen ?? DEFAULT_CLASS);
  }

  /** Returns the placement of a version in a bucket that existed. A present one gets its public ACL back. */
  async review({ isLatest, name }: NamedVersion, placement: Placement): Promise<Placement> {
    const { index, dryRun } = this.context;
    // A renamed object must not become a part of another object's history.
    if (isRenamed(this.scope) && isLatest && (placement.state === 'conflict' || !placement.isLatest)) {
      if (this.scope.folder) this.takenName = name;
      else this.refuse(`it has an object '${name}' already; choose another name`);
    }
    if (name === this.takenName) return { state: 'conflict', problem: 'the name is in use; choose another folder' };
    const version = placement.state === 'present' && !this.isRefused ? placement.privateVersion : undefined;
    if (version !== undefined && this.mayAddAccess()) {
      if (!dryRun) await index('changeAttributes', { ...this.key, name, version, change: { isPublic: true } });
      this.countSettings(1);
      this.reportGrants('objectAcl');
    }
    const problem = placement.state === 'absent' ? this.findExposure(name) : null;
    return problem === null ? placement : { state: 'conflict', problem };
  }

  /** Returns the final placement of a large object that the cluster lacks. */
  async placeManifest(row: VersionRow, { name }: NamedVersion, placement: Placement): Promise<Placement> {
    if (placement.state !== 'absent') return placement;
    if (this.scope.folder !== undefined && this.isCopy) return { state: 'conflict', problem: SHARED_SEGMENTS };
    const twin = placement.isLatest ? await this.findTwin(row, name) : null;
    return twin === null ? placement : { state: 'conflict', problem: describeTwin(twin) };
  }

  private get isCopy(): boolean {
    return isRenamed(this.scope) || this.key.container !== this.row.container;
  }

  private async findTwin(row: VersionRow, name: string): Promise<ObjectKey | null> {
    const { copies, hasIndex, currentManifests } = this.context;
    // The older copy of a large object that the source has moved is removed later.
    if ((copies !== undefined && !this.isCopy) || !hasIndex) return null;
    const twin = (await currentManifests(row.account)).findTwin({ ...this.key, name }, row.settings);
    if (twin !== null || !this.isCopy || row.settings.slo === undefined) return twin;
    // Another `swift upload` of an unchanged file reuses the segments, and writes their new times into the manifest.
    const original = (await this.look(row.container, row.name))?.object;
    return original?.slo?.etag === row.settings.slo.etag ? row : null;
  }

  /** Counts or reports the final outcome of a version. */
  settle({ name, settings, isLatest, replacesCopyOf }: NamedVersion, found: Placement): void {
    const { totals, report } = this.context;
    // The versions of a copy that the source has deleted go later.
    const placement = replacesCopyOf === undefined || found.state === 'conflict' ? found : { ...found, isLatest };
    if (isLatest)
      this.shares.setOccupant(name, placement.state !== 'conflict' && placement.isLatest ? 'restored' : 'other');
    if (placement.state === 'conflict') {
      report('conflicts', { ...this.key, name }, placement.problem);
      return;
    }
    this.noteSegments(settings);
    this.hasMoves ||= settings.isMoved === true;
    if (placement.state === 'absent' && settings.attributes?.isPublic) this.reportGrants('objectAcl');
    const counts = placement.state === 'absent' ? totals.restored : totals.present;
    counts[placement.isLatest && !settings.isMarker ? 'objects' : 'versions']++;
    counts.bytes += settings.size;
    if (placement.state === 'absent' && (this.hasLifecycle || settings.deleteAt !== null)) this.countPause();
    if (isLatest && !placement.isLatest && !settings.isMarker)
      report(
        'changed',
        { ...this.key, name },
        `it is the old version ${idOf(settings)}, below a newer one; read that id, or restore it under a new name`,
      );
  }

  /** The revocation of older shares comes last, because it would withhold the missing ones. */
  async finish(): Promise<void> {
    const { index, dryRun } = this.context;
    if (this.hasMoves && !dryRun) await linkRestoredMoves(index, this.identity!);
    await this.restoreShares();
    if (!this.isOutdated || this.isRefused || !this.shares.isComplete) return;
    const { context, key } = this;
    for (const [present, backedUp] of this.shares.findOlder()) {
      const isRevoked = context.access.isRevoked(key.account, 'share', this.live.own);
      const grants = context.access.grants(backedUp?.grants ?? []);
      const wanted = { link: backedUp?.link ?? '', grants: isRevoked ? commonGrants(present.grants, grants) : grants };
      await updateOlderShare(context, { ...key, name: present.name }, present, wanted);
    }
  }

  private async restoreShares(): Promise<void> {
    const { access, index, dryRun, confirmTenant } = this.context;
    if (this.isRefused || this.row.shares === 0) return;
    // The restore of the objects may have taken hours.
    await this.readRevocations();
    const paths = this.shares
      .select(access, this.admitsSecrets)
      .map((path) => this.unrevokedPartOf(path))
      .filter((path) => !this.shares.isPresent(path));
    if (paths.length === 0) return;
    if (!this.shares.isComplete) return this.note('a share is lost, so none was restored', 'lost');
    if (!this.isOriginal) return this.note('it was created again after the backup, so no share or link was restored');
    if (!this.mayAddAccess()) return;
    if (paths.some(({ grants }) => grants.some(admitsUsers))) this.reportGrants('share');
    if (dryRun) for (const path of paths) this.reportLink(path);
    if (dryRun) return this.countSettings(paths.length);
    await confirmTenant(this.key.account);
    for (const path of paths) {
      const result = await index('restoreShare', {
        bucket: this.identity!,
        path,
        afterResetAtMs: this.owner?.accessResetAtMs ?? 0,
      });
      if (result === null) return this.note('it has too many shares to restore all of them', 'conflicts');
      if (path.link !== '' && !result.hasLink) access.omitted.publicLinks++;
      if (result.hasLink) this.reportLink(path);
      if (result.hasLink || this.shares.lacksGrants(path)) this.countSettings(1);
    }
  }

  /** The link of a folder must not return without the shares that hide its parts. */
  private unrevokedPartOf(path: SharedPath): SharedPath {
    const endings = path.isFolder ? (['share', 'folderLink'] as const) : (['share'] as const);
    const getsGrants = this.shares.lacksGrants(path) && !this.withholds('share', endings);
    const causes = isFolderLink(path.link) ? (['link', 'folderLink', 'share'] as const) : (['link'] as const);
    const getsLink = this.shares.lacksLink(path) && !this.withholds('link', causes);
    return { ...path, grants: getsGrants ? path.grants : [], link: getsLink ? path.link : '' };
  }

  private async readRevocations(): Promise<void> {
    const { container } = this.row;
    const { account = null, container: own = null } = (await this.look(this.key.container)) ?? {};
    const original = container === this.key.container ? null : await this.look(container);
    this.live = { own, account, original: original?.container ?? null };
  }

  /** Whether access of this kind does not return, because one of the `causes` was revoked. Reports it if so. */
  private readonly withholds = (kind: AccessKind, causes: readonly AccessKind[] = [kind]): boolean => {
    const { access, keepsRevocations } = this.context;
    const { own, account, original } = this.live;
    if (original !== null && keepsRevocations(this.key.account)) {
      this.note(access.missingAccessNote);
      return true;
    }
    const isRevoked =
      [own, account, original].some((record) =>
        causes.some((cause) => access.isRevoked(this.key.account, cause, record)),
      ) ||
      // The restored bucket lacks any Deny that a deleted bucket, or the original of a copy, has got since.
      [account, original].some((record) => access.isRevoked(this.key.account, 'policy', record));
    if (isRevoked) this.note(describeRevocation(kind));
    return isRevoked;
  };

  /** The cluster that has revoked a link may be lost, so every link that returns is listed. */
  private reportLink(path: SharedPath): void {
    const link = this.shares.lacksLink(path) && parseLink(path.link);
    if (!link) return;
    const until = link.expiresAtMs === null ? '' : ` until ${new Date(link.expiresAtMs).toISOString()}`;
    this.context.report('unconfirmedLinks', { ...this.key, name: path.name }, `public link${until}`);
  }

  private reportSettings(headers: readonly [string, string][], hasAllow: boolean): void {
    for (const kind of accessKindsIn(headers)) this.reportGrants(kind);
    if (hasAllow) this.reportGrants('policy');
  }

  private reportGrants(kind: AccessKind): void {
    if (!this.unconfirmed.has(kind)) this.context.report('unconfirmedGrants', this.key, ACCESS_NOUNS[kind]);
    this.unconfirmed.add(kind);
  }

  /** A manifest is never rewritten, so it reads the segments that its names have in this cluster. */
  private noteSegments({ headers }: NamedVersion['settings']): void {
    if (headers[MANIFEST_HEADER] !== undefined && this.scope.level !== 'account')
      this.note('its dynamic large objects also include any segments that were added after the backup');
  }

  private findRenamingProblem(from: string, to: string): string | null {
    if (Buffer.byteLength(to) > MAX_NAME_BYTES)
      return `its new name has more than ${MAX_NAME_BYTES} bytes; choose a shorter folder name`;
    if (this.denials === null || !escapesDenial(this.denials, this.key.container, from, to)) return null;
    return `a Deny of its policy covers '${from}', but not '${to}'; choose another name`;
  }

  /** Returns the problem if an object of this name would have less protection than it had. */
  private findExposure(name: string): string | null {
    if (this.hasOlderGrants) return OLDER_GRANTS;
    const { container } = this.key;
    // A Deny on the bucket itself may hide the names of its objects.
    const isExposed = this.unprotected.some((covers) => covers(container) || covers(`${container}/${name}`));
    return isExposed ? MISSING_DENIAL : this.shares.findExposure(name);
  }

  private get admitsSecrets(): boolean {
    return this.context.access.admitsSecrets(this.key.account, this.owner);
  }

  /** Whether access that the bucket lacks may return. Reports it otherwise. */
  private mayAddAccess(): boolean {
    const isRevoked = !this.isNew && this.context.keepsRevocations(this.key.account);
    if (isRevoked) this.note(this.context.access.missingAccessNote);
    else if (this.unprotected.length > 0) this.note(`its access was not restored: ${MISSING_DENIAL}`, 'conflicts');
    return !isRevoked && this.unprotected.length === 0;
  }

  /** Whether the bucket is that of the backup, or a restore of it, and not another one with its name. */
  private get isOriginal(): boolean {
    return this.record.createdAtMs === this.row.settings.createdAtMs;
  }

  private async openExisting(present: ContainerRecord, headers: Headers, policy: PolicyText, denials: PolicyText) {
    const { dryRun, totals } = this.context;
    // Only the restore of a whole bucket may change what its other objects are subject to.
    const isWhole = this.scope.level === 'account' || this.scope.level === 'bucket';
    const getsDenials = isWhole && denials && present.configurations?.policy === undefined;
    if (!getsDenials) await this.comparePolicy(denials);
    if (isWhole) await this.complete(present, headers, policy, denials);
    // An owner may have set a policy first.
    if (getsDenials && !dryRun) await this.comparePolicy(denials);
    if (!this.isOriginal && this.unprotected.length > 0) return this.refuse(MISSING_DENIAL);
    if (!this.isOriginal)
      this.note(
        this.isOutdated
          ? 'the source has created it again, and the settings and grants of the new bucket do not return'
          : 'it is not the bucket of the backup, and keeps its own settings and grants',
      );
    totals.present.buckets++;
  }

  /** Gives an existing bucket the Deny statements, and the access that a restore without grants has left out. */
  private async complete(present: ContainerRecord, wanted: Headers, whole: PolicyText, denials: PolicyText) {
    const replaces = present.configurations?.policy ?? null;
    const missing = missingAccess(wanted, present.headers);
    const lacksAllow = whole !== denials && (replaces === null || replaces === (denials && revisionOf(denials)));
    const getsAccess = this.isOriginal && (missing.length > 0 || lacksAllow) && this.mayAddAccess();
    const policy = (getsAccess && lacksAllow && whole) || (replaces === null && denials) || null;
    if (replaces === null && denials) this.note('it had no policy, and gets the Deny statements of the backup');
    if (!getsAccess && policy === null) return;
    const headers = Object.fromEntries(getsAccess ? missing : []);
    const { index, dryRun } = this.context;
    const fits = dryRun || (await index('completeBucket', { bucket: this.identity!, headers, policy, replaces }));
    if (!fits) this.note('its keys and ACLs do not fit beside its present metadata', 'conflicts');
    if (fits && getsAccess) this.reportSettings(missing, lacksAllow);
    this.countSettings((fits ? Object.keys(headers).length : 0) + Number(policy !== null));
  }

  private async comparePolicy(denials: PolicyText): Promise<void> {
    const stored = await this.context
      .index('configuration', { ...this.key, kind: 'policy' })
      .catch((error: unknown) => {
        if (!isDamageError(error)) throw error;
        return { text: null };
      });
    this.unprotected = unprotectedResources(stored?.text, denials);
  }

  private async look(container: string, name: string | null = null) {
    const { index, dryRun, hasIndex } = this.context;
    return dryRun && !hasIndex ? null : await index('look', { account: this.key.account, container, name });
  }

  private async lookUp(): Promise<ContainerRecord | null> {
    const { account, container } = this.key;
    const { account: owner = null, container: record = null } = (await this.look(container)) ?? {};
    this.owner = owner;
    this.identity = record && { account, container, createdAtMs: record.createdAtMs, tenancy: owner?.tenancy ?? 0 };
    return record;
  }

  /** A new bucket counts as a whole. */
  private countSettings(count: number): void {
    if (!this.isNew) this.context.totals.addedSettings += count;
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
