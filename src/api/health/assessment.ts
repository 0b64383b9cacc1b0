/** The one health assessment: facts in, coded findings out. It is pure, and runs in nodes, the CLI and browsers. */

import { HEALTH_CODES, SEVERITIES } from './codes.ts';
import type { HealthFacts } from './facts.ts';
import { type HealthFinding, type HealthView, MAX_AFFECTED, votersOf } from './health.ts';
import type { HealthProblem } from './problem.ts';
import { checkClasses } from './rules/class.ts';
import { checkClocks } from './rules/clock.ts';
import { checkData } from './rules/data.ts';
import { checkGaps } from './rules/gap.ts';
import { checkGateways } from './rules/gateway.ts';
import { checkIo } from './rules/io.ts';
import { checkMembers } from './rules/member.ts';
import { checkProbes } from './rules/probe.ts';
import { checkReplacements } from './rules/replacement.ts';
import { checkStandby } from './rules/standby.ts';
import { checkWorkers } from './rules/worker.ts';

const RULES = [
  checkMembers,
  checkClocks,
  checkProbes,
  checkClasses,
  checkGateways,
  checkIo,
  checkData,
  checkWorkers,
  checkStandby,
  checkReplacements,
  checkGaps,
];
const CODES = Object.keys(HEALTH_CODES);

const STARTING: HealthProblem = {
  code: 'node-starting',
  message: "This node is starting: it has joined, and is waiting for the leader's log.",
  hint:
    'Query another node for the cluster state. ' +
    'If this persists, check that the other nodes can reach its address, and that it can reach the store.',
};

/** Returns at most one problem per code. */
export function findProblems(facts: HealthFacts): Required<HealthProblem>[] {
  // A node that has just joined has no cluster state, not even the voter list.
  const results = votersOf(facts.cluster).all === 0 ? [STARTING] : RULES.flatMap((check) => check(facts));
  return results
    .filter((result) => result !== false)
    .map(({ affected = [], ...problem }) => ({
      severity: HEALTH_CODES[problem.code].severities[0],
      affected,
      count: Math.max(1, affected.length),
      keys: () => affected.map(({ name }) => name),
      ...problem,
    }));
}

/** `mutedUntilOf` returns the end of the mute that covers a problem, or null. */
export function assessHealth(
  facts: HealthFacts,
  mutedUntilOf: (problem: Required<HealthProblem>) => string | null = () => null,
): HealthView {
  const findings = findProblems(facts).map((problem): HealthFinding => {
    const { code, severity, message, hint, count } = problem;
    const affected = problem.affected.slice(0, MAX_AFFECTED);
    const mutedUntil = mutedUntilOf(problem);
    return { code, severity, message, hint, affected, count, ...(mutedUntil !== null && { mutedUntil }) };
  });
  findings.sort(
    (a, b) =>
      Number('mutedUntil' in a) - Number('mutedUntil' in b) ||
      SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity) ||
      CODES.indexOf(a.code) - CODES.indexOf(b.code),
  );
  const worst = findings.find(({ mutedUntil }) => mutedUntil === undefined)?.severity ?? 'note';
  return { status: worst === 'note' ? 'ok' : worst, checkedAt: new Date(facts.nowMs).toISOString(), findings };
}
