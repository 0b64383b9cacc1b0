/** `archipelago standby promote`, and its report. */
import { Option } from 'commander';
import type { Promotion, StandbyView } from '../../../api/standby.ts';
import { ArchipelagoError, plural } from '../../../base/index.ts';
import { confirm } from '../../../terminal/confirm.ts';
import { sheet, table, warn } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';
import { handleSections } from '../backup/site-report.ts';
import type { CommandContext, LeafCommand } from '../leaf.ts';
import { repeatable } from '../options/repeated-options.ts';
import { interruptible } from '../progress.ts';
import { replacementSections } from '../volumes/replacement-report.ts';
import { summaryOf } from './status.ts';

interface PromoteOptions {
  yes?: true;
  dryRun?: true;
  sync: boolean;
  run?: string;
  iAcceptLoss?: true;
  force?: true;
  reuse?: string[];
}

export function promoteCommand(): LeafCommand<PromoteOptions> {
  return {
    usage: 'promote',
    summary: 'Stop following, and create writable volumes with their names and settings',
    details:
      'It first applies what the target has, unless that is unreachable. Without --run, it omits a volume whose ' +
      'first copy takes long, and names it. It copies no data, and stops no guest at ' +
      'the primary. In a failback, the old volumes keep their data under other names, and refuse writers. It ' +
      'lists the definitions, devices and claims that need an update. After a conflict, it exits with status 1, ' +
      'and a repetition creates the remaining volumes.',
    options: [
      new Option('--yes', 'do not ask; required without a terminal'),
      new Option('--dry-run', 'list what it would do, and change nothing'),
      new Option('--no-sync', 'promote what the standby has now, without reading the target'),
      new Option('--run <id>', 'refuse unless the standby has the data of this run, which `schedule run` has printed'),
      new Option('--i-accept-loss', 'promote although the standby has not applied a whole run'),
      new Option('--force', 'take names that are reserved for the former clients of replaced volumes'),
      repeatable('--reuse <account>', 'the account with this name has the same tenant here'),
    ],
    examples: ['standby promote', 'standby promote --dry-run', 'standby promote --yes --run 3f9c2e81d04b675a'],
    async run(call) {
      const { yes, dryRun, sync, run, iAcceptLoss: acceptLoss, force, reuse } = call.options;
      const view = await call.api('standbyStatus');
      const isFollowing = view.state === 'following' && !dryRun;
      if (isFollowing && !yes && !process.stdin.isTTY)
        throw new ArchipelagoError('invalid-argument', 'a promotion ends the following for good', {
          hint: 'confirm it with --yes',
        });
      const current = isFollowing && sync ? await catchUp(call, view) : view;
      if (isFollowing && !yes) await askToPromote(current);
      const result = await call.api('promoteStandby', { body: { dryRun, run, acceptLoss, force, reuse } });
      if (isFollowing && current.problem)
        result.warnings.push(`the target may have newer backups: ${current.problem.message}`);
      warn(result.warnings);
      return { json: result, text: promotionText(result), exitStatus: result.ok ? 0 : 1 };
    },
  };
}

function catchUp({ api, asJson, options }: CommandContext<PromoteOptions>, view: StandbyView): Promise<StandbyView> {
  if (!asJson) process.stderr.write('Applying what the target has; --no-sync skips that.\n');
  // Without a whole run, the promotion would be refused.
  const mayOmit = options.run === undefined && (view.appliedRun !== null || options.iAcceptLoss);
  return api('syncStandby', { query: mayOmit ? { skipFirstCopies: true } : {} });
}

async function askToPromote(view: StandbyView): Promise<void> {
  process.stderr.write(`${sheet(summaryOf(view))}\n\n`);
  warn(view.warnings);
  const question = `The guests at the primary must have stopped. Promote ${plural(view.volumes.length, 'volume')}?`;
  if (!(await interruptible('the promotion', (signal) => confirm(question, signal))))
    throw new ArchipelagoError('cancelled', 'the standby was not promoted');
}

function promotionText(promotion: Promotion): string {
  const { ok, dryRun, volumes, resumedSchedules } = promotion;
  const rows = volumes.map(({ name, snapshotAt, state }) => [
    name,
    formatTime(snapshotAt),
    state === 'restored' ? 'promoted' : state,
  ]);
  const notes = volumes.flatMap(({ name, problem, warnings }) =>
    [problem ?? [], warnings].flat().map((note) => `volume '${name}': ${note}`),
  );
  const count = plural(volumes.filter(({ state }) => state === (dryRun ? 'planned' : 'restored')).length, 'volume');
  const conclusion = [
    dryRun ? `Would promote ${count}. Nothing was changed.` : `Promoted ${count}.`,
    ...resumedSchedules.map((name) => `${dryRun ? 'Would resume' : 'Resumed'} the schedule ${name}.`),
    ...(ok ? [] : ['Resolve the problems above, and repeat the command.']),
    ...(ok && !dryRun && resumedSchedules.length === 0
      ? ['Back them up next: archipelago schedule create --help']
      : []),
  ];
  const sections = [
    rows.length > 0 ? table(['VOLUME', 'DATA AS OF', 'STATE'], rows) : '',
    ...replacementSections(promotion),
    ...handleSections(volumes),
  ];
  return [...sections, ...[notes, conclusion].map((lines) => lines.map(visible).join('\n'))]
    .filter(Boolean)
    .join('\n\n');
}
