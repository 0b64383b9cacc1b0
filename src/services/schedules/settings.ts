/** Creates schedules, and changes their settings. */

import { randomBytes } from 'node:crypto';
import type { Input } from '../../api/handlers.ts';
import { isSameLocation } from '../../backup/target/location.ts';
import { ArchipelagoError, refusePaddedLabels, supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  checkNewSchedule,
  type OptionalSetting,
  type Schedule,
  type ScheduleSettings,
  type ScheduleTarget,
  withSettings,
} from '../../registry/index.ts';
import { targetAt } from '../backups/handlers.ts';
import { checkCron } from './cron.ts';
import { prepareTarget, type ScheduleOptions } from './targets.ts';
import { checkTimeZone } from './time-zones.ts';

type Creation = Input<'createSchedule'>['body'];
type Update = Input<'updateSchedule'>['body'];

interface Change {
  readonly schedule: Schedule;
  readonly uncheckedNodes: string[];
  readonly warnings?: string[];
}

const NO_TARGET = { target: null, uncheckedNodes: [] };

export async function createSchedule(
  cluster: ClusterAccess,
  options: ScheduleOptions,
  body: Creation,
  signal: AbortSignal,
): Promise<Change> {
  const { name, labels = {}, cron, paused, key, allowPlain, target: location, ...settings } = body;
  await cluster.barrier();
  checkRequest(cluster, body);
  refusePaddedLabels(labels);
  const reference = referenceOf(location, key);
  const definition = {
    ...splitSettings(settings).set,
    ...(paused && { paused }),
    scheduleId: randomBytes(8).toString('hex'),
    name,
    labels,
    cron,
    target: reference && { ...reference, id: '' },
    createdAt: cluster.now(),
  };
  // An invalid request must not initialize a target.
  checkNewSchedule(cluster.registry.schedules, definition);
  const request = reference && { target: { ...reference, key }, isForBackups: true, allowPlain };
  const { target, ...report } = request ? await prepareTarget(cluster, options, request, signal) : NO_TARGET;
  const accepted = { ...definition, target: withConsent(cluster, options, target, allowPlain) };
  const schedule = await cluster.propose({ type: 'createSchedule', schedule: accepted });
  return { schedule, ...report };
}

export async function updateSchedule(
  cluster: ClusterAccess,
  options: ScheduleOptions,
  { current, body }: { current: Schedule; body: Update },
  signal: AbortSignal,
): Promise<Change & { notes?: string[] }> {
  const { scheduleId } = current;
  checkRequest(cluster, body);
  refusePaddedLabels(body.labels ?? {}, current.labels);
  const { target: location, key, allowPlain: isPlainRequested, ...settings } = body;
  const { set, clear } = splitSettings(settings);
  const change = (set: ScheduleSettings) => cluster.propose({ type: 'changeSchedule', scheduleId, set, clear });
  const previous = current.target;
  if (location === undefined) {
    if (key === undefined) {
      const target = withConsent(cluster, options, previous, isPlainRequested);
      return { schedule: await change(target === previous ? set : { ...set, target }), uncheckedNodes: [] };
    }
    if (previous === null) throw keyWithoutTarget();
    const { target: _, ...report } = await prepareTarget(cluster, options, { target: { ...previous, key } }, signal);
    return { schedule: Object.keys(settings).length === 0 ? current : await change(set), ...report };
  }
  const reference = referenceOf(location, key);
  // An invalid request must not initialize a target.
  withSettings(current, { ...set, target: reference && { ...reference, id: '' } }, clear);
  const isSame = previous !== null && reference !== null && isSameLocation(previous.location, reference.location);
  const allowPlain = isPlainRequested || (isSame && previous.allowPlain);
  const request = reference && {
    target: { ...reference, key, encrypted: allowPlain ? false : previous?.encrypted },
    isForBackups: true,
    allowPlain,
    endsEncryption: allowPlain,
    mustExist: isSame,
  };
  const { target, ...report } = request ? await prepareTarget(cluster, options, request, signal) : NO_TARGET;
  const schedule = await change({ ...set, target: withConsent(cluster, options, target, allowPlain) });
  return { schedule, ...report, notes: describeChange(previous, target) };
}

/** Records --allow-plain where it matters. Below level 8, the end of the upgrade asks for it again. */
function withConsent(
  { registry }: ClusterAccess,
  { backupProcesses }: ScheduleOptions,
  target: ScheduleTarget | null,
  allowPlain: boolean | undefined,
): ScheduleTarget | null {
  if (!allowPlain || target === null || target.encrypted) return target;
  const isNeeded = backupProcesses.isStoreEncrypted && supports(registry.level, 'plainTargetConsent');
  return isNeeded ? { ...target, allowPlain } : target;
}

function checkRequest({ clock }: ClusterAccess, body: Update): void {
  if (body.cron !== undefined) checkCron(body.cron, clock.wallMs());
  if (body.timeZone != null) checkTimeZone(body.timeZone);
}

/** In a request, null and false stand for a setting that the record lacks. */
function splitSettings(settings: Omit<Update, 'target' | 'allowPlain'>) {
  const given = Object.entries(settings).filter(([, value]) => value !== undefined);
  const isCleared = ([, value]: [string, unknown]) => value === null || value === false;
  return {
    set: Object.fromEntries(given.filter((entry) => !isCleared(entry))) as ScheduleSettings,
    clear: given.filter(isCleared).map(([name]) => name as OptionalSetting),
  };
}

const keyWithoutTarget = () =>
  new ArchipelagoError('invalid-argument', '--key-file needs a backup target', { hint: 'give --to' });

function referenceOf(location: string | null, key: string | undefined) {
  if (location === null && key !== undefined) throw keyWithoutTarget();
  return location === null ? null : { location: targetAt(location).location };
}

/** Explains what becomes of the snapshots or backups from before a change of the target. */
function describeChange(previous: ScheduleTarget | null, next: ScheduleTarget | null): string[] {
  if (previous === null) return next === null ? [] : ['The snapshots of this schedule stay, and are no longer pruned.'];
  if (previous.id === next?.id) return ['The target has the same id as before, so its backups are still pruned.'];
  return [
    `The backups in the previous target, at ${previous.location}, stay, and are no longer pruned. Remove them with ` +
      '`archipelago backup rm` when you no longer need them.',
  ];
}
