/**
 * Restores a site, or a part of it. Every step skips what exists, so a repeated restore resumes. Accounts come first,
 * which reserves their names. Keys come last, so that no client takes a half-restored bucket for the truth.
 */
import type { Output } from '../../api/admin.ts';
import type { SiteRestore, SiteRestoreRequest } from '../../api/backups/site.ts';
import { MAX_SITE_BATCH } from '../../api/backups/site-state.ts';
import { ArchipelagoError, batchesOf, requireFeature, supports } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { isFuture } from '../history/order-doubts.ts';
import { runIdOf } from '../history/timeline.ts';
import type { DiskObject, RestoredAccount } from '../objects/requests.ts';
import { restoreObjects } from '../objects/restore.ts';
import { withRestoreLease } from '../restore-leases.ts';
import { salvaging } from '../salvage/salvage.ts';
import { stepsOf } from '../steps.ts';
import { describeGrants, hasGrants, narrowGrants, readCounterparts, recordsIn } from '../volumes/grants.ts';
import { planRestore } from '../volumes/plan.ts';
import { restoreVolumes } from '../volumes/restore-set.ts';
import {
  accountOf,
  contentsOf,
  type SiteContents,
  type SiteObjects,
  type SiteVolume,
  withoutAccount,
} from './contents.ts';
import {
  afterReset,
  fullNameOf,
  keyNamesOf,
  needsNamedKeys,
  type SiteUser,
  suspendedFirst,
  usersIn,
  withoutKeys,
} from './keys.ts';
import { type LaterRecords, readLaterRuns } from './later-runs.ts';
import { omissionsOfRestore } from './omissions.ts';
import { parseScope, type Scope } from './scope.ts';
import { type Selection, select } from './selection.ts';
import { chooseSource, type RestoreSource, returnsAccess } from './source.ts';

/** A user with all its named keys takes up to 40 KB of a request, which must not exceed 1 MiB. */
const BATCH_WITH_KEYS = 20;

type Tenant = Output<'restoreAccounts'>[number];

export async function restoreSite(request: SiteRestoreRequest, outer: ClusterContext): Promise<SiteRestore> {
  const context = salvaging(request, outer);
  const { client, signal } = context;
  const scope = parseScope(request);
  const { level } = await client.request('clusterStatus', {}, { signal });
  requireFeature(level, 'siteBackups', 'the restore of a site, an account or objects');
  const { clusterId } = await client.request('whoAmI', {}, { signal });
  const cluster =
    request.cluster ?? (request.all && request.run === undefined ? await promotedFrom(level, context) : undefined);
  const source = await chooseSource({ ...request, cluster }, clusterId, context);
  const restorer = new SiteRestorer(request, scope, source, level, context);
  const run = () => restorer.run(source.clusterId === clusterId);
  return request.dryRun ? run() : withLeases(restorer.leasedIds(), context, run);
}

/** Returns the cluster whose standby this one was, if the target is the one that it has followed. */
async function promotedFrom(level: number, { client, signal, target }: ClusterContext): Promise<string | undefined> {
  if (!supports(level, 'standby')) return undefined;
  const standby = await client.request('standbyStatus', {}, { signal });
  const isFollowed = standby.state === 'promoted' && standby.targetId === target.identity.id;
  return (isFollowed && standby.sourceClusterId) || undefined;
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
  private readonly level: number;
  private readonly context: ClusterContext;
  private readonly step: () => ClusterContext;
  private readonly contents: SiteContents;
  private readonly selection: Selection;
  private readonly dryRun: boolean;
  private readonly withAccess: boolean;
  /** Empty unless the restore returns access. */
  private later: LaterRecords = { secrets: null, volumes: [], resets: [], backups: [] };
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
    level: number,
    context: ClusterContext,
  ) {
    this.request = request;
    this.scope = scope;
    this.source = source;
    this.level = level;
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
    if (!this.request.acceptLoss) await this.refuseStaleVolumes();
    // It precedes every change, because it fails if a later run is unreadable.
    if (this.withAccess) this.later = await readLaterRuns(contents, source, this.context);
    const startedAt = isSite ? await this.restoreSettings() : null;
    await this.restoreAccounts();
    const objects = selection.hasObjects ? this.checkObjects() : null;
    if (objects === null) await this.restoreVolumes([]);
    else await this.restoreObjects(objects);
    if (selection.hasUsers && this.withAccess) await this.restoreUsers();
    // A token that the backed-up cluster itself lacks has been revoked.
    if (isSite && (!isSameCluster || this.request.withRevokedAccess)) await this.restoreTokens();
    if (startedAt !== null && !dryRun && isSuccess(result))
      await this.context.client.request('completeSiteRestore', { body: { startedAt } });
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
      needsConfirmation: isSite || (result.objects?.pausedBuckets ?? 0) > 0,
    };
  }

  /** Precedes every change, because a repeated restore would not replace the old data. */
  private async refuseStaleVolumes(): Promise<void> {
    const stale = this.selection.volumes.filter(({ staleness }) => staleness !== undefined);
    if (stale.length === 0) return;
    const items = stale.map(({ header, description }) => ({ backup: header!.id, description }));
    const { results } = await planRestore(this.source.clusterId, items, this.context);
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
  private async restoreObjects({ parts, accounts: valid, at, level }: SiteObjects): Promise<void> {
    const { scope, withAccess, dryRun, request } = this;
    const { withRevokedAccess } = request;
    // Without the times of revocations, any grant that an open account lacks may have been revoked.
    const isUnrecorded = withAccess && !withRevokedAccess && !supports(Math.min(level, this.level), 'accessReset');
    const accounts = new Map<string, RestoredAccount>();
    for (const { name, accountId, isReserved } of this.tenants.values()) {
      const isInUse = !isReserved && !request.reuse?.includes(name);
      const keepsRevocations = (isInUse && !request.withAccess) || (!isReserved && isUnrecorded);
      if (valid.has(name)) accounts.set(name, { accountId, keepsRevocations });
    }
    const trusted = new Set(accounts.keys());
    // A name that is free now could be taken by any tenant later.
    const others = withAccess ? [...valid].filter((name) => !this.tenants.has(name)) : [];
    for await (const { name, state } of this.claim(others, true)) if (state === 'present') trusted.add(name);
    const backupAtMs = this.trustedTimeOf(at);
    this.result.objects = await restoreObjects(
      {
        parts,
        accounts,
        ...(scope.kind === 'objects' && { bucket: scope.bucket, object: scope.object }),
        withAccess,
        trusted,
        undelete: scope.kind !== 'site',
        replacedUsers: await this.usersChangedSince(at),
        backupAtMs,
        resetAccounts: this.accountsResetSince(backupAtMs),
        laterBackups: withRevokedAccess ? [] : this.later.backups,
        withRevokedAccess,
        isUnrecorded,
        dryRun,
        acceptLoss: request.acceptLoss,
        restoreDisks: (disks) => this.restoreVolumes(disks),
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

  private async restoreVolumes(disks: readonly DiskObject[]): Promise<void> {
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
      return header ? { backup: header.id, description: { ...description, access }, isSelected: !!volume } : [];
    });
    const request = {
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
      return { ...item, snapshotAt: header!.snapshotAt, warnings: [...warnings, ...item.warnings, ...grants] };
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

  /** A user that an open account lacks has been removed, and returns only on request, without keys. */
  private async restoreUsers(): Promise<void> {
    const { client, signal } = this.context;
    const { accounts = [], secrets, at } = this.contents.site?.catalog ?? {};
    if (!secrets || at === undefined) return;
    const { level, later } = this;
    const backedUp = new Map(usersIn(secrets).map((user) => [fullNameOf(user), user]));
    const vetted = suspendedFirst(usersIn(later.secrets));
    const { tokenSecret } = later.secrets!;
    const hasKeys = vetted.some((user) => needsNamedKeys(user) && this.tenants.has(user.account));
    if (hasKeys) requireFeature(level, 'namedKeys', 'the restore of named keys');
    const backupAtMs = this.trustedTimeOf(at);
    const resetAccounts = this.accountsResetSince(backupAtMs);
    const inUse = await this.findAccountsInUse();
    // The node leaves a present user as it is.
    const remaining = vetted
      .map((user) => (resetAccounts.includes(user.account) ? afterReset(user) : user))
      .map((user) => (inUse.has(user.account) ? withoutKeys(user) : user));
    const usersOf = Map.groupBy(remaining, ({ account }) => account);
    // A node of version 0.5.0 refuses the field.
    const resetCheck = supports(level, 'namedKeys') ? { backupAt: new Date(backupAtMs).toISOString() } : {};
    for (const { name, accountId } of accounts) {
      const tenant = this.tenants.get(name);
      if (tenant === undefined || this.contents.accounts.get(name) !== accountId) continue;
      const isWanted = tenant.isReused ? this.request.withAccess : tenant.isReserved || this.request.withAccess;
      const batches = [...batchesOf(usersOf.get(name) ?? [], hasKeys ? BATCH_WITH_KEYS : MAX_SITE_BATCH)];
      for (const users of batches) {
        const body = {
          name,
          accountId: tenant.accountId ?? accountId,
          secrets: { users, tokenSecret: this.scope.kind === 'site' ? tokenSecret : null },
          isLast: users === batches.at(-1),
          ...resetCheck,
          dryRun: this.dryRun || !isWanted,
        };
        const results = await client.request('restoreUsers', { body }, { signal });
        for (const [place, { isReset, ...user }] of results.entries()) {
          if (isWanted && user.state !== 'present')
            this.reportKeys(backedUp.get(fullNameOf(users[place]!))!, users[place]!, isReset);
          const problem = 'the account is in use without this user; --with-access restores it';
          this.result.settings.push(
            isWanted || user.state === 'present' ? user : { ...user, state: 'skipped', problem },
          );
        }
      }
    }
  }

  /** Returns the open accounts that have a user, whose missing users therefore count as removed. */
  private async findAccountsInUse(): Promise<Set<string>> {
    const { client, signal } = this.context;
    if (this.request.withRevokedAccess) return new Set();
    const open = [...this.tenants.values()].filter(({ isReserved }) => !isReserved);
    const users = open.length === 0 ? [] : await client.request('listUsers', {}, { signal });
    const withUsers = new Set(users.map(({ account }) => account));
    return new Set(open.map(({ name }) => name).filter((name) => withUsers.has(name)));
  }

  private accountsResetSince(timeMs: number): string[] {
    return [...new Set(this.later.resets.filter(({ at }) => Date.parse(at) >= timeMs).map(({ account }) => account))];
  }

  /** A backup from the future counts as older than every reset. */
  private trustedTimeOf(at: string): number {
    return isFuture(at, this.context.clock.wallMs()) ? 0 : Date.parse(at);
  }

  private reportKeys(backedUp: SiteUser, restored: SiteUser, isReset = false): void {
    const unconfirmed = keyNamesOf(isReset ? afterReset(restored) : restored);
    const revoked = keyNamesOf(backedUp).filter((name) => !unconfirmed.includes(name));
    this.result.keys ??= [];
    this.result.keys.push({ user: fullNameOf(restored), unconfirmed, revoked });
  }

  private async restoreTokens(): Promise<void> {
    const { client, signal } = this.context;
    const secrets = this.contents.site?.catalog.secrets;
    const valid = this.later.secrets?.tokens ?? [];
    for (const { name } of secrets?.tokens.filter((token) => !valid.includes(token)) ?? [])
      this.result.settings.push({ kind: 'token', name, state: 'skipped', problem: 'a later run shows it as revoked' });
    const body = { secrets: valid, dryRun: this.dryRun };
    for (const token of await client.request('restoreTokens', { body }, { signal })) {
      const isNew = token.state === 'planned' || token.state === 'restored';
      this.result.settings.push(isNew ? { ...token, problem: 'it may have been revoked after the last run' } : token);
    }
  }
}

function isSuccess({ volumes, objects, settings, failures }: SiteRestorer['result']): boolean {
  return (
    failures.length + (objects?.conflicts.count ?? 0) + (objects?.lost.count ?? 0) === 0 &&
    [...volumes, ...settings].every(({ state }) => state !== 'conflict' && state !== 'failed')
  );
}
