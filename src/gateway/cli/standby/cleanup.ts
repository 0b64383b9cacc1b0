/** `archipelago standby cleanup`, and its report. */
import { Option } from 'commander';
import type { Cleanup, Leftover } from '../../../api/standby-cleanup.ts';
import { ArchipelagoError, plural } from '../../../base/index.ts';
import { confirm } from '../../../terminal/confirm.ts';
import { table } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatRetention } from '../../../terminal/times.ts';
import type { LeafCommand } from '../leaf.ts';
import { repeatable } from '../options/repeated-options.ts';
import { interruptible } from '../progress.ts';

export function cleanupCommand(): LeafCommand<{ yes?: true; dryRun?: true; discard?: string[]; iAcceptLoss?: true }> {
  return {
    usage: 'cleanup',
    summary: 'Remove what takeovers, failbacks and drills have left',
    details:
      'It moves replaced volumes with their snapshots, drills and unused replicas to the trash. A standby also ' +
      'removes its superseded volumes, and what it has restored from its primary. Objects and users have no trash, ' +
      'and go only if a backup in the target has them. ' +
      'Whatever was written since its restore, may be a last copy, is protected or has a client stays.',
    options: [
      new Option('--yes', 'do not ask; required without a terminal'),
      new Option('--dry-run', 'list what it would do, and change nothing'),
      repeatable('--discard <volume>', 'remove this leftover with its snapshots, although it was written'),
      new Option('--i-accept-loss', 'needed if --discard names what may be the last copy of some data'),
    ],
    examples: [
      'standby cleanup',
      'standby cleanup --dry-run',
      'standby cleanup --discard db-replaced-3f9c2e81 --i-accept-loss',
    ],
    async run({ api, options: { yes, dryRun, discard, iAcceptLoss: acceptLoss } }) {
      const resultOf = (cleanup: Cleanup) => ({
        json: cleanup,
        text: cleanupText(cleanup),
        exitStatus: cleanup.ok ? 0 : 1,
      });
      if (yes || dryRun) return resultOf(await api('cleanUpStandby', { body: { dryRun, discard, acceptLoss } }));
      if (!process.stdin.isTTY)
        throw new ArchipelagoError('invalid-argument', 'a clean-up removes volumes, objects and users', {
          hint: 'list them with --dry-run, and confirm with --yes',
        });
      const plan = await api('cleanUpStandby', { body: { dryRun: true, discard, acceptLoss } });
      const only = plan.items.flatMap(({ key, state }) => (state === 'planned' ? key : []));
      if (only.length === 0) return resultOf({ ...plan, dryRun: false });
      process.stderr.write(`${sections(plan).join('\n\n')}\n\n`);
      const question = `${actions(plan, 'This moves', 'It deletes').join(' ')} Continue?`;
      if (!(await interruptible('the clean-up', (signal) => confirm(question, signal))))
        throw new ArchipelagoError('cancelled', 'nothing was removed');
      return resultOf(await api('cleanUpStandby', { body: { only, discard, acceptLoss } }));
    },
  };
}

function sections({ items }: Cleanup): string[] {
  const rows = items.map(({ kind, name, origin, bytes, state }) => [
    kind,
    name,
    origin,
    bytes === null ? '-' : formatSize(bytes),
    state,
  ]);
  const notes = items.flatMap(({ kind, name, reason }) =>
    reason === null ? [] : visible(`${kind} '${name}': ${reason}`),
  );
  return [table(['KIND', 'NAME', 'ORIGIN', 'DATA', 'STATE'], rows, ['DATA']), notes.join('\n')].filter(Boolean);
}

function actions({ items, dryRun, retentionMs }: Cleanup, move: string, remove: string): string[] {
  const done = items.filter(({ state }) => state === (dryRun ? 'planned' : 'removed'));
  const count = (kind: Leftover['kind']) => done.filter((item) => item.kind === kind).length;
  const trashed = (['volume', 'snapshot'] as const).flatMap((kind) => (count(kind) ? plural(count(kind), kind) : []));
  const objects = done.reduce((sum, { objects = 0 }) => sum + objects, 0);
  const deleted = [
    count('bucket') > 0 && `${plural(objects, 'unchanged object')} of ${plural(count('bucket'), 'bucket')}`,
    count('account') > 0 && `the users of ${plural(count('account'), 'account')}`,
  ].filter(Boolean);
  return [
    trashed.length > 0 && `${move} ${trashed.join(' and ')} to the trash for ${formatRetention(retentionMs)}.`,
    deleted.length > 0 && `${remove} ${deleted.join(' and ')}, which the backups of their source have.`,
  ].flatMap((line) => line || []);
}

function cleanupText(cleanup: Cleanup): string {
  const { items, dryRun, ok } = cleanup;
  if (items.length === 0) return 'No takeover has left anything.';
  const done = dryRun ? actions(cleanup, 'Would move', 'Would delete') : actions(cleanup, 'Moved', 'Deleted');
  const spared = items.filter(({ state }) => state === 'spared').length;
  const conclusion = [
    ...done,
    spared > 0 && `${dryRun ? 'Would spare' : 'Spared'} ${plural(spared, 'item')}.`,
    dryRun && 'Nothing was changed.',
    !ok && 'Resolve the failures above, and repeat the command.',
  ];
  return [...sections(cleanup), conclusion.filter(Boolean).join('\n')].join('\n\n');
}
