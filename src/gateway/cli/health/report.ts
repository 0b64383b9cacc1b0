/** Renders the health assessment for `health` and `cluster status`. */

import type { ClusterView } from '../../../api/admin.ts';
import type { AssessedCluster } from '../../../api/cluster.ts';
import { type HealthFinding, votersOf } from '../../../api/health/health.ts';
import { plural } from '../../../base/index.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';
import { wrap } from '../../../terminal/wrap.ts';

/** The first line is the worst finding, or else the verdict. */
export function healthReport(view: AssessedCluster): string {
  const { status, findings, mutes = [] } = view.health;
  const dormant = mutes.filter((mute) => !findings.some(({ code }) => code === mute.code));
  return [
    ...(status === 'ok' ? [verdictOf(view)] : []),
    ...findings.map(findingText),
    ...dormant.map(({ code, mutedUntil }) => `MUTED [${code}] until ${formatTime(mutedUntil)}: It has cleared.`),
  ].join('\n');
}

/** The message stays on one line, for `grep` and for monitors that show only the first line. */
export function findingText({ code, severity, message, hint, mutedUntil }: HealthFinding): string {
  if (mutedUntil !== undefined) return `MUTED [${code}] until ${formatTime(mutedUntil)}: ${visible(message)}`;
  return `${severity.toUpperCase()} [${code}] ${visible(message)}\n${wrap('  Remedy: ', hint)}`;
}

function verdictOf(view: AssessedCluster): string {
  // With the status `ok`, all of these are muted. A mute does not make the cluster healthy.
  const muted = view.health.findings.filter(({ severity }) => severity !== 'note');
  if (muted.length > 0) return `No problems apart from ${plural(muted.length, 'muted finding')}.`;
  const { nodes } = view;
  const { length: up } = nodes.filter((node) => node.up);
  const count = `${up < nodes.length ? `${up} of ` : ''}${plural(nodes.length, 'node is', 'nodes are')}`;
  return `Healthy: ${count} up. ${toleranceOf(view)}`;
}

function toleranceOf(view: ClusterView): string {
  const { up, spare } = votersOf(view);
  if (spare > 0) return `The cluster tolerates the failure of ${spare} of its ${up} voters.`;
  if (view.nodes.length === 1) return 'It is the only voter, so the cluster stops if it fails.';
  return `The cluster stops if ${up === 1 ? 'its only' : 'a'} voter fails.`;
}
