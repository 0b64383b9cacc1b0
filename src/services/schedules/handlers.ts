/** The handlers for schedules. The leader's `Scheduler` performs their runs. */
import { randomBytes } from 'node:crypto';
import type { ScheduleView } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { type Principal, requireRole } from '../../api/roles.ts';
import { ArchipelagoError, requireFeature } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { Registry, Schedule } from '../../registry/index.ts';
import { targetAt } from '../backups/handlers.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { checkCron, dueMs, overdueMs } from './cron.ts';
import { beginRun, volumesOf } from './run.ts';

export interface ScheduleOptions {
  readonly raft: RaftNode;
  readonly backupProcesses: BackupProcesses;
}

export function scheduleHandlers(cluster: ClusterAccess, options: ScheduleOptions) {
  const { registry, clock } = cluster;
  const view = (schedule: Schedule) => scheduleView(schedule, clock.wallMs());
  return {
    async listSchedules() {
      await cluster.barrier();
      return scheduleViews(registry, clock.wallMs());
    },
    async createSchedule({ body }, { principal, signal }) {
      if (body.target !== null) requireRole(principal, 'admin', 'choosing a backup target');
      checkCron(body.cron, clock.wallMs());
      await cluster.barrier();
      requireFeature(registry.level, 'schedules', 'a schedule');
      const { target = null, uncheckedNodes = [] } =
        body.target === null ? {} : await prepareTarget(cluster, options, body.target, signal);
      const schedule = await cluster.propose({
        type: 'createSchedule',
        schedule: { ...body, scheduleId: randomBytes(8).toString('hex'), target, createdAt: cluster.now() },
      });
      return { ...view(schedule), volumes: volumesOf(registry, schedule).length, uncheckedNodes };
    },
    scheduleInfo: async ({ name }) => view(await find(cluster, name)),
    async updateSchedule({ name, body: { cron = null, keep = null } }, { principal }) {
      if (cron !== null) checkCron(cron, clock.wallMs());
      const { scheduleId } = await findToChange(cluster, name, principal);
      return view(await cluster.propose({ type: 'updateSchedule', scheduleId, cron, keep }));
    },
    async runSchedule({ name }, { principal }) {
      return view(await beginRun(cluster, await findToChange(cluster, name, principal)));
    },
    async removeSchedule({ name }, { principal }) {
      const { scheduleId } = await findToChange(cluster, name, principal);
      return view(await cluster.propose({ type: 'removeSchedule', scheduleId }));
    },
  } satisfies Partial<AdminHandlers>;
}

/** Initializes a target. Throws if a voter cannot use it, because any voter can become the leader. */
async function prepareTarget(cluster: ClusterAccess, options: ScheduleOptions, location: string, signal: AbortSignal) {
  const id = await options.backupProcesses.run('prepare', { target: targetAt(location) }, { signal });
  const target = { location, id };
  const voters = options.raft.status().voters.filter((node) => node !== cluster.node);
  const checks = await Promise.allSettled(voters.map((node) => cluster.atNode(node, 'checkBackupTarget', target)));
  for (const check of checks)
    if (check.status === 'fulfilled' && check.value !== null) throw ArchipelagoError.fromBody(check.value);
  return { target, uncheckedNodes: voters.filter((_, index) => checks[index]!.status === 'rejected') };
}

async function find(cluster: ClusterAccess, name: string): Promise<Schedule> {
  await cluster.barrier();
  const schedule = [...cluster.registry.schedules.values()].find((each) => each.name === name);
  if (schedule !== undefined) return schedule;
  throw new ArchipelagoError('not-found', `there is no schedule '${name}'`, {
    hint: 'list them with `archipelago schedule ls`',
  });
}

/** A run counts as a change, because repeated runs would displace all older backups. */
async function findToChange(cluster: ClusterAccess, name: string, principal: Principal): Promise<Schedule> {
  const schedule = await find(cluster, name);
  if (schedule.target !== null) requireRole(principal, 'admin', 'managing a backup schedule');
  return schedule;
}

export function scheduleViews({ schedules }: Registry, wallMs: number): ScheduleView[] {
  return [...schedules.values()].sort((a, b) => (a.name < b.name ? -1 : 1)).map((each) => scheduleView(each, wallMs));
}

function scheduleView(schedule: Schedule, wallMs: number): ScheduleView {
  const { scheduleId, name, labels, cron, keep, target, createdAt, runningSince, lastSuccessAt, last } = schedule;
  return {
    id: scheduleId,
    name,
    labels,
    cron,
    keep,
    target: target?.location ?? null,
    createdAt,
    nextRunAt: new Date(dueMs(schedule, wallMs)).toISOString(),
    runningSince,
    lastSuccessAt,
    overdue: wallMs > overdueMs(schedule),
    pruningSuspended: schedule.pruningSuspended === true,
    lastRun: last && { ...last, ok: last.failures.length === 0, failures: [...last.failures] },
  };
}
