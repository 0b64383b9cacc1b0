/** The health rules for missing facts: a check that has not run must not count as passed. */
import type { NodeView } from '../../cluster.ts';
import type { HealthFacts } from '../facts.ts';
import { affectedOf, listOf, namesOf, type RuleResults } from '../problem.ts';
import { spaceOf } from './probe.ts';

type Gap = 'failed' | 'unsupported';

/** Returns why a node has reported no probes or workers. */
const gapOf = (node: NodeView | undefined): Gap => (/^0\.[0-4]\./.test(node?.version ?? '') ? 'unsupported' : 'failed');

export function checkGaps(facts: HealthFacts): RuleResults {
  const [failed, unsupported] = [missingChecks(facts, 'failed'), missingChecks(facts, 'unsupported')];
  return [
    failed.affected.length > 0 && {
      code: 'check-failed',
      message: `These could not be checked: ${failed.text}.`,
      hint: 'Fix the other findings first. If there are none, check the load and the logs of the nodes.',
      affected: failed.affected,
    },
    unsupported.affected.length > 0 && {
      code: 'check-unsupported',
      message: `Older versions do not report these: ${unsupported.text}.`,
      hint: 'Upgrade all nodes, and run `archipelago cluster upgrade --finish`.',
      affected: unsupported.affected,
    },
  ];
}

function missingChecks(facts: HealthFacts, gap: Gap) {
  const { cluster, leader } = facts;
  const leaderNode = cluster.nodes.find(({ name }) => name === cluster.leader);
  const outcomes = {
    volumes: facts.summary,
    scrub: facts.scrub,
    schedules: facts.schedules,
    'garbage collection': facts.gc,
    'leader workers': typeof leader === 'string' ? leader : (leader.workers ?? gapOf(leaderNode)),
    'recent changes': (!cluster.quorum || facts.isLagging) && 'failed',
    'free space': spaceOf(cluster) ?? 'failed',
  };
  const checks = Object.entries(outcomes).flatMap(([name, outcome]) => (outcome === gap ? { name } : []));
  const nodes = cluster.nodes.filter((node) => node.up && node.probes === undefined && gapOf(node) === gap);
  const parts = [
    ...(checks.length === 0 ? [] : [listOf(checks)]),
    ...(nodes.length === 0 ? [] : [`the processes, links, I/O and certificates of ${namesOf('node', nodes)}`]),
  ];
  return { text: parts.join('; '), affected: [...affectedOf('check', checks), ...affectedOf('node', nodes)] };
}
