/** Checks of garbage collection. */
import { isDeepStrictEqual } from 'node:util';
import type { AdminRequest } from '../../api/client.ts';
import type { DiagnosticsView } from '../../api/diagnostics.ts';
import { type Clock, pause } from '../../base/index.ts';
import type { Finding } from '../../gateway/cli/doctor.ts';
import { record, sentence, warning } from './findings.ts';
import type { Remedies } from './remedies.ts';

/** A cycle older than this is watched for `WATCH_MS` to see whether it makes progress. */
const LONG_CYCLE_MS = 30_000;
const WATCH_MS = 5000;
const CONSEQUENCE = 'Removed volumes, snapshots and objects keep their space in the store.';

export function checkGcSchedule({ gc, nodes }: DiagnosticsView, leader: string | null, remedies: Remedies): Finding[] {
  if (gc.suspended) {
    const reason = `After a recovery or restore, the store may hold volumes that the registry lacks. ${CONSEQUENCE}`;
    const remedy = `Review ${remedies.command('gc adopt --dry-run')}, then run ${remedies.command('gc adopt')}.`;
    return [warning('gc', 'Garbage collection is suspended.', reason, remedy)];
  }
  if (nodes.find(({ name }) => name === leader)?.gcIntervalMs !== 0) return [];
  const finding =
    'Automatic garbage collection is disabled on the leader, ' +
    `${leader}${gc.pending ? ', and removed data awaits it' : ''}.`;
  const remedy =
    `Run ${remedies.command('gc run')}, or remove \`intervalMs = 0\` from \`[gc]\` in ` +
    'node.toml and restart the node.';
  return [(gc.pending ? warning : record)('gc', finding, CONSEQUENCE, remedy)];
}

export async function checkGcCycles(request: AdminRequest, clock: Clock, remedies: Remedies): Promise<Finding[]> {
  const { running, last } = await request('collectionStatus');
  // A cycle whose index process cannot start is replaced before it is old, and leaves no result.
  const isRepeated = running !== null && running.cycle > (last?.cycle ?? 0) + 1;
  if (running !== null && (isRepeated || clock.wallMs() - Date.parse(running.startedAt) > LONG_CYCLE_MS)) {
    await pause(clock, WATCH_MS);
    if (isDeepStrictEqual((await request('collectionStatus')).running, running)) {
      const finding =
        'Garbage collection is stalled: ' +
        `cycle ${running.cycle} on node ${running.node} began at ${running.startedAt} and makes no progress.`;
      return [
        warning(
          'gc',
          finding,
          CONSEQUENCE,
          `Check that the store responds and that all nodes are up, then read ${remedies.log(running.node)}.`,
        ),
      ];
    }
  }
  if (last?.error == null || last.error.code === 'cancelled') return [];
  const fix = last.error.hint === null ? `Find the cause in ${remedies.log(last.node)}.` : sentence(last.error.hint);
  return [
    warning(
      'gc',
      `The last garbage collection failed at ${last.finishedAt}: ${last.error.message}.`,
      CONSEQUENCE,
      `${fix} Then run ${remedies.command('gc run')}.`,
    ),
  ];
}
