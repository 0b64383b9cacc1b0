/** The health rules for missing facts: a check that has not run must not count as passed. */
import type { HealthFacts } from '../facts.ts';
import { affectedOf, listOf, namesOf, type RuleResults } from '../problem.ts';
import { spaceOf } from './probe.ts';

/** Without a manager no class is measured, which has a finding of its own. */
function hasUnmeasuredClass({ store: { classes = [], availableBytes } }: HealthFacts['cluster']): boolean {
  return Boolean(availableBytes) && classes.some((each) => each.availableBytes === null && !each.lost);
}

export function checkGaps(facts: HealthFacts): RuleResults {
  const { cluster, leader } = facts;
  const isMissing = {
    volumes: facts.summary === 'failed',
    scrub: facts.scrub === 'failed',
    schedules: facts.schedules === 'failed',
    'garbage collection': facts.gc === 'failed',
    'leader workers': leader === 'failed' || leader.workers === undefined,
    'recent changes': !cluster.quorum || facts.isLagging,
    'free space': spaceOf(cluster) === null || hasUnmeasuredClass(cluster),
  };
  const checks = Object.entries(isMissing).flatMap(([name, missing]) => (missing ? { name } : []));
  const nodes = cluster.nodes.filter((node) => node.up && node.probes === undefined);
  const parts = [
    ...(checks.length === 0 ? [] : [listOf(checks)]),
    ...(nodes.length === 0 ? [] : [`the processes, links, I/O and certificates of ${namesOf('node', nodes)}`]),
  ];
  return [
    parts.length > 0 && {
      code: 'check-failed',
      message: `These could not be checked: ${parts.join('; ')}.`,
      hint: 'Fix the other findings first. If there are none, check the load and the logs of the nodes.',
      affected: [...affectedOf('check', checks), ...affectedOf('node', nodes)],
    },
  ];
}
