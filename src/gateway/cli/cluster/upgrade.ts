/** `archipelago cluster upgrade`. */
import { type Command, Option } from 'commander';
import type { ClusterView, Output } from '../../../api/admin.ts';
import type { AdminRequest } from '../../../api/client/client.ts';
import { describeExempted } from '../../../api/text/many-writers.ts';
import { describeChanges } from '../../../api/text/upgrade-changes.ts';
import { ArchipelagoError, FEATURES, supports } from '../../../base/index.ts';
import { confirm } from '../../../terminal/confirm.ts';
import { printDiagnostic, warn } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { wrap } from '../../../terminal/wrap.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { checkedName } from '../options/volume-names.ts';
import { upgradeReport } from '../views.ts';

interface Flags {
  finish?: true;
  manyWriters?: string[];
  allowPlain?: true;
  yes?: true;
}

/** `plan` is null if there is nothing to check, or with a warning if the check is impossible. */
interface Survey {
  readonly plan: Output<'upgradePlan'> | null;
  readonly warnings: string[];
}

export function addUpgrade(cluster: Command, session: CliSession): void {
  addLeaf<Flags>(cluster, session, {
    usage: 'upgrade',
    summary: 'Show the progress of a rolling upgrade, or finish it',
    details:
      'Upgrade and restart one node at a time. ' +
      'Nodes of two consecutive versions work together, and the cluster can be downgraded until you run --finish. ' +
      'The command lists the changed defaults that affect this cluster, each with its step, and what it could not ' +
      'check. --finish prints that list first, on standard error, and then asks for confirmation on a terminal. ' +
      'It allows many writers for the volumes with several attached clients that have written. In an encrypted ' +
      'cluster, it is refused while a schedule has a plain target, unless you pass --allow-plain.',
    options: [
      new Option('--finish', 'raise the feature level to enable new features; this cannot be undone'),
      new Option('--many-writers <volume...>', 'with --finish, also allow many writers for these volumes'),
      new Option('--allow-plain', 'with --finish, let the schedules of an encrypted cluster keep their plain targets'),
      new Option('--yes', 'with --finish, do not ask on a terminal'),
    ],
    examples: ['cluster upgrade', 'cluster upgrade --finish', 'cluster upgrade --finish --many-writers ocfs2 gfs2'],
    async run({ options, api }) {
      const { finish, allowPlain, yes } = options;
      const manyWriters = options.manyWriters?.map((name) => checkedName(name));
      const stray = (manyWriters && '--many-writers') || (allowPlain && '--allow-plain') || (yes && '--yes');
      if (stray && !finish) throw new ArchipelagoError('invalid-argument', `${stray} needs --finish`);
      const view = await api('clusterStatus');
      const { plan, warnings } = await survey(api, view);
      warn(warnings);
      if (!finish) {
        const nodes = view.nodes.map(({ name, up, version }) => ({ name, up, version }));
        const { level, latestLevel, waitsFor } = view;
        return {
          json: { level, latestLevel, nodes, waitsFor, ...plan, warnings },
          text: upgradeReport(view) + (plan ? `\n\n${describeChanges(plan.changes, wrap)}` : ''),
        };
      }
      if (plan) printDiagnostic(`${describeChanges(plan.changes, wrap)}\n`, 'warn');
      if (!yes && (plan?.changes.length || warnings.length > 0)) await confirmOnTerminal(view);
      const result = await api('finishUpgrade', manyWriters || allowPlain ? { body: { manyWriters, allowPlain } } : {});
      warn(result.warnings);
      const lines = [
        `The cluster is at feature level ${result.level}. It can no longer be downgraded.`,
        ...describeExempted(result.manyWriters),
      ];
      const all = [...warnings, ...(result.warnings ?? [])];
      return {
        json: { ...result, ...(plan && { changes: plan.changes }), ...(all.length > 0 && { warnings: all }) },
        text: lines.map((line) => visible(line)).join('\n'),
      };
    },
  });
}

/** A failed check does not prevent the upgrade, which may be the remedy. */
async function survey(api: AdminRequest, { level, latestLevel, waitsFor }: ClusterView): Promise<Survey> {
  const unchecked = (cause: string) => ({
    plan: null,
    warnings: [`the changed defaults that affect this cluster are unknown: ${cause}`],
  });
  if (waitsFor || level !== FEATURES.oneWriter - 1) return { plan: null, warnings: [] };
  if (!supports(latestLevel, 'oneWriter')) return unchecked('this node runs 0.7.0; repeat this at an upgraded one');
  try {
    return { plan: await api('upgradePlan'), warnings: [] };
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || error.code === 'cancelled') throw error;
    return unchecked(error.message);
  }
}

/** A script cannot answer, and those for version 0.7.0 have no --yes. */
async function confirmOnTerminal({ latestLevel }: ClusterView): Promise<void> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return;
  const question = `Raise the feature level to ${latestLevel}? This cannot be undone.`;
  if (!(await confirm(question, new AbortController().signal)))
    throw new ArchipelagoError('cancelled', 'the feature level is unchanged');
}
