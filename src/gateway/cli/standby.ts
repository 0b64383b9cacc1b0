/** `archipelago standby …`: a cluster that follows the backups of another one. */

import { type Command, Option } from 'commander';
import type { Promotion, StandbyView } from '../../api/standby.ts';
import { ArchipelagoError, plural } from '../../base/index.ts';
import { confirm } from '../../terminal/confirm.ts';
import { sheet, table, warn } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { formatTime } from '../../terminal/times.ts';
import { connectWithTarget, keyFileOption, keyOf } from './backup/options.ts';
import { handleSections } from './backup/site-report.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext, type LeafCommand } from './leaf.ts';
import { parseLabels } from './options/labels.ts';
import { repeatable } from './options/repeated-options.ts';
import { interruptible } from './progress.ts';

export function addStandbyCommands(program: Command, session: CliSession): void {
  const standby = addGroup(program, 'standby', 'Follow the backups of another cluster, and take over its volumes');
  addLeaf(standby, session, followCommand());
  addLeaf(standby, session, {
    usage: 'status',
    summary: 'Show what this cluster follows, its lag and its volumes',
    details: 'The lag is the age of the newest run of which every volume has its data here.',
    examples: ['standby status', 'standby status --json'],
    async run({ api }) {
      const view = await api('standbyStatus');
      return { json: view, text: statusText(view) };
    },
  });
  addLeaf(standby, session, {
    usage: 'sync',
    summary: 'Wait until the standby has applied all that the target has now',
    details: 'It exits with status 1 if the target is unreachable, or if a backup could not be applied.',
    examples: ['standby sync'],
    async run({ api }) {
      const view = await api('syncStandby');
      return { json: view, text: statusText(view), exitStatus: view.problem === null ? 0 : 1 };
    },
  });
  addLeaf<{ suffix: string; label?: string[] }>(standby, session, {
    usage: 'drill',
    summary: 'Clone the volumes of the standby for a test, while it keeps following',
    details:
      'The members of a group show one instant. The clones get the label standby-drill=true, and none of the ' +
      'settings of their volumes. Remove them like any volume.',
    options: [
      new Option('--suffix <text>', 'append this to the name of each volume').default('-drill'),
      repeatable('--label <key=value>', 'only the volumes that have this label at the primary'),
    ],
    examples: ['standby drill', 'standby drill --label vm=db --suffix .monday'],
    async run({ api, options: { suffix, label } }) {
      const drill = await api('drillStandby', { body: { suffix, labels: parseLabels({ ...(label && { label }) }) } });
      const rows = drill.volumes.map(({ name, snapshotAt }) => [name, formatTime(snapshotAt)]);
      return { json: drill, text: table(['VOLUME', 'DATA AS OF'], rows) };
    },
  });
  addLeaf(standby, session, promoteCommand());
  addLeaf<{ removeReplicas?: true }>(standby, session, {
    usage: 'stop',
    summary: 'Stop following',
    details: 'The replicas stay as snapshots, and a later `standby follow` of the same schedule continues from them.',
    options: [new Option('--remove-replicas', 'remove the replicas; their clones stay')],
    examples: ['standby stop', 'standby stop --remove-replicas'],
    async run({ api, options: { removeReplicas } }) {
      const result = await api('stopStandby', { query: { removeReplicas } });
      warn(result.warnings);
      const kept = result.keptReplicas === 0 ? '' : ` Kept ${plural(result.keptReplicas, 'replica')}.`;
      return { json: result, text: `Stopped the standby.${kept}` };
    },
  });
}

function followCommand(): LeafCommand<{ from: string; schedule: string; keyFile?: string; cluster?: string }> {
  return {
    usage: 'follow',
    summary: "Apply each run of another cluster's backup schedule as it appears",
    details:
      'The clusters need no connection to each other. Every voter must be able to read and write the target. The ' +
      'command returns once the cluster has recorded it. It needs feature level 6. See docs/guides/standby.md.',
    options: [
      new Option(
        '--from <target>',
        'the directory or s3://BUCKET/PREFIX to which the schedule writes',
      ).makeOptionMandatory(),
      new Option('--schedule <name>', 'the name of the schedule at the primary').makeOptionMandatory(),
      keyFileOption(),
      new Option('--cluster <id>', 'the primary, if several clusters have such a schedule in the target'),
    ],
    examples: ['standby follow --from s3://backups/site-a --schedule mirror --key-file backup.key'],
    async run(call) {
      const { from: target, schedule, cluster } = call.options;
      const { node, body } = await connectWithTarget(call.client, {
        target,
        schedule,
        cluster,
        ...(await keyOf(call.options.keyFile)),
      });
      const view = await node.request('followStandby', { body });
      warn(view.warnings);
      return {
        json: view,
        text: `Following the schedule '${schedule}'. \`archipelago standby status\` shows the lag.`,
      };
    },
  };
}

interface PromoteOptions {
  yes?: true;
  dryRun?: true;
  sync: boolean;
  run?: string;
  iAcceptLoss?: true;
  force?: true;
  reuse?: string[];
}

function promoteCommand(): LeafCommand<PromoteOptions> {
  return {
    usage: 'promote',
    summary: 'Stop following, and create writable volumes with their names and settings',
    details:
      'It first applies what the target has, unless that is unreachable. It copies no data, and stops no guest at ' +
      'the primary. In a failback, the old volumes keep their data under other names. After a conflict, it exits ' +
      'with status 1, and a repetition creates the remaining volumes.',
    options: [
      new Option('--yes', 'do not ask; required without a terminal'),
      new Option('--dry-run', 'list what it would do, and change nothing'),
      new Option('--no-sync', 'promote what the standby has now, without reading the target'),
      new Option('--run <id>', 'refuse unless this is the applied run, as in a planned switch'),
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
      const current = isFollowing && sync ? await catchUp(call) : view;
      if (isFollowing && !yes) await askToPromote(current);
      const result = await call.api('promoteStandby', { body: { dryRun, run, acceptLoss, force, reuse } });
      if (isFollowing && current.problem)
        result.warnings.push(`the target may have newer backups: ${current.problem.message}`);
      warn(result.warnings);
      return { json: result, text: promotionText(result), exitStatus: result.ok ? 0 : 1 };
    },
  };
}

function catchUp({ api, asJson }: CommandContext<PromoteOptions>): Promise<StandbyView> {
  if (!asJson) process.stderr.write('Applying what the target has; --no-sync skips that.\n');
  return api('syncStandby');
}

async function askToPromote(view: StandbyView): Promise<void> {
  process.stderr.write(`${sheet(summaryOf(view))}\n\n`);
  const question = `The guests at the primary must have stopped. Promote ${plural(view.volumes.length, 'volume')}?`;
  if (!(await interruptible('the promotion', (signal) => confirm(question, signal))))
    throw new ArchipelagoError('cancelled', 'the standby was not promoted');
}

function summaryOf(view: StandbyView): [string, string][] {
  const { state, target, schedule, sourceClusterId, appliedRun, appliedRunAt, lagSeconds, problem, promotion } = view;
  const rows = {
    state: promotion ? `promoted at ${formatTime(promotion.promotedAt)}` : state + (view.lagging ? ', lagging' : ''),
    target,
    schedule: `${schedule} of ${sourceClusterId ? `cluster ${sourceClusterId}` : 'a cluster that has no run yet'}`,
    'applied run': appliedRun ? `${appliedRun} of ${formatTime(appliedRunAt!)}` : 'none yet',
    'pending run': view.pendingRun,
    lag: lagSeconds !== null && (lagSeconds < 120 ? `${lagSeconds} s` : `${Math.round(lagSeconds / 60)} min`),
    'in the target': promotion && (promotion.recorded ? 'recorded' : 'not recorded yet'),
    'without a backup': promotion && plural(promotion.volumesWithoutBackup, 'volume'),
    problem: problem && problem.message + (problem.hint ? `; ${problem.hint}` : ''),
  };
  return Object.entries(rows).flatMap(([key, value]) => (value ? [[key, value] as [string, string]] : []));
}

function statusText(view: StandbyView): string {
  if (view.state === 'none') return 'This cluster is not a standby. See: archipelago standby follow --help';
  const pending = view.volumes.filter(({ promoted }) => !promoted);
  const rows = pending.map(({ name, size, snapshotAt, snapshot }) => [
    name,
    formatSize(size),
    formatTime(snapshotAt),
    snapshot,
  ]);
  const volumes = rows.length === 0 ? [] : [table(['VOLUME', 'SIZE', 'DATA AS OF', 'REPLICA'], rows, ['SIZE'])];
  return [sheet(summaryOf(view)), ...volumes].join('\n\n');
}

function promotionText({ ok, dryRun, volumes, resumedSchedules }: Promotion): string {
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
  const sections = [rows.length > 0 ? table(['VOLUME', 'DATA AS OF', 'STATE'], rows) : '', ...handleSections(volumes)];
  return [...sections, ...[notes, conclusion].map((lines) => lines.map(visible).join('\n'))]
    .filter(Boolean)
    .join('\n\n');
}
