/** Derives the state of a site from its catalogs and from the manifests that were finished up to a point in time. */
import type { VolumeDescription } from '../../api/volume-descriptions.ts';
import type { Header } from '../manifest.ts';
import { sha256 } from '../target/format.ts';
import { describeBackup } from '../volumes/items.ts';
import { ACCOUNT_LABEL } from '../volumes/labels.ts';
import { isVolumeBackup, objectPartsOf, runIdOf, snapshotPartsOf } from './runs.ts';
import type { CatalogedRun, RestoreSource } from './source.ts';

const ACCOUNT_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/;

export interface SiteVolume {
  readonly description: VolumeDescription;
  /** Null if no run has finished a backup of it. */
  readonly header: Header | null;
  readonly warnings: readonly string[];
}

export interface SiteObjects {
  /** The start of the oldest backup among the parts. */
  readonly at: string;
  /** The first part that covers a key has precedence. */
  readonly parts: readonly string[];
  /** The names that meant the tenants of `SiteContents.accounts` during all backups of these parts. */
  readonly accounts: ReadonlySet<string>;
}

export interface SiteContents {
  /** The last run of the whole site. */
  readonly site: CatalogedRun | null;
  readonly volumes: readonly SiteVolume[];
  /** The number of volumes that have backups, but were removed. */
  readonly removedVolumes: number;
  /** The number of volumes and snapshots that existed, but are in no run and have no backup. */
  readonly uncoveredVolumes: number;
  /** The id of the last tenant of each name. */
  readonly accounts: ReadonlyMap<string, string>;
  readonly objects: SiteObjects | null;
}

/** Returns null also for a label whose value no account can have. */
export function accountOf({ labels }: Pick<VolumeDescription, 'labels'>): string | null {
  const name = labels[ACCOUNT_LABEL] ?? '';
  return ACCOUNT_NAME.test(name) ? name : null;
}

export function withoutAccount(volume: SiteVolume, reason: string): SiteVolume {
  const { [ACCOUNT_LABEL]: account, ...labels } = volume.description.labels;
  const warnings = [...volume.warnings, `it does not return to account '${account}': ${reason}`];
  return { ...volume, description: { ...volume.description, labels, accountId: null }, warnings };
}

export function contentsOf(source: RestoreSource): SiteContents {
  const site = source.runs.find(({ view }) => view.isWholeSite) ?? null;
  const { volumes, ...counts } = volumesOf(source);
  // Without an id, the name is all that identifies a tenant within the backed-up cluster.
  const tenantOf = (description: VolumeDescription) =>
    description.accountId ?? sha256(`${source.clusterId}/${accountOf(description)}`).slice(0, 16);
  const accounts = new Map<string, string>();
  for (const { description } of volumes.toSorted((a, b) => timeOf(a.header) - timeOf(b.header))) {
    const name = accountOf(description);
    if (name !== null) accounts.set(name, tenantOf(description));
  }
  for (const { catalog } of source.runs)
    for (const { name, accountId } of catalog.accounts) accounts.set(name, accountId);
  const vetted = volumes.map((volume) => {
    const name = accountOf(volume.description);
    if (name === null) return volume;
    if (accounts.get(name) !== tenantOf(volume.description))
      return withoutAccount(volume, 'the name had another tenant');
    return checkTenantOfData(volume, name);
  });
  return { site, volumes: vetted, ...counts, accounts, objects: site && objectsOf(site, accounts) };
}

/** A backup that is older than the catalog may have the data of an earlier tenant, also of one with the same name. */
function checkTenantOfData(volume: SiteVolume, name: string): SiteVolume {
  const { header, description } = volume;
  const backedUpFor = header && accountOf(header);
  if (backedUpFor === null || description.kind !== 'volume') return volume;
  if (backedUpFor === name && (header?.settings?.accountId ?? null) === description.accountId) return volume;
  const note = 'its access grants were left out, because its backup may have the data of another tenant';
  // Without an id, the volume returns to the account only with `--reuse`.
  const unidentified = {
    header,
    description: { ...description, accountId: null, access: [] },
    warnings: [...volume.warnings, ...(description.access.length > 0 ? [note] : [])],
  };
  return backedUpFor === name
    ? unidentified
    : withoutAccount(unidentified, `its backup has the data of '${backedUpFor}'`);
}

type DatedVolume = SiteVolume & { readonly describedAtMs: number };

const timeOf = (header: Header | null) => (header === null ? 0 : Date.parse(header.snapshotAt));

function volumesOf({ clusterId, headers, runs }: RestoreSource) {
  const own = headers.filter((header) => header.clusterId === clusterId);
  const backups = Map.groupBy(
    own.filter(isVolumeBackup).sort((a, b) => timeOf(a) - timeOf(b)),
    ({ volumeId }) => volumeId,
  );
  const byId = new Map(headers.map((header) => [header.id, header]));
  const newest = runs.at(-1)?.catalog;
  const existing = new Set([...(newest?.otherIds ?? []), ...(newest?.volumes ?? []).map(({ id }) => id)]);
  const described = new Map(
    runs.flatMap((run) => run.catalog.volumes.map((description) => [description.id, { description, run }] as const)),
  );
  const parts = snapshotPartsOf(
    Array.from(described.values(), ({ description }) => description),
    own,
  );
  const volumes = new Map<string, DatedVolume>();
  for (const [id, { description, run }] of described) {
    if (!existing.has(id)) continue;
    const isSame = ({ settings }: Header) => (settings?.createdAt ?? description.createdAt) === description.createdAt;
    const stored = description.kind === 'snapshot' ? parts.get(id) : backups.get(id)?.findLast(isSame);
    // A volume that was itself restored has that backup until it gets a new one.
    const header = stored ?? byId.get(description.restoredFrom?.backup ?? '') ?? null;
    volumes.set(id, {
      description,
      describedAtMs: Date.parse(run.catalog.at),
      header,
      warnings: header && description.kind === 'volume' ? ageWarnings(header, run) : [],
    });
  }
  let removedVolumes = 0;
  for (const [id, ofVolume] of backups) {
    const header = ofVolume.at(-1)!;
    const cataloged = volumes.get(id);
    // The manifest of a later backup has the later name and settings, unless version 0.4.0 has written it.
    if (cataloged && !(timeOf(header) > cataloged.describedAtMs && header.settings)) continue;
    const describedAtMs = Date.parse(header.createdAt);
    if (newest && timeOf(header) <= Date.parse(newest.at) && !existing.has(id)) removedVolumes++;
    else volumes.set(id, { description: describeBackup(header), describedAtMs, header, warnings: [] });
  }
  const uncoveredVolumes = [...existing].filter((id) => !volumes.has(id)).length;
  return { volumes: warnOfSplitGroups(lastHoldersFirst([...volumes.values()])), removedVolumes, uncoveredVolumes };
}

/** The first item with a name gets it in a restore, and that must be the last one that had it. */
function lastHoldersFirst(volumes: readonly DatedVolume[]): SiteVolume[] {
  const byTime = volumes.toSorted((a, b) => a.describedAtMs - b.describedAtMs);
  const holders = new Map(byTime.map((volume) => [volume.description.name, volume]));
  const { last = [], earlier = [] } = Object.groupBy(volumes, (volume) =>
    volume.header === null || holders.get(volume.description.name) === volume ? 'last' : 'earlier',
  );
  const warned = earlier.map((volume) => {
    const warning = `a later volume took its name; if it is needed, run \`backup restore ${volume.header!.id} NAME\``;
    return { ...volume, warnings: [...volume.warnings, warning] };
  });
  return [...last, ...warned];
}

function ageWarnings(header: Header, { view }: CatalogedRun): string[] {
  if (runIdOf(header) === view.id || timeOf(header) >= Date.parse(view.startedAt)) return [];
  return [`run ${view.id} has no backup of it, so it returns from the older one of ${header.snapshotAt}`];
}

function warnOfSplitGroups(volumes: readonly SiteVolume[]): SiteVolume[] {
  const groupOf = ({ header }: SiteVolume) => (header && isVolumeBackup(header) ? header.group : null);
  const groups = Map.groupBy(volumes, (volume) => groupOf(volume)?.id);
  return volumes.map((volume) => {
    const group = groupOf(volume);
    if (!group || groups.get(group.id)!.length >= group.members) return volume;
    return { ...volume, warnings: [...volume.warnings, 'not all volumes of its group return from the same instant'] };
  });
}

function objectsOf(run: CatalogedRun, tenants: ReadonlyMap<string, string>): SiteObjects | null {
  const { objects, accounts } = run.catalog;
  // Only the first catalog of a run shows who the tenants were before its own parts were written.
  const newer = run.view.finishedAt === null ? objectPartsOf(run) : [];
  if (objects === null && newer.length === 0) return null;
  const before = [...(objects?.accounts ?? []), ...(newer.length > 0 ? accounts : [])];
  const remaining = new Set(accounts.map(({ name }) => name));
  const names = new Set(before.map(({ name }) => name).filter((name) => remaining.has(name)));
  for (const { name, accountId } of [...before, ...accounts]) if (tenants.get(name) !== accountId) names.delete(name);
  return { at: objects?.at ?? run.view.startedAt, parts: [...newer, ...(objects?.parts ?? [])], accounts: names };
}
