/** The damage that a schedule reports for its target. Manual verifications and removals keep it up to date. */
import type { BackupVerification } from '../../api/backups/views.ts';
import { type BackupDamage, MAX_DAMAGED_VOLUMES } from '../../api/schedules.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { markBases } from '../create/bases.ts';
import { listHeaders } from '../history/list.ts';
import { schedulesAt } from '../identity.ts';
import type { Header } from '../manifest.ts';
import { EMPTY_SHARE, verifyBackups } from './verify.ts';

const TIMEOUT_MS = 5000;

type Verdicts = BackupVerification['backups'];

export function summarizeDamage(verdicts: Verdicts, headers: readonly Header[]): BackupDamage {
  const damaged = verdicts.filter(({ ok }) => !ok);
  const ids = new Set(damaged.map(({ id }) => id));
  const names = headers.flatMap(({ id, part, volume }) =>
    ids.has(id) && (part ?? 'snapshot') === 'snapshot' ? volume : [],
  );
  // Backups share chunks, and a verdict names only its first ones, so this is a lower bound.
  const named = new Set(damaged.flatMap(({ damagedChunks, problems }) => (damagedChunks > 0 ? problems : [])));
  return {
    damagedChunks: damaged.reduce((most, each) => Math.max(most, each.damagedChunks), named.size),
    damagedBackups: damaged.length,
    damagedVolumes: [...new Set(names)].sort().slice(0, MAX_DAMAGED_VOLUMES),
  };
}

/**
 * Updates the schedules of the target after a verification of its current state, or a removal. Adds a failure to the
 * warnings, because neither operation needs a cluster.
 */
export async function updateFindings<Result extends { warnings: string[]; backups?: Verdicts }>(
  result: Result,
  context: ClusterContext,
): Promise<Result> {
  try {
    const { backups = [] } = result;
    await Promise.all([reportDamage(backups, context), updateBases(backups, context)]);
    return result;
  } catch (error) {
    const { message } = ArchipelagoError.from(error, 'reporting the damage');
    const warning = `the finding backup-damaged and the state of last backups may be outdated: ${message}`;
    return { ...result, warnings: [...result.warnings, warning] };
  }
}

async function updateBases(verdicts: Verdicts, context: ClusterContext): Promise<void> {
  if (verdicts.length === 0) return;
  await markBases(verdicts, context).catch((error: unknown) => {
    // A cluster that does not respond may have nothing to do with this target.
    if (verdicts.some(({ ok }) => !ok)) throw error;
  });
}

async function reportDamage(known: Verdicts, context: ClusterContext): Promise<void> {
  const { client, target, signal } = context;
  const hasDamage = known.some(({ ok }) => !ok);
  // A cluster that does not respond may have nothing to do with this target.
  const schedules = (await schedulesAt(context, TIMEOUT_MS).catch(() => [])).filter(
    ({ targetId, lastRun }) =>
      targetId === target.identity.id &&
      lastRun?.verification &&
      (hasDamage || lastRun.verification.damagedBackups > 0),
  );
  if (schedules.length === 0) return;
  const { headers, unreadable } = await listHeaders(context);
  const checked = new Set(known.map(({ id }) => id));
  const others = [...headers, ...unreadable].map(({ id }) => id).filter((id) => !checked.has(id));
  const rest = others.length === 0 ? [] : (await verifyBackups(others, context, EMPTY_SHARE)).backups;
  const body = { targetId: target.identity.id!, ...summarizeDamage([...known, ...rest], headers) };
  for (const { name } of schedules)
    await client.request('reportBackupDamage', { name, body }, { signal, timeoutMs: TIMEOUT_MS });
}
