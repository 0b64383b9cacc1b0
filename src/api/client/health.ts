/** Obtains the health assessment from a node of any version. Browsers load this file. */

import type { ClusterView } from '../cluster.ts';
import type { DiagnosticsView } from '../diagnostics.ts';
import { assessHealth } from '../health/assessment.ts';
import type { Fact, HealthFacts } from '../health/facts.ts';
import type { HealthView } from '../health/health.ts';
import type { AdminRequest } from './client.ts';

/** The error codes of an operation that the node's version or the feature level lacks. */
const UNSUPPORTED_CODES: readonly unknown[] = ['not-found', 'conflict'];

/** Nodes before 0.5.0 send no assessment, so the client gathers their facts. `request` should have a timeout. */
export async function healthOf(cluster: ClusterView, request: AdminRequest, nowMs: number): Promise<HealthView> {
  if (cluster.health !== undefined) return cluster.health;
  const withQuorum = <Value extends object>(read: () => Promise<Value>) =>
    cluster.quorum ? factOf(read()) : ('failed' as const);
  const [summary, diagnostics, scrub, schedules, gc] = await Promise.all([
    factOf(request('clusterSummary')),
    factOf(request('diagnostics')),
    withQuorum(() => request('scrubStatus')),
    withQuorum(() => request('listSchedules')),
    withQuorum(() => request('collectionStatus')),
  ]);
  const pending = typeof diagnostics !== 'string' && diagnostics.gc.pending;
  return assessHealth({
    nowMs,
    cluster,
    clocks: typeof diagnostics === 'string' ? [] : diagnostics.nodes,
    summary,
    scrub,
    schedules,
    gc: typeof gc === 'string' ? gc : { last: gc.last, pending },
    leader: leaderOf(cluster, diagnostics),
  });
}

function factOf<Value extends object>(response: Promise<Value>): Promise<Fact<Value>> {
  return response.catch(({ code }: { code?: unknown }) =>
    UNSUPPORTED_CODES.includes(code) ? 'unsupported' : 'failed',
  );
}

function leaderOf(
  { leader, level, latestLevel }: ClusterView,
  diagnostics: Fact<DiagnosticsView>,
): HealthFacts['leader'] {
  if (typeof diagnostics === 'string') return diagnostics;
  // Below its latest level, a node of version 0.4.0 reports only its own measurements.
  return diagnostics.nodes.find(({ name }) => name === leader) ?? (level < latestLevel ? 'unsupported' : 'failed');
}
