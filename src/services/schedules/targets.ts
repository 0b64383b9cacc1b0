/** Prepares and checks the targets of backup schedules. */

import { ArchipelagoError, pause, Semaphore } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { ScheduleTarget } from '../../registry/index.ts';
import type { Preparation, TargetReference } from '../backups/methods.ts';
import type { BackupProcesses } from '../backups/processes.ts';

/** Leaves one of the node's query processes to other requests. */
const PARALLEL_CHECKS = 3;
/** Unresponsive targets delay the checks behind them. `doctor` waits 40 s for the response. */
const CHECKS_WITHIN_MS = 35_000;

/** The watchdog of the process does not bound the preparation: each retry counts as progress. */
const PREPARE_WITHIN_MS = 40_000;

export interface ScheduleOptions {
  readonly raft: RaftNode;
  readonly backupProcesses: BackupProcesses;
}

/** Initializes a target. Throws if a voter cannot use it, because any voter can become the leader. */
export async function prepareTarget(
  cluster: ClusterAccess,
  options: ScheduleOptions,
  request: Preparation & { readonly target: TargetReference },
  signal: AbortSignal,
): Promise<{ target: ScheduleTarget; uncheckedNodes: string[]; warnings: string[] }> {
  const { id, isEncrypted, warnings } = await prepareInTime(cluster, options, request, signal);
  const target = { location: request.target.location, id, ...(isEncrypted && { encrypted: isEncrypted }) };
  const voters = options.raft.status().voters.filter((node) => node !== cluster.node);
  const checks = await Promise.allSettled(voters.map((node) => cluster.atNode(node, 'checkBackupTarget', target)));
  const problems = checks.flatMap((check) => (check.status === 'fulfilled' ? (check.value ?? []) : []));
  const problem = problems.find(({ code }) => code !== 'no-space' || !request.mayBeFull);
  if (problem !== undefined) throw ArchipelagoError.fromBody(problem);
  return { target, warnings, uncheckedNodes: voters.filter((_, index) => checks[index]!.status === 'rejected') };
}

async function prepareInTime(
  { clock }: ClusterAccess,
  { backupProcesses }: ScheduleOptions,
  request: Preparation & { readonly target: TargetReference },
  signal: AbortSignal,
) {
  const deadline = new AbortController();
  const timer = clock.setTimer(PREPARE_WITHIN_MS, () => {
    const message = `the target ${request.target.location} has not responded within ${PREPARE_WITHIN_MS / 1000} s`;
    deadline.abort(new ArchipelagoError('timeout', message, { hint: 'check that its mount or S3 server responds' }));
  });
  try {
    return await backupProcesses.run('prepare', request, { signal: AbortSignal.any([signal, deadline.signal]) });
  } finally {
    timer.cancel();
  }
}

/** Omits paused schedules, because the check writes, and their target may belong to another site. */
export async function checkActiveTargets(cluster: ClusterAccess, options: ScheduleOptions, signal: AbortSignal) {
  await cluster.barrier();
  const { schedules, standby } = cluster.registry;
  const targets = [...schedules.values()].flatMap(({ target, paused }) => (target === null || paused ? [] : target));
  if (standby?.promotion === null && !standby.awaitsConfirmation) targets.push(standby.target);
  const distinct = new Map(targets.map((target) => [`${target.id} ${target.location}`, target]));
  const ended = new AbortController();
  const checking = AbortSignal.any([signal, ended.signal]);
  const expired = pause(cluster.clock, CHECKS_WITHIN_MS, ended.signal).then(() => unfinishedCheck().toBody());
  const slots = new Semaphore(PARALLEL_CHECKS);
  const check = (target: ScheduleTarget) => slots.run(() => options.backupProcesses.problemOf(target, checking));
  return Promise.all(
    Array.from(distinct.values(), async (target) => ({
      location: target.location,
      error: await Promise.race([check(target), expired]),
    })),
  ).finally(() => ended.abort());
}

const unfinishedCheck = () =>
  new ArchipelagoError('timeout', `the check has not finished within ${CHECKS_WITHIN_MS / 1000} s`, {
    hint: 'check that the mounts and S3 servers of all targets respond',
  });
