import { expect, it } from 'vitest';
import { clusterOf } from '../../../chaos/fixtures/health-facts.ts';
import type { NodeDiagnostics } from '../../../src/api/diagnostics.ts';
import { checkFileLimits, checkLogDisk, checkVoterFileLimit } from '../../../src/setup/doctor/measurement-checks.ts';
import { remediesFor } from '../../../src/setup/doctor/remedies.ts';

function node(name: string, fields: Partial<NodeDiagnostics> = {}): NodeDiagnostics {
  return { name, clockOffsetMs: 0, roundTripMs: 0, logSyncsMs: [], openFileLimits: [], gcIntervalMs: 1, ...fields };
}

it.each([
  [[], ['note']],
  [[1, 1, 1, 1, 1, 1, 900, 900], []],
  [[1, 1, 1, 1, 1, 300, 300, 300], ['warning']],
  [[1, 120, 120], ['warning']],
])('rates log syncs of %j ms as %j', (logSyncsMs, severities) => {
  expect(checkLogDisk(node('n1', { logSyncsMs })).map(({ severity }) => severity)).toEqual(severities);
});

it('leaves a client limit that is reached to the health assessment', () => {
  const check = (attached: number) =>
    checkFileLimits(
      clusterOf([{ clients: { attached, limit: 9 } }]).nodes[0]!,
      node('n1', { openFileLimits: [{ process: 'data', limit: 1024 }] }),
      remediesFor('deb', null, []),
    );
  expect(check(8)).toMatchObject([{ severity: 'warning' }]);
  expect(check(9)).toEqual([]);
});

it('reports a possible voter that cannot connect to all members', () => {
  const measured = node('n1', { openFileLimits: [{ process: 'control', limit: 1024 }] });
  const check = (members: number, fields = {}) =>
    checkVoterFileLimit({ name: 'n1', role: 'learner', ...fields }, measured, members, remediesFor('deb', null, []));
  expect(check(768)).toEqual([]);
  expect(check(769)).toMatchObject([{ severity: 'error' }]);
  expect(check(769, { mayVote: false })).toEqual([]);
});
