/** Derives the state of a site from its catalogs and from the manifests that were finished up to a point in time. */
import type { VolumeDescription } from '../../api/volumes/descriptions.ts';
import { ACCOUNT_LABEL } from '../../base/index.ts';
import { isVolumeBackup, runIdOf, type Timeline } from '../history/timeline.ts';
import type { Header } from '../manifest.ts';
import { sha256 } from '../target/format.ts';
import { describeBackup } from '../volumes/items.ts';
import { chooseBackups } from './choice.ts';
import { objectPartsOf, snapshotPartsOf } from './runs.ts';
import type { CatalogedRun, RestoreSource } from './source.ts';

const ACCOUNT_NAME = /^[A-Za-z0-9][\w.-]{0,63}$/;

export interface SiteVolume {
  readonly description: VolumeDescription;
  /** Null if no run has finished a backup of it. */
  readonly header: Header | null;
  readonly warnings: readonly string[];
  /** Set if its group has no backup from one instant. */
  readonly isSplit?: boolean;
  /** Says why a much newer backup was passed over. */
  readonly staleness?: string | undefined;
}

export interface SiteObjects {
  /** The start of the oldest backup among the parts. */
  readonly at: string;
  /** The cluster's feature level at that time. Version 0.5.0 recorded none. */
  readonly level: number;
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
  for (const { description } of volumes.toSorted(byDescription(source.timeline))) {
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
    ...volume,
    description: { ...description, accountId: null, access: [] },
    warnings: [...volume.warnings, ...(description.access.length > 0 ? [note] : [])],
  };
  return backedUpFor === name
    ? unidentified
    : withoutAccount(unidentified, `its backup has the data of '${backedUpFor}'`);
}

interface DescribedVolume extends SiteVolume {
  /** The catalog or the backup that has the description. */
  readonly describedBy: Header;
}

const byDescription = (timeline: Timeline) => (a: DescribedVolume, b: DescribedVolume) =>
  timeline.compare(a.describedBy, b.describedBy);

function volumesOf(source: RestoreSource) {
  const { clusterId, headers, timeline } = source;
  const own = headers.filter((header) => header.clusterId === clusterId);
  const histories = Map.groupBy(timeline.sortByData(own.filter(isVolumeBackup)), ({ volumeId }) => volumeId);
  const { described, ...counts } = describeVolumes(histories, source);
  const descriptions = described.map(({ description }) => description);
  const candidates = described.flatMap(({ description, describedBy }) => {
    const isSame = ({ settings }: Header) => (settings?.createdAt ?? description.createdAt) === description.createdAt;
    const backups = (histories.get(description.id) ?? []).filter(isSame);
    const isPart = description.kind === 'snapshot' && !isVolumeBackup(describedBy);
    return backups.length === 0 || isPart ? [] : { description, backups };
  });
  const choices = chooseBackups(candidates, source);
  const parts = snapshotPartsOf(descriptions, own);
  const byId = new Map(headers.map((header) => [header.id, header]));
  const volumes = described.map(({ description, describedBy, run }): DescribedVolume => {
    const { id, kind, restoredFrom } = description;
    const choice = choices.get(id);
    // A volume that was itself restored has that backup until it gets a new one.
    const header = choice?.header ?? parts.get(id) ?? byId.get(restoredFrom?.backup ?? '') ?? null;
    const isNewest = choice === undefined || header === histories.get(id)?.at(-1);
    const age = run && header && kind === 'volume' && isNewest ? ageWarnings(header, run, timeline) : [];
    return { ...choice, description, describedBy, header, warnings: [...age, ...(choice?.warnings ?? [])] };
  });
  return { volumes: lastHoldersFirst(volumes, timeline), ...counts };
}

/** Returns the last description of each volume and snapshot that still existed. */
function describeVolumes(histories: ReadonlyMap<string, readonly Header[]>, { runs, timeline }: RestoreSource) {
  const newest = runs.at(-1);
  const existing = new Set(newest && [...newest.catalog.otherIds, ...newest.catalog.volumes.map(({ id }) => id)]);
  const described = new Map<string, { description: VolumeDescription; describedBy: Header; run?: CatalogedRun }>();
  for (const run of runs)
    for (const description of run.catalog.volumes.filter(({ id }) => existing.has(id)))
      described.set(description.id, { description, describedBy: run.catalogs.at(-1)!, run });
  let removedVolumes = 0;
  for (const [id, history] of histories) {
    const header = history.at(-1)!;
    const follows = (catalog: Header) => timeline.compareData(header, catalog) > 0;
    const cataloged = described.get(id);
    // The manifest of a later backup has the later name and settings, unless version 0.4.0 has written it.
    if (cataloged && !(follows(cataloged.describedBy) && header.settings)) continue;
    if (newest && !follows(newest.catalogs.at(-1)!) && !existing.has(id)) removedVolumes++;
    else described.set(id, { description: describeBackup(header), describedBy: header });
  }
  const uncoveredVolumes = [...existing].filter((id) => !described.has(id)).length;
  return { described: [...described.values()], removedVolumes, uncoveredVolumes };
}

/** The first item with a name gets it in a restore, and that must be the last one that had it. */
function lastHoldersFirst(volumes: readonly DescribedVolume[], timeline: Timeline): DescribedVolume[] {
  const byTime = volumes.toSorted(byDescription(timeline));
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

function ageWarnings(header: Header, { view, catalogs }: CatalogedRun, timeline: Timeline): string[] {
  if (runIdOf(header) === view.id || timeline.compareData(header, catalogs[0]!) >= 0) return [];
  return [`run ${view.id} has no backup of it, so it returns from the older one of ${header.snapshotAt}`];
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
  const { at, level = 0, parts } = objects ?? { at: run.view.startedAt, level: run.catalog.level, parts: [] };
  return { at, level, parts: [...newer, ...parts], accounts: names };
}
