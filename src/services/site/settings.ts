/** Restores the schedules, the API tokens and the trash retention. */

import type { RestoredSetting, SiteState } from '../../api/backups/site-state.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { MAX_RETENTION_MS } from '../../api/volumes/trash.ts';
import { parseLocation } from '../../backup/target/location.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import { scheduleDefinition, type Token } from '../../registry/index.ts';
import { formatRetention } from '../../terminal/times.ts';
import type { Keyring } from '../backups/keyring.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { checkCron } from '../schedules/cron.ts';
import { checkTimeZone } from '../schedules/time-zones.ts';

type Outcome = readonly [state: RestoredSetting['state'], problem?: string];

export function settingHandlers(cluster: ClusterAccess, backups: BackupProcesses) {
  const { registry } = cluster;
  return {
    async beginSiteRestore({ body: { clusterId, schedules, trashRetentionMs, key, dryRun } }) {
      await cluster.barrier();
      const master = key === undefined ? null : MasterKey.parse(Buffer.from(key));
      const scheduleIds = schedules
        .filter(({ scheduleId, paused }) => !paused && !registry.schedules.has(scheduleId))
        .map(({ scheduleId }) => scheduleId);
      const startedAt = cluster.now();
      if (!dryRun) await cluster.propose({ type: 'beginSiteRestore', startedAt, clusterId, scheduleIds });
      const results: RestoredSetting[] = [];
      for (const schedule of schedules)
        results.push(await resultOf('schedule', schedule.name, restoreSchedule(cluster, schedule, master, dryRun)));
      if (master !== null && !dryRun) await keepKey(cluster, backups.keys.keyring, master);
      if (trashRetentionMs > 0)
        results.push(await resultOf('setting', 'trash retention', restoreRetention(cluster, trashRetentionMs, dryRun)));
      return { startedAt, settings: results };
    },
    async restoreTokens({ body: { secrets, dryRun } }) {
      await cluster.barrier();
      const results: RestoredSetting[] = [];
      for (const token of secrets)
        results.push(await resultOf('token', token.name, restoreToken(cluster, token, dryRun)));
      return results;
    },
  } satisfies Partial<AdminHandlers>;
}

async function resultOf(kind: RestoredSetting['kind'], name: string, work: Promise<Outcome>): Promise<RestoredSetting> {
  const [state, problem = null] = await work.catch(
    (error: unknown): Outcome => ['failed', ArchipelagoError.from(error, `restoring ${name}`).message],
  );
  return { kind, name, state, problem };
}

/** The schedule keeps its id, so that it can adopt its old backups. Its target is checked by its first run. */
async function restoreSchedule(
  cluster: ClusterAccess,
  stored: SiteState['schedules'][number],
  master: MasterKey | null,
  dryRun: boolean,
): Promise<Outcome> {
  const { schedules, standby } = cluster.registry;
  if (schedules.has(stored.scheduleId)) return ['present'];
  if ([...schedules.values()].some(({ name }) => name === stored.name))
    return standby?.promotion && standby.schedule === stored.name
      ? ['skipped', 'the schedule that was created after the promotion stays']
      : ['conflict', 'another schedule has this name'];
  const { data: schedule } = scheduleDefinition.safeParse(stored);
  if (schedule === undefined) return ['failed', 'its definition is invalid, or needs a newer version'];
  checkCron(schedule.cron, cluster.clock.wallMs());
  if (schedule.timeZone !== undefined) checkTimeZone(schedule.timeZone);
  if (schedule.target !== null) parseLocation(schedule.target.location);
  if (dryRun) return ['planned'];
  try {
    const paused = { ...schedule, createdAt: cluster.now(), paused: true } as const;
    await cluster.propose({ type: 'createSchedule', schedule: paused });
  } catch (error) {
    // A concurrent restore may have created it.
    await cluster.barrier();
    if (cluster.registry.schedules.has(stored.scheduleId)) return ['present'];
    throw error;
  }
  if (schedule.target?.encrypted && schedule.target.id !== master?.id)
    return ['restored', `its target has another key: run \`archipelago schedule update ${schedule.name} --key-file\``];
  return schedule.paused ? ['restored', 'it was paused before, and stays so until `schedule resume`'] : ['restored'];
}

/** The node stores a key only if a schedule needs it. The other nodes fetch it from here. */
async function keepKey(cluster: ClusterAccess, keyring: Keyring, master: MasterKey): Promise<void> {
  await cluster.barrier();
  if ([...cluster.registry.schedules.values()].some(({ target }) => target?.id === master.id))
    await keyring.add(master);
}

/** Never shortens the retention. */
async function restoreRetention(cluster: ClusterAccess, retentionMs: number, dryRun: boolean): Promise<Outcome> {
  const presentMs = cluster.registry.trash().retentionMs;
  if (retentionMs > MAX_RETENTION_MS) return ['failed', 'it exceeds the maximum'];
  if (presentMs === retentionMs) return ['present'];
  if (presentMs > retentionMs)
    return ['skipped', `it was ${formatRetention(retentionMs)}, and stays ${formatRetention(presentMs)}`];
  if (dryRun) return ['planned'];
  await cluster.propose({ type: 'setTrashRetention', retentionMs });
  return ['restored'];
}

async function restoreToken(cluster: ClusterAccess, token: Token, dryRun: boolean): Promise<Outcome> {
  const { registry } = cluster;
  if (registry.token(token.tokenId) !== null) return ['present'];
  if (registry.siteRestore?.tokenIds.includes(token.tokenId)) return ['skipped', 'it was revoked after its restore'];
  if (registry.tokens().some(({ name }) => name === token.name)) return ['conflict', 'another token has this name'];
  if (dryRun) return ['planned'];
  await cluster.propose({ type: 'restoreToken', token });
  return ['restored'];
}
