/** The health rules for a standby, and for a primary whose standby was promoted. */
import { plural, shortList } from '../../../base/index.ts';
import type { StandbySummary } from '../../standby.ts';
import { describeBehind } from '../../text/late-groups.ts';
import type { HealthFacts } from '../facts.ts';
import { argumentOf, problemOf, type RuleResults, sentenceOf, subjectOf } from '../problem.ts';

export function checkStandby({ standby, schedules, cluster, dormantScheduleIds = [] }: HealthFacts): RuleResults {
  const all = schedules === 'failed' ? [] : schedules;
  const superseded = all.filter(({ id, supersededBy }) => supersededBy && !dormantScheduleIds.includes(id));
  return [
    problemOf('schedule-superseded', 'schedule', superseded, (_, { supersededBy }) => ({
      message:
        `${subjectOf('Schedule', superseded, 'is')} paused, because cluster ${supersededBy!.clusterId} has promoted ` +
        'its standby. The volumes here are outdated, and what guests write to them has no backup.',
      hint:
        'Stop the guests here, and fail back with `archipelago standby follow`. To keep these volumes instead, run ' +
        `\`archipelago schedule resume ${argumentOf(superseded, 'NAME')} --force\`.`,
    })),
    ...(standby?.state === 'following' ? checkFollowing(standby) : []),
    // A directory cannot have classes.
    cluster.store.kind === 'rados' && checkClasses(standby?.missingClasses ?? []),
    standby !== undefined && checkPromotion(standby),
  ];
}

function checkFollowing(summary: StandbySummary): RuleResults {
  const { schedule, problem, lagging, appliedRunAt, behind, sourceClusterId } = summary;
  return [
    problem !== null && {
      code: 'standby-failing',
      message: `The standby cannot apply the runs of schedule ${schedule}. Cause: ${problem.message}.`,
      hint: `${sentenceOf(problem.hint ?? "find the cause in the leader's log")} The standby then continues by itself.`,
    },
    summary.exposesSource === true && {
      code: 'standby-unencrypted',
      message: `The standby keeps the data of an encrypted cluster's schedule ${schedule} in a plain store.`,
      hint:
        'Replace it with a cluster that was created with --key-file, and erase this store. To accept it, repeat ' +
        '`archipelago standby follow` with --allow-plain.',
    },
    lagging && {
      code: 'standby-lagging',
      message:
        (appliedRunAt === null
          ? `The standby has not applied a whole run of schedule ${schedule} yet.`
          : `The standby has applied no whole run of schedule ${schedule} since that of ${appliedRunAt}.`) +
        (behind ? ` ${describeBehind(behind)}.${behind.othersCurrent ? ' All others are up to date.' : ''}` : ''),
      hint:
        sourceClusterId === null
          ? 'The target has no run of that name. Run the schedule at the primary, or repeat ' +
            '`archipelago standby follow`.'
          : "Check `archipelago standby status` here, and the schedule's target and runs at the primary.",
    },
  ];
}

function checkClasses(missing: readonly string[]): RuleResults[number] {
  return (
    missing.length > 0 && {
      code: 'standby-class-missing',
      message:
        `The standby lacks the storage ${missing.length === 1 ? 'class' : 'classes'} ` +
        `${shortList(missing)}, and keeps ` +
        "the followed volumes of that class in the class 'default'.",
      hint: `Run \`archipelago class create ${missing[0]} --pool POOL\`. New data and promoted volumes then use it.`,
      keys: () => [...missing],
    }
  );
}

function checkPromotion({ promotion, problem }: StandbySummary): RuleResults[number] {
  if (promotion === null) return false;
  const { pendingVolumes, volumesWithoutBackup, recorded } = promotion;
  const lacks = [
    pendingVolumes > 0 && [
      'volumes',
      `It has not created ${plural(pendingVolumes, 'volume')}.`,
      'Repeat `archipelago standby promote`.',
    ],
    volumesWithoutBackup > 0 && [
      'backups',
      `It has left ${plural(volumesWithoutBackup, 'volume')} without a backup.`,
      'Create a backup schedule, and run it.',
    ],
    !recorded && [
      'record',
      `The target has no record of it${problem ? '' : ' yet'}, so a returning primary would continue.`,
      problem ? 'Make the target reachable.' : 'The leader is writing that record.',
    ],
  ].filter((lack) => lack !== false);
  const cause = problem && !recorded ? ` Cause: ${problem.message}.` : '';
  return (
    lacks.length > 0 && {
      code: 'promotion-unfinished',
      message: `The promotion of the standby is not finished. ${lacks.map(([, message]) => message).join(' ')}${cause}`,
      hint: lacks.map(([, , hint]) => hint).join(' '),
      keys: () => lacks.map(([key]) => key!),
    }
  );
}
