/** The settings of a volume that is restored by itself. It gets the requested ones, and its name's schedules. */
import type { Publication } from '../../api/backups/restore-sessions.ts';
import type { RestoredVolume } from '../../api/backups/restore-views.ts';
import type { VolumeRow, VolumeView } from '../../api/volumes/volumes.ts';
import { ACCOUNT_LABEL, GANETI_LABEL, labelPolicy } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import type { Header } from '../manifest.ts';
import { describeGrants, hasGrants, remainingGrants } from './grants.ts';
import { describeBackup } from './items.ts';
import { filterLabels, isBinding, restorableLabels } from './labels.ts';
import { planTakeover, readTakeoverFacts } from './schedule-takeover.ts';

export interface SettingsRequest {
  readonly account?: string | undefined;
  /** Applies the labels, I/O limits, protection and the setting of writers. */
  readonly withSettings?: boolean | undefined;
  /** Applies the access grants. */
  readonly withAccess?: boolean | undefined;
  /** Restores damaged and missing chunks as zeros, and salvages a damaged manifest. */
  readonly acceptLoss?: boolean | undefined;
}

export interface ChosenSettings extends Pick<RestoredVolume, 'omitted' | 'schedules' | 'warnings'> {
  readonly settings: Omit<Publication, 'id' | 'hasLoss'>;
}

export async function chooseSettings(
  header: Header,
  name: string,
  { account, withSettings = false, withAccess = false, acceptLoss = false }: SettingsRequest,
  context: ClusterContext,
): Promise<ChosenSettings> {
  const { client, clock } = context;
  const old = describeBackup(header);
  const recorded = filterLabels(
    restorableLabels(old.labels, header.clusterId),
    (key) => labelPolicy(key).restore !== 'site',
  );
  // Under another name it is a copy, which must not take the place of the original.
  const isReplacement = name === old.name && old.kind === 'volume';
  let keepsBindings = withSettings && isReplacement;
  if (keepsBindings && GANETI_LABEL in recorded) {
    const query = { label: `${GANETI_LABEL}=${recorded[GANETI_LABEL]}`, fields: 'id' };
    keepsBindings = (await client.request('listVolumes', { query })).length === 0;
  }
  const { labels, scheduleNames } = planTakeover({
    ...(await readTakeoverFacts(header, name, context)),
    requested: {
      ...filterLabels(recorded, (key) => (isBinding(key) ? keepsBindings : withSettings)),
      ...(account !== undefined && { [ACCOUNT_LABEL]: account }),
    },
    mayInherit: (key) => (isBinding(key) ? isReplacement && key !== GANETI_LABEL : labelPolicy(key).restore === 'keep'),
  });
  const lacking = Object.keys(recorded).filter((key) => !Object.hasOwn(labels, key));
  const oldAccount = old.labels[ACCOUNT_LABEL];
  const labelHint = withSettings ? 'they belong to the original' : '--with-settings';
  const omissions = Object.entries({
    account: account === undefined && oldAccount && `its account ${oldAccount} (--account)`,
    labels: lacking.length > 0 && `its labels ${lacking.join(', ')} (${labelHint})`,
    limits: !withSettings && old.limits && 'its I/O limits (--with-settings)',
    protection: !withSettings && old.protected && 'its protection (--with-settings)',
    writers: !withSettings && old.manyWriters && 'its setting for many writers (--with-settings)',
    grants: !withAccess && old.access.length > 0 && 'its access grants (--with-access)',
  }).filter(([, text]) => text);
  const warnings: string[] = [];
  if (omissions.length > 0)
    warnings.push(`'${name}' was restored without ${omissions.map(([, text]) => text).join(', ')}`);
  if (isReplacement) warnings.push(...(await checkOriginal(header.clusterId, old.id, name, context)));
  if (header.settings === undefined)
    warnings.push(`backup ${header.id} is from version 0.4.0, which recorded no I/O limits, protection or grants`);
  const access = withAccess && hasGrants(old) ? await remainingGrants(header, acceptLoss, context) : [];
  if (withAccess) warnings.push(...describeGrants(old.access, access).map((warning) => `'${name}': ${warning}`));
  const settings = {
    name,
    labels,
    accountId: null,
    limits: withSettings ? old.limits : null,
    protected: withSettings && old.protected,
    ...(withSettings && old.manyWriters && { manyWriters: old.manyWriters }),
    access,
    createdAt: new Date(clock.wallMs()).toISOString(),
    restoredFrom: isReplacement ? { clusterId: header.clusterId, id: old.id, backup: header.id } : null,
    lineage: old.lineage,
    predecessors: old.predecessors,
    snapshotAt: header.snapshotAt,
  };
  const omitted = omissions.map(([key]) => key) as RestoredVolume['omitted'];
  return { settings, omitted, ...(scheduleNames.length > 0 && { schedules: scheduleNames }), warnings };
}

/** Returns a warning if the original was only renamed. It stays writable, because it may be in use on purpose. */
async function checkOriginal(clusterId: string, id: string, name: string, { client }: ClusterContext) {
  if ((await client.request('identity')).clusterId !== clusterId) return [];
  const [original] = await client.request('listVolumes', { query: { ids: id, fields: 'name,kind' } });
  if (original?.kind !== 'volume') return [];
  return [
    `definitions, devices and claims with id:${id} still lead to the original of '${name}', ` +
      `which is now '${original.name}'; update them`,
  ];
}

/** Returns a warning if a cluster below feature level 8 has dropped the setting. */
export function checkWriters(wanted: Pick<Publication, 'manyWriters'>, { name, manyWriters }: VolumeView): string[] {
  if (!wanted.manyWriters || manyWriters) return [];
  const remedy = 'name it in `cluster upgrade --finish --many-writers`';
  return [`this cluster cannot record that '${name}' has many writers; ${remedy}`];
}

/** Returns a warning unless a schedule backs up the volume. */
export async function checkCoverage({ id, name }: { id: string; name: string }, { client }: ClusterContext) {
  // The restore has succeeded, even if this query fails.
  const rows = await client.request('listVolumes', { query: { ids: id, fields: 'coverage' } }).catch(() => []);
  const coverage = (rows as VolumeRow[])[0]?.coverage;
  if (!coverage) return [`check that a backup schedule covers '${name}'`];
  const isCovered = coverage.schedules.some(({ kind, state }) => kind === 'backup' && state !== 'paused');
  return isCovered ? [] : [`no active backup schedule covers '${name}'`];
}
