/** The health rules for the volumes that a promotion has replaced, or cannot replace. */
import type { HealthFacts } from '../facts.ts';
import { argumentOf, namesOf, problemOf, type RuleResults, subjectOf } from '../problem.ts';

export function checkReplacements({ replacedInUse = [], standbyConflicts = [] }: HealthFacts): RuleResults {
  return [
    problemOf('replaced-volume-in-use', 'volume', replacedInUse, (volumes) => ({
      message:
        `${subjectOf('Replaced volume', volumes, 'has')} a client. ` +
        'It gets outdated data, and its writes may have no backup.',
      hint:
        'Stop the client, and give it the successor: generate its definition again, map its device again, or replace ' +
        `its claim. To keep using the old data, run \`archipelago volume accept ${argumentOf(volumes, 'NAME')}\`.`,
    })),
    problemOf('standby-name-conflict', 'volume', standbyConflicts, (volumes) => ({
      message: `A promotion cannot create ${namesOf('volume', volumes)}: another volume or snapshot has the name here.`,
      hint:
        `Free the name with \`archipelago volume rename ${argumentOf(volumes, 'NAME')} NEW-NAME\`, ` +
        'and check with `archipelago standby promote --dry-run`.',
    })),
  ];
}
