/**
 * Restores a site, or a part of it. Every step skips what exists, so a repeated restore resumes. Accounts come first,
 * which reserves their names. Keys come last, so that no client takes a half-restored bucket for the truth.
 */
import type { SiteCopies } from '../../api/backups/copies.ts';
import type { SiteRestore, SiteRestoreRequest } from '../../api/backups/site.ts';
import { MAX_SITE_BATCH } from '../../api/backups/site-state.ts';
import { ArchipelagoError, batchesOf, wasEnabled } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { lacksRevocationTimes, planAccess, returnsAccess } from '../core/access-plan.ts';
import { describeRemovedCopies, type OlderCopyPolicy } from '../core/older-copies.ts';
import { refusePlainStore } from '../encrypted-source.ts';
import { isFuture } from '../history/order-doubts.ts';
import { runIdOf } from '../history/timeline.ts';
import type { DiskObject, RestoredAccount } from '../objects/requests.ts';
import { restoreObjects } from '../objects/restore.ts';
import { withRestoreLease } from '../restore-leases.ts';
import { salvaging } from '../salvage/salvage.ts';
import { stepsOf } from '../steps.ts';
import { RestoreClasses } from '../volumes/classes.ts';
import { describeGrants, hasGrants, narrowGrants, readCounterparts, recordsIn } from '../volumes/grants.ts';
import { describeCluster, planRestore } from '../volumes/plan.ts';
import { restoreVolumes } from '../volumes/restore-set.ts';
import {
  accountOf,
  contentsOf,
  type SiteContents,
  type SiteObjects,
  type SiteVolume,
  withoutAccount,
} from './contents.ts';
import { CredentialRestorer } from './credentials.ts';
import { findMissingObjects } from './holdings.ts';
import { usersIn } from './keys.ts';
import { type LaterRecords, readLaterRuns } from './later-runs.ts';
import { OlderAccounts, type Tenant } from './older-accounts.ts';
import { omissionsOfRestore } from './omissions.ts';
import { parseScope, type Scope } from './scope.ts';
import { type Selection, select } from './selection.ts';
import { chooseSource, type RestoreSource } from './source.ts';

export async function restoreSite(request: SiteRestoreRequest, outer: ClusterContext): Promise<SiteRestore> {
  const context = salvaging(request, outer);
  const { client, signal } = context;
  const scope = parseScope(request);
  const { clusterId } = await client.request('whoAmI', {}, { signal });
  const standby = await findPromotion(context);
  const isFollowed = request.all && request.run === undefined && standby?.targetId === context.target.identity.id;
  const cluster = request.cluster ?? ((isFollowed && standby?.sourceClusterId) || undefined);
  const source = await chooseSource({ ...request, cluster }, clusterId, context);
  const policy: OlderCopyPolicy = {
    olderCopies: request.replaceOlder ? 'replace' : request.acceptLoss ? 'keep' : undefined,
    promotion: standby?.sourceClusterId === source.clusterId ? standby : undefined,
  };
  const restorer = new SiteRestorer(request, scope, source, policy, context);
  const run = () => restorer.run(source.clusterId === clusterId);
  return request.dryRun ? run() : withLeases(restorer.leasedIds(), context, run);
}

/** Returns the standby that this cluster was, if it has been promoted. */
async function findPromotion({ client, signal }: ClusterContext) {
  const standby = await client.request('standbyStatus', {}, { signal });
  return standby.state === 'promoted' ? standby : null;
}

function withLeases<Result>(
  [id, ...rest]: string[],
  context: ClusterContext,
  work: () => Promise<Result>,
): Promise<Result> {
  return id === undefined ? work() : withRestoreLease(id, context, () => withLeases(rest, context, work));
}

class SiteRestorer {
  private readonly request: SiteRestoreRequest;
  private readonly scope: Scope;
  private readonly source: RestoreSource;
  private readonly policy: OlderCopyPolicy;
  private readonly context: ClusterContext;
  private readonly step: () => ClusterContext;
  private readonly contents: SiteContents;
  private readonly selection: Selection;
  private readonly dryRun: boolean;
  private readonly withAccess: boolean;
  /** Empty unless the restore returns access. */
  private later: LaterRecords = { secrets: null, volumes: [], resets: [], backups: [] };
  /** Null unless the restore has whole accounts of another cluster. */
  private older: OlderAccounts | null = null;
  /** The selected accounts that no other tenant has. */
  private readonly tenants = new Map<string, Tenant>();
  private readonly result: Pick<SiteRestore, 'volumes' | 'objects' | 'settings' | 'failures' | 'keys'> = {
    volumes: [],
    objects: null,
    settings: [],
    failures: [],
  };

  constructor(
    request: SiteRestoreRequest,
    scope: Scope,
    source: RestoreSource,
    policy: OlderCopyPolicy,
    context: ClusterContext,
  ) {
    this.request = request;
    this.scope = scope;
    this.source = source;
    this.policy = policy;
    this.context = context;
    this.step = stepsOf(context);
    this.contents = contentsOf(source);
    this.selection = select(scope, this.contents);
    this.dryRun = request.dryRun === true;
    this.withAccess = returnsAccess(request);
  }

  /** The lease of a run covers its catalogs and backups, and thus all parts that it needs. */
  leasedIds(): string[] {
    const ofVolumes = this.selection.volumes.flatMap(({ header }) => (header ? (runIdOf(header) ?? header.id) : []));
    return [...new Set([...this.source.runs.map(({ view }) => view.id), ...ofVolumes])];
  }

  async run(isSameCluster: boolean): Promise<SiteRestore> {
    const { scope, source, contents, selection, result, dryRun } = this;
    const isSite = scope.kind === 'site';
    const sources = [...source.runs.map(({ view }) => view), ...selection.volumes.map(({ header }) => header)];
    await refusePlainStore(sources, this.request, this.context);
    if (!this.request.acceptLoss) await this.refuseStaleVolumes();
    const classes = await this.chooseClasses();
    // It precedes every change, because it fails if a later run is unreadable.
    if (this.withAccess) this.later = await readLaterRuns(contents, source, this.context);
    // This must precede the restore, which overwrites the last record.
    const { client, signal } = this.context;
    const copies = selection.hasUsers ? await client.request('describeCopies', {}, { signal }) : null;
    if (copies !== null && !isSameCluster) this.older = this.compareAccounts(copies);
    const startedAt = isSite ? await this.restoreSettings() : null;
    await this.restoreAccounts();
    this.older?.inherit(this.findServedTenants());
    await this.older?.mark(this.tenants.values(), false);
    const objects = selection.hasObjects ? this.checkObjects() : null;
    if (objects === null) await this.restoreVolumes([], classes);
    else await this.restoreObjects(objects, classes);
    await this.restoreCredentials(isSameCluster);
    if (isSite && !isSameCluster) await this.reportRemovedVolumes();
    if (this.withAccess && (isSuccess(result) || this.request.replaceOlder))
      await this.older?.mark(this.tenants.values(), true);
    const isUnchanged = copies?.awaitsConfirmation === false && isSuccess(result) && !hasRestored(result);
    if (startedAt !== null && !dryRun && isSuccess(result))
      await client.request('completeSiteRestore', { body: { startedAt, ...(isUnchanged && { isUnchanged }) } });
    const run = (contents.site ?? source.runs.at(-1))?.view ?? null;
    const unfinished =
      run?.finishedAt === null ? [`run ${run.id} had not finished; what it lacks comes from earlier backups`] : [];
    return {
      ok: isSuccess(result),
      dryRun,
      clusterId: source.clusterId,
      run,
      ...result,
      omitted: omissionsOfRestore({ scope, contents, selection, withAccess: this.withAccess, ...result }),
      warnings: [...new Set(source.warnings), ...unfinished],
      needsConfirmation: isSite ? !isUnchanged : (result.objects?.pausedBuckets ?? 0) > 0,
    };
  }

  private compareAccounts(copies: SiteCopies): OlderAccounts | null {
    const { source, contents, dryRun, request } = this;
    const backupAt = contents.site?.catalog.at;
    if (backupAt === undefined) return null;
    const options = { clusterId: source.clusterId, backupAt, dryRun, replaces: request.replaceOlder === true };
    return new OlderAccounts(copies, options, this.context);
  }

  /** A cluster that has only promoted the volumes of an account has reserved it, and lacks its users. */
  private findServedTenants(): Set<string> {
    const accounts = usersIn(this.contents.site?.catalog.secrets ?? null).map(({ account }) => account);
    return new Set(accounts.filter((name) => this.tenants.get(name)?.isReused === false));
  }

  /** The accounts that an earlier restore has left, and that the source has removed. */
  private get removedAccounts(): string[] {
    return (this.scope.kind === 'site' && this.older?.findRemoved(this.contents.accounts)) || [];
  }

  private async reportRemovedVolumes(): Promise<void> {
    const { source, contents, context } = this;
    if (contents.site === null) return;
    const ids = new Set(contents.volumes.map(({ description }) => description.id));
    source.warnings.push(...describeRemovedCopies(await describeCluster(context), source.clusterId, ids));
  }

  /** Precedes every change, because a repeated restore would not replace the old data. */
  private async refuseStaleVolumes(): Promise<void> {
    const stale = this.selection.volumes.filter(({ staleness }) => staleness !== undefined);
    if (stale.length === 0) return;
    const items = stale.map(({ header, description }) => ({ backup: header!.id, description }));
    const { results } = await planRestore({ clusterId: this.source.clusterId, items, ...this.policy }, this.context);
    const [first, ...others] = stale.filter((_, place) => results[place]!.state !== 'present');
    if (first === undefined) return;
    const more = others.length === 0 ? '' : `; ${others.length} more would also lack days of backups`;
    throw new ArchipelagoError(
      'conflict',
      `volume '${first.description.name}' would return ${first.staleness}${more}`,
      {
        hint: 'choose a complete run from `archipelago backup runs` with --run, or add --i-accept-loss',
      },
    );
  }

  /** Precedes every change. A volume that is present needs no class. */
  private async chooseClasses(): Promise<RestoreClasses> {
    const { request, source, selection, policy, context } = this;
    const items = selection.volumes.flatMap(({ header, description }) =>
      header ? { backup: header.id, description } : [],
    );
    const descriptions = items.map(({ description }) => description);
    const classes = await RestoreClasses.read(request.class, descriptions, context);
    if (!descriptions.some((each) => classes.isMissing(each))) return classes;
    const { results } = await planRestore({ clusterId: source.clusterId, items, ...policy }, context);
    classes.refuseMissing(descriptions.filter((_, place) => results[place]!.state === 'planned'));
    return classes;
  }

  /** Returns the start of the restore, which identifies it. */
  private async restoreSettings(): Promise<string> {
    const { client, signal } = this.context;
    const catalogs = this.source.runs.map(({ catalog }) => catalog);
    const newest = new Map(catalogs.flatMap(({ schedules }) => schedules).map((schedule) => [schedule.name, schedule]));
    const body = {
      clusterId: this.source.clusterId,
      schedules: [...newest.values()],
      key: this.context.target.identity.master?.export().toString(),
      trashRetentionMs: catalogs.at(-1)?.trashRetentionMs ?? 0,
      dryRun: this.dryRun,
    };
    const { startedAt, settings } = await client.request('beginSiteRestore', { body }, { signal });
    this.result.settings.push(...settings);
    return startedAt;
  }

  private async restoreAccounts(): Promise<void> {
    for await (const tenant of this.claim(this.selection.accounts, this.dryRun)) {
      const { kind, name, state, problem } = tenant;
      this.result.settings.push({ kind, name, state, problem });
      if (state !== 'conflict') this.tenants.set(name, tenant);
      else if ('account' in this.scope)
        throw new ArchipelagoError('conflict', `account '${name}' was not restored: ${problem}`);
    }
  }

  private async *claim(names: readonly string[], dryRun: boolean): AsyncIterable<Tenant> {
    const { client, signal } = this.context;
    const reused = new Set(this.request.reuse);
    for (const batch of batchesOf(names, MAX_SITE_BATCH)) {
      const accounts = batch.map((name) => ({
        name,
        accountId: this.contents.accounts.get(name)!,
        reuse: reused.has(name),
      }));
      yield* await client.request('restoreAccounts', { body: { accounts, dryRun } }, { signal });
    }
  }

  /** Reports the objects that a run of the whole site should have, but lacks. */
  private checkObjects(): SiteObjects | null {
    const { site, objects } = this.contents;
    for (const { name } of site?.catalog.objects?.accounts ?? []) {
      if (this.tenants.has(name) && !objects?.accounts.has(name))
        this.source.warnings.push(`the objects of '${name}' do not return: its tenant is newer than their backup`);
    }
    if (site === null || site.view.objects !== null) return objects;
    const lack = `run ${site.view.id} has no complete backup of the objects`;
    if (site.catalog.objects !== null)
      this.source.warnings.push(`${lack}, so some or all return as of ${site.catalog.objects.at}`);
    else if (site.catalog.hasObjects) this.result.failures.push(`${lack}, nor has an earlier run`);
    return objects;
  }

  /** Volumes are restored from within, because they share blocks with images and with copies of snapshots. */
  private async restoreObjects(
    { parts, accounts: valid, at, level }: SiteObjects,
    classes: RestoreClasses,
  ): Promise<void> {
    const { scope, withAccess, dryRun, request } = this;
    const { withRevokedAccess } = request;
    const recordsRevocations = wasEnabled(level, 'accessReset');
    const accounts = new Map<string, RestoredAccount>();
    for (const tenant of this.tenants.values()) {
      const keepsRevocations = planAccess(tenant, request, recordsRevocations) === 'unless-revoked';
      if (valid.has(tenant.name)) accounts.set(tenant.name, { accountId: tenant.accountId, keepsRevocations });
    }
    const trusted = new Set(accounts.keys());
    // A name that is free now could be taken by any tenant later.
    const others = withAccess ? [...valid].filter((name) => !this.tenants.has(name)) : [];
    for await (const { name, state } of this.claim(others, true)) if (state === 'present') trusted.add(name);
    const backupAtMs = this.trustedTimeOf(at);
    // A name that an incomplete backup lacks may exist at the source.
    const compared = this.contents.site!.view.objects === null ? [] : [...accounts.keys(), ...this.removedAccounts];
    this.result.objects = await restoreObjects(
      {
        parts,
        accounts,
        ...(scope.kind === 'objects' && { bucket: scope.bucket, object: scope.object }),
        withAccess,
        trusted,
        copies: this.older?.objectOptions(compared),
        undelete: scope.kind !== 'site',
        replacedUsers: await this.usersChangedSince(at),
        backupAtMs,
        resetAccounts: this.accountsResetSince(backupAtMs),
        laterBackups: withRevokedAccess ? [] : this.later.backups,
        withRevokedAccess,
        isUnrecorded: lacksRevocationTimes(request, recordsRevocations),
        class: request.class,
        dryRun,
        acceptLoss: request.acceptLoss,
        findMissing: (names, readsData) =>
          findMissingObjects({ clusterId: this.source.clusterId, names, readsData }, this.step()),
        restoreDisks: (disks) => this.restoreVolumes(disks, classes),
      },
      this.step(),
    );
  }

  /** A user has no id, so any user with a newer key may be another person. After a wrong date, any key may be newer. */
  private async usersChangedSince(time: string): Promise<Set<string>> {
    const { client, signal } = this.context;
    const users = await client.request('listUsers', {}, { signal });
    const since = isFuture(time, this.context.clock.wallMs()) ? '' : time;
    const changed = users.filter(
      ({ account, keyChangedAt }) => keyChangedAt > since && !this.request.reuse?.includes(account),
    );
    return new Set(changed.map(({ account, user }) => `${account}:${user}`));
  }

  private async restoreVolumes(disks: readonly DiskObject[], classes: RestoreClasses): Promise<void> {
    const { selection, result, withAccess, dryRun } = this;
    const selected = new Map(selection.volumes.map((volume) => [volume.description.id, this.withTenant(volume)]));
    for (const { header, description } of selected.values())
      if (header === null) result.failures.push(`${description.kind} '${description.name}' has no finished backup`);
    if (selected.size + disks.length === 0) return;
    const remaining = await this.findRemainingGrants();
    const items = this.contents.volumes.flatMap(({ header, description: backedUp }) => {
      const volume = selected.get(backedUp.id);
      const { description = backedUp } = volume ?? {};
      const access = remaining.get(backedUp.id) ?? description.access;
      const restored = { ...description, access, class: classes.classOf(description) };
      return header ? { backup: header.id, description: restored, isSelected: !!volume } : [];
    });
    const request = {
      ...this.policy,
      clusterId: this.source.clusterId,
      items,
      disks,
      dryRun,
      acceptLoss: this.request.acceptLoss,
      withAccess,
    };
    result.volumes = (await restoreVolumes(request, this.step())).map((item) => {
      const { header, warnings, description } = selected.get(item.oldId)!;
      const isNew = withAccess && (item.state === 'planned' || item.state === 'restored');
      const grants = isNew ? describeGrants(description.access, remaining.get(item.oldId) ?? description.access) : [];
      return { snapshotAt: header!.snapshotAt, ...item, warnings: [...warnings, ...item.warnings, ...grants] };
    });
    // A volume that was never lost has no data from a backup.
    const restored = result.volumes.filter(({ oldHandle, newHandle }) => oldHandle !== newHandle);
    const split = restored.flatMap(({ oldId, name }) => (selected.get(oldId)!.isSplit ? `'${name}'` : []));
    if (split.length > 0 && !this.request.acceptLoss)
      result.failures.push(
        `the groups of ${split.join(', ')} have no backup from one instant; check their data, and add --i-accept-loss`,
      );
  }

  /** Returns the NBD grants by volume id. A volume that exists keeps its own, so only the trash matters here. */
  private async findRemainingGrants(): Promise<Map<string, SiteVolume['description']['access']>> {
    const { source, later, request, withAccess, selection, context } = this;
    const isChecked = withAccess && !request.withRevokedAccess;
    if (!isChecked || !selection.volumes.some(({ description }) => hasGrants(description))) return new Map();
    const records = [...recordsIn(source.laterHeaders), ...(await readCounterparts(source.clusterId, [], context))];
    return new Map(narrowGrants(later.volumes, records).map(({ id, access }) => [id, access]));
  }

  /** The registry checks the id again when the volume appears. */
  private withTenant(volume: SiteVolume): SiteVolume {
    const name = accountOf(volume.description);
    if (name === null) return volume;
    const tenant = this.tenants.get(name);
    if (tenant === undefined) return withoutAccount(volume, 'the name may belong to another tenant now');
    if (volume.description.accountId === null && !this.request.reuse?.includes(name))
      return withoutAccount(volume, `its backup does not identify the tenant, which \`--reuse ${name}\` would accept`);
    return { ...volume, description: { ...volume.description, accountId: tenant.accountId } };
  }

  private async restoreCredentials(isSameCluster: boolean): Promise<void> {
    const { request, dryRun, contents, later, tenants, older, removedAccounts, result } = this;
    const isSite = this.scope.kind === 'site';
    const state = { request, isSite, dryRun, contents, later, tenants, older, removedAccounts, result };
    const restorer = new CredentialRestorer(state, this.context);
    if (this.selection.hasUsers && this.withAccess && contents.site !== null) {
      const backupAtMs = this.trustedTimeOf(contents.site.catalog.at);
      await restorer.restoreUsers(backupAtMs, this.accountsResetSince(backupAtMs));
    }
    // A token that the backed-up cluster itself lacks has been revoked.
    if (isSite && (!isSameCluster || request.withRevokedAccess)) await restorer.restoreTokens();
  }

  private accountsResetSince(timeMs: number): string[] {
    return [...new Set(this.later.resets.filter(({ at }) => Date.parse(at) >= timeMs).map(({ account }) => account))];
  }

  /** A backup from the future counts as older than every reset. */
  private trustedTimeOf(at: string): number {
    return isFuture(at, this.context.clock.wallMs()) ? 0 : Date.parse(at);
  }
}

function hasRestored({ volumes, objects, settings }: SiteRestorer['result']): boolean {
  const { buckets = 0, objects: current = 0, versions = 0 } = objects?.restored ?? {};
  const isNew = ({ state }: { state: string }) => state === 'restored' || state === 'planned';
  return buckets + current + versions + (objects?.addedSettings ?? 0) > 0 || [...volumes, ...settings].some(isNew);
}

function isSuccess({ volumes, objects, settings, failures }: SiteRestorer['result']): boolean {
  return (
    failures.length + (objects?.conflicts.count ?? 0) + (objects?.lost.count ?? 0) === 0 &&
    [...volumes, ...settings].every(({ state }) => state !== 'conflict' && state !== 'failed')
  );
}
