/** The tasks of a backup worker. Each manifest names its schedule and run, so the target records what is done. */

import { targetKeyOf } from '../../../backup/create/bases.ts';
import { backUpGroup } from '../../../backup/create/batch.ts';
import { completeGroups } from '../../../backup/groups.ts';
import { listHeaders } from '../../../backup/history/list.ts';
import { lastIdOf, runIdOf } from '../../../backup/history/timeline.ts';
import type { Header } from '../../../backup/manifest.ts';
import { beginRun, finishRun } from '../../../backup/site/run.ts';
import { listPromotions, scheduleKeyOf, sweepPins } from '../../../backup/standby-marks.ts';
import { EMPTY_SHARE, verifyBackups } from '../../../backup/verify/verify.ts';
import type { BackupTasks, Survey, TaskKind } from '../../../cluster/backup-worker-methods.ts';
import { latestStartOf } from '../../../registry/index.ts';
import { explainFailure } from '../../backups/target-checks.ts';
import { findLostNames } from '../reused-names.ts';
import { headersOfRun, maintain } from './maintenance.ts';
import type { WorkerContext } from './methods.ts';
import { isFrequent } from './sweeps.ts';

type Tasks = {
  [Kind in TaskKind]: (
    input: BackupTasks[Kind]['input'],
    context: WorkerContext,
  ) => Promise<BackupTasks[Kind]['output']>;
};

export const TASKS: Tasks = {
  survey: (_, context) => survey(context),
  beginCatalog: async (input, context) => (await beginRun({ ...input, ...siteOf(context) }, context)).failures,
  async backUp({ ids, ...input }, context) {
    const request = { ...input, schedule: stampOf(context), chunkSize: context.call.schedule.chunkBytes };
    const outcomes = await backUpGroup({ ...request, volumes: ids.map((id) => `id:${id}`) }, context);
    return outcomes.map((each) =>
      each.status === 'fulfilled' ? null : explainFailure(each.reason, context.call).toBody(),
    );
  },
  finishCatalog: async (input, context) => (await finishRun({ ...input, ...siteOf(context) }, context)).failures,
  maintain: (input, context) => maintain({ ...input, isFull: false, keepsInterrupted: true }, context),
  freeSpace: (input, context) => maintain({ ...input, share: EMPTY_SHARE, isFull: true }, context),
};

function stampOf({ call: { schedule } }: WorkerContext) {
  return { id: schedule.scheduleId, name: schedule.name, run: latestStartOf(schedule) };
}

function siteOf(context: WorkerContext) {
  const { all = false, chunkBytes } = context.call.schedule;
  return { schedule: stampOf(context), isWholeSite: all, chunkSize: chunkBytes };
}

async function survey(context: WorkerContext): Promise<Survey> {
  const own = (await listHeaders(context)).headers.filter(({ clusterId }) => clusterId === context.call.clusterId);
  const backups = own.filter(({ part }) => part === undefined);
  const ofRun = await dropDamaged(headersOfRun(backups, context), context);
  const scheduleKey = scheduleKeyOf(context.call.clusterId, context.call.schedule.name);
  return {
    targetKey: await targetKeyOf(context.target),
    promotions: (await listPromotions(context.target)).filter((mark) => mark.scheduleKey === scheduleKey),
    isFollowed: !isFrequent(context.call.schedule) && (await isFollowed(backups, context)),
    noncurrentVersions: (await context.target.noncurrentVersions?.()) ?? null,
    backupIds: backups.map((backup) => backup.id),
    lastId: lastIdOf(own),
    lostNames: await readLostNames(backups, context),
    finished: completeGroups(ofRun).map((group) => group.map(({ volumeId }) => volumeId)),
  };
}

async function readLostNames(backups: readonly Header[], context: WorkerContext): Promise<string[]> {
  const { scheduleId, all } = context.call.schedule;
  const own = backups.filter(({ schedule }) => schedule?.id === scheduleId);
  if (all || own.length === 0) return [];
  return findLostNames(own, (await context.retentionFacts())?.nameHolders ?? []);
}

async function isFollowed(backups: readonly Header[], context: WorkerContext): Promise<boolean> {
  const own = backups.filter(({ schedule }) => schedule?.id === context.call.schedule.scheduleId);
  if (own.length === 0) return false;
  const pins = await sweepPins(context);
  return own.some((backup) => pins.has(runIdOf(backup)!));
}

/** A repeat replaces the backups in which the previous attempt has found damage. */
async function dropDamaged(backups: Header[], context: WorkerContext): Promise<Header[]> {
  const { last } = context.call.schedule;
  const hasDamage = last?.verification?.damagedBackups ?? last?.failures.some(({ error }) => error.code === 'corrupt');
  if (!hasDamage || backups.length === 0) return backups;
  const ids = backups.map(({ id }) => id);
  const verdicts = (await verifyBackups(ids, context, EMPTY_SHARE)).backups;
  const intact = new Set(verdicts.flatMap(({ id, ok }) => (ok ? id : [])));
  return backups.filter(({ id }) => intact.has(id));
}
