/** `archipelago objects …`: checking and repairing the object index. */

import { type Command, Option } from 'commander';
import type { IndexCheckView } from '../../../api/admin.ts';
import { plural } from '../../../base/index.ts';
import { table } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { withProgress } from '../progress.ts';
import { addBucketClassCommand } from './class.ts';
import { addObjectFileCommands } from './files.ts';
import { describeSuspects } from './suspect-manifests.ts';
import { addTrashCommands } from './trash.ts';
import { addUsageCommand } from './usage.ts';

/** `--json` lists up to 100. */
const SHOWN_PROBLEMS = 10;
const ADVICE = [
  'Nothing was changed. If the store is only incomplete, or you have a backup of the missing ' +
    'data, restore it and check again.',
  'Otherwise, `archipelago objects repair --i-accept-loss` discards the damaged parts permanently.',
].join('\n');

export function addObjectCommands(program: Command, session: CliSession): void {
  const objects = addGroup(program, 'objects', 'List, copy, move, delete and restore objects; check their index');
  addObjectFileCommands(objects, session);
  addTrashCommands(objects, session);
  addUsageCommand(objects, session);
  addBucketClassCommand(objects, session);
  addLeaf(objects, session, {
    usage: 'check',
    summary: 'Verify the object index in the store',
    details:
      "Reads the index's log and every page, and cross-checks buckets, counts, snapshot references and expiry " +
      'keys against the object records. It does not read object data. Clients are served during the check. On ' +
      'damage it prints the lost key ranges and exits with status 1. It also lists the dynamic manifests whose ' +
      'writers may not read their segments; those do not change the exit status.',
    examples: ['objects check', 'objects check --json'],
    async run(call) {
      const view = await withRecords('Checking', call, call.api('checkObjects'));
      return { json: view, text: report(view, false) + describeSuspects(view), exitStatus: view.ok ? 0 : 1 };
    },
  });
  addLeaf<{ iAcceptLoss?: true }>(objects, session, {
    usage: 'repair',
    summary: 'Discard the damaged parts of the object index and rebuild the rest',
    details:
      'Drops only records that are provably missing or corrupt, and prints the lost key ranges. Only account admins ' +
      'keep access to a bucket whose ACLs are lost, unless it has a policy. Object requests wait while a damaged ' +
      'index is rewritten. Without --i-accept-loss it changes nothing, and exits with status 1 on damage.',
    options: [
      new Option('--i-accept-loss', 'perform the repair; garbage collection then deletes the data of the lost objects'),
    ],
    examples: ['objects repair', 'objects repair --i-accept-loss'],
    async run(call) {
      const acceptLoss = call.options.iAcceptLoss === true;
      const view = await withRecords('Repairing', call, call.api('repairObjects', { body: { acceptLoss } }));
      return { json: view, text: report(view, acceptLoss), exitStatus: view.ok || view.repaired ? 0 : 1 };
    },
  });
}

function withRecords<View>(title: string, call: CommandContext<object>, work: Promise<View>): Promise<View> {
  const poll = () => call.api('objectsProgress');
  return withProgress(title, call, work, poll, (records) => `${records} records`);
}

function report(view: IndexCheckView, hasAccepted: boolean): string {
  const { ok, repaired, objects, pages, doubt } = view;
  const size = `${plural(objects, 'object')} in ${plural(pages, 'page')}`;
  const mark = hasAccepted ? 'The mark was removed.' : '`archipelago objects repair --i-accept-loss` removes the mark.';
  const doubts = doubt === null ? [] : [`A recovery marked the index as doubtful: ${visible(doubt)}. ${mark}`];
  if (ok) return [`The object index is intact: ${size}.`, ...doubts].join('\n');
  const problems = listed(view.problems.slice(0, SHOWN_PROBLEMS), view.problemCount);
  return [
    `The object index ${repaired ? 'had' : 'has'} ${plural(view.problemCount, 'problem')}:\n${problems}`,
    ...losses(view),
    ...doubts,
    repaired ? `The object index is repaired, and has ${plural(objects, 'object')}.` : ADVICE,
  ].join('\n\n');
}

function losses({ repaired, lost, lostRecords, journalLost, ownerOnly, ownerOnlyCount }: IndexCheckView): string[] {
  const parts: string[] = [];
  if (lost.length > 0) {
    const rows = lost.map(({ kind, from, to }) => [
      kind,
      from ?? '(first)',
      to === null ? '(end)' : to === from ? '(only this one)' : to,
    ]);
    const count = lostRecords === 0 ? '' : ` (up to ${plural(lostRecords, 'record')})`;
    parts.push(
      `Lost key ranges${count}; changes in the journal survive:\n` +
        `${table(['RECORDS', 'FROM', 'UP TO, NOT INCLUDING'], rows)}`,
    );
  }
  if (journalLost) {
    const memory = repaired
      ? ''
      : '\nAn index owner that has been running since before the damage still has them in memory, and a repair ' +
        'keeps them: do not restart that node.';
    parts.push(
      'Changes since the last checkpoint may be lost, for any name: ' +
        `uploads, deletions and changes of access rules.${memory}`,
    );
  }
  if (ownerOnlyCount > 0) {
    parts.push(
      `These lost their metadata and access rules, and ${repaired ? 'are now' : 'would become'} owner-only:\n` +
        `${listed(ownerOnly, ownerOnlyCount)}\nA bucket policy that has survived still applies.`,
    );
  }
  return parts.length > 0 ? parts : [`${repaired ? 'Nothing was' : 'Nothing would be'} lost.`];
}

function listed(lines: readonly string[], count: number): string {
  const more = count > lines.length ? [`and ${count - lines.length} more`] : [];
  return [...lines.map(visible), ...more].map((line) => `  ${line}`).join('\n');
}
