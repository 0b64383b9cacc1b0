/** Without a quorum, client I/O stops below feature level 4. Status, `doctor` and the dashboard must all say so. */
import { expect, it } from 'vitest';
import type { ClusterView } from '../../src/api/admin.ts';
import { FEATURES } from '../../src/base/index.ts';
import { healthLines } from '../../src/gateway/cli/health.ts';
import { assessHealth } from '../../src/gateway/dashboard/web/health.ts';
import { checkQuorum } from '../../src/setup/doctor/cluster-checks.ts';
import type { Remedies } from '../../src/setup/doctor/remedies.ts';

function reports(level: number, upCount: number): string[] {
  const voter = { peerId: '', role: 'voter', lease: false, volumes: 0, version: '0.4.0' } as const;
  const nodes = [1, 2, 3].map((n) => ({ ...voter, name: `n${n}`, up: n <= upCount, pids: { control: n, data: [] } }));
  const store = { kind: 'file', location: '/mnt', usedBytes: 1, availableBytes: 99 };
  const cluster: ClusterView = {
    leader: null,
    term: 1,
    quorum: false,
    nodes,
    level,
    latestLevel: 4,
    volumes: 0,
    store,
  };
  return [
    healthLines(cluster, false),
    checkQuorum(cluster, { command: String } as unknown as Remedies),
    assessHealth({ connection: 'live', isLagging: false, cluster, scrub: null, summary: null, nowMs: 0 }),
  ].map((report) => JSON.stringify(report));
}

it.each([1, 3])('with %d of 3 voters up and no leader, client I/O counts as blocked only below level 4', (upCount) => {
  for (const report of reports(FEATURES.seals - 1, upCount)) expect(report).toMatch(/client I\/O/i);
  for (const report of reports(FEATURES.seals, upCount)) expect(report).not.toMatch(/client I\/O/i);
});
