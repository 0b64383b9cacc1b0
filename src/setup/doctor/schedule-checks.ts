/** The checks of schedules that cost too much for each health assessment. They need a quorum. */
import type { AdminRequest } from '../../api/client/client.ts';
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { note, remedyOf, sentence, warning } from './findings.ts';

/** Outlasts the 35 s after which a node reports its unfinished checks. */
const TARGETS_TIMEOUT_MS = 40_000;

/** Runs succeed while other nodes do the work, so a host without the target goes unnoticed until they fail. */
export async function checkBackupTargets(node: string, request: AdminRequest): Promise<Finding[]> {
  const targets = await request('checkBackupTargets', {}, { timeoutMs: TARGETS_TIMEOUT_MS });
  return targets.flatMap(({ location, error }) => {
    if (error === null) return [];
    const remedy = remedyOf(ArchipelagoError.fromBody(error), 'Check the mount or the S3 server from this host.');
    const finding = `Node ${node} cannot use the backup target ${location}.`;
    return warning('schedules', finding, sentence(error.message), remedy);
  });
}

export async function checkGroups(request: AdminRequest): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { name, groupBy } of await request('listSchedules')) {
    if (!groupBy) continue;
    const { warnings = [] } = await request('scheduleInfo', { name });
    const finding = `Schedule ${name} splits a group of volumes.`;
    const remedy = 'Give all volumes of a group the same account.';
    findings.push(...warnings.map((text) => warning('schedules', finding, sentence(text), remedy)));
  }
  return findings;
}

/** For a cluster with an encrypted store. */
export async function checkPlainTargets(request: AdminRequest): Promise<Finding[]> {
  const schedules = await request('listSchedules');
  return schedules.flatMap(({ name, target, encrypted }) => {
    if (target === null || encrypted) return [];
    return note(
      'schedules',
      `Schedule ${name} writes to the plain target ${target}, although the store is encrypted.`,
      'Readers of the target see all data that it backs up.',
      `Run \`archipelago schedule update ${name} --to NEW_TARGET --key-file FILE\`, and erase the old target.`,
    );
  });
}
