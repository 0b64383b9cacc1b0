/** Gathers the last hour of I/O from the nodes, and sums it per period. */
import type { LoadHistoryView } from '../../api/admin.ts';
import type { VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { HISTORY_STEP_MS, HISTORY_STEPS, type HistoryReport, LoadSum, weightOf } from '../../volume/index.ts';

/** A larger cluster gets longer periods, so that the reports of all nodes have at most this many. */
const MAX_PERIODS = 6000;
/** Divisors of `HISTORY_STEPS`. The last one applies beyond 500 nodes. */
const STRIDES = [1, 2, 3, 6, 12, 30];
const TIMEOUT_MS = 3000;

export async function gatherHistory(
  cluster: Pick<ClusterAccess, 'clock' | 'members' | 'atNodes'>,
  id: VolumeId | undefined,
): Promise<LoadHistoryView> {
  const nodes = cluster.members();
  const stride = STRIDES.find((each) => (nodes.length * HISTORY_STEPS) / each <= MAX_PERIODS) ?? STRIDES.at(-1)!;
  const intervalMs = stride * HISTORY_STEP_MS;
  const endMs = cluster.clock.wallMs();
  const query = { stride, ...(id !== undefined && { id }) };
  const outcomes = await cluster.atNodes(nodes, 'loadHistory', () => query, TIMEOUT_MS);
  const reports = outcomes.map((outcome) => ('error' in outcome ? [] : outcome.value));
  const length = Math.max(0, ...reports.map((report) => report.length));
  const samples = Array.from({ length }, (_, age) => ({
    time: new Date(endMs - age * intervalMs).toISOString(),
    ...sumOf(reports.map((report) => report[age] ?? null)),
  }));
  return { intervalMs, samples: samples.reverse(), missing: nodes.filter((_, at) => 'error' in outcomes[at]!) };
}

/** Sums one period over the nodes. It counts as idle only if every node has recorded that. */
function sumOf(periods: HistoryReport) {
  const known = periods.filter((period) => period !== null);
  const sum = new LoadSum();
  for (const period of known) sum.add(period, period.intervalMs);
  const missingNodes = periods.length - known.length;
  return { rates: missingNodes > 0 && weightOf(sum.totals, 'iops') === 0 ? null : sum.rates(), missingNodes };
}
