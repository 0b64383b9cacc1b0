/** Puts the health assessment into words, and withholds one that may be out of date. It needs no browser. */

import type { ClusterView } from '../../../api/admin.ts';
import { HEALTH_CODES, isHealthCode } from '../../../api/health/codes.ts';
import { type HealthFinding, type HealthView, votersOf } from '../../../api/health/health.ts';
import { plural } from '../../web/format.ts';

export interface HealthInput {
  connection: 'connecting' | 'live' | 'cut';
  /** The node cannot confirm its state with a quorum. */
  isLagging: boolean;
  /** The stream is open, but the assessment has not been renewed. */
  isStale: boolean;
  cluster: ClusterView | null;
  assessment: HealthView | null;
}

export interface HealthSummary {
  state: 'checking' | 'unknown' | 'muted' | HealthView['status'];
  /** The state in a word or two. `detail` completes the sentence. */
  title: string;
  detail: string;
  findings: readonly HealthFinding[];
}

export function summarizeHealth({ connection, isLagging, isStale, cluster, assessment }: HealthInput): HealthSummary {
  if (connection === 'cut') return unknown('this page has no connection to the cluster.');
  if (isStale) return unknown('the node has stopped reporting it.');
  if (connection === 'connecting' || cluster === null || assessment === null)
    return { state: 'checking', title: 'Checking', detail: 'waiting for the status of the cluster.', findings: [] };
  const { status, findings } = assessment;
  if (status !== 'ok') {
    const detail = `${plural(findings.filter(needsAttention).length, 'problem needs', 'problems need')} attention.`;
    return { state: status, title: status === 'warning' ? 'Warning' : 'Critical', detail, findings };
  }
  if (isLagging) return { ...unknown('the node cannot confirm its state with a quorum.'), findings };
  const muted = findings.filter(({ severity }) => severity !== 'note').length;
  return muted > 0
    ? {
        state: 'muted',
        title: 'No new problems',
        detail: `${plural(muted, 'problem is', 'problems are')} muted.`,
        findings,
      }
    : { state: 'ok', title: 'Healthy', detail: describeNodes(cluster), findings };
}

function unknown(detail: string): HealthSummary {
  return { state: 'unknown', title: 'Health unknown', detail, findings: [] };
}

function describeNodes(cluster: ClusterView): string {
  const { length } = cluster.nodes;
  if (length === 1) return 'the node is up.';
  const up = cluster.nodes.filter((node) => node.up).length;
  const count = up === length ? `all ${length} nodes are up` : `${up} of ${length} nodes ${up === 1 ? 'is' : 'are'} up`;
  const { spare } = votersOf(cluster);
  if (spare <= 0) return `${count}, with no voter to spare.`;
  return `${count}, and the cluster tolerates the loss of any ${spare === 1 ? 'one' : spare} of them.`;
}

export function needsAttention({ severity, mutedUntil }: HealthFinding): boolean {
  return severity !== 'note' && mutedUntil === undefined;
}

/** A newer node may report a code that this version lacks. */
export function titleOf({ code }: HealthFinding): string {
  return isHealthCode(code) ? HEALTH_CODES[code].title : code;
}

/** Returns the page that shows an affected thing, if there is one. */
export function pageOfAffected({ kind, name }: HealthFinding['affected'][number]): string | undefined {
  const search = new URLSearchParams({ search: name });
  if (kind === 'volume') return `#/volumes?${search}`;
  // The list of snapshots lacks the backup bases.
  if (kind === 'snapshot') return `#/volumes?kind=all&${search}`;
  if (kind === 'node' || kind === 'zone') return `#/nodes?${search}`;
  if (kind === 'account') return `#/accounts?${search}`;
  if (kind === 'class') return '#/space';
  return kind === 'schedule' ? '#/schedules' : undefined;
}
