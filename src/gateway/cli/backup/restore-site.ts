/** `archipelago backup restore` for a whole site, an account, a bucket, a folder or an object. */
import { Option } from 'commander';
import { parseScope } from '../../../backup/site/scope.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import type { Result } from '../../../terminal/output.ts';
import { warn } from '../../../terminal/output.ts';
import type { CommandContext } from '../leaf.ts';
import { checkedClass } from '../options/classes.ts';
import { parseTime } from '../options/durations.ts';
import { parseLabels } from '../options/labels.ts';
import { repeatable } from '../options/repeated-options.ts';
import { type FromOptions, OBJECT } from './options.ts';
import { runOnTarget } from './runner.ts';
import { siteRestoreReport } from './site-report.ts';

export interface SiteRestoreOptions extends FromOptions {
  all?: true;
  account?: string;
  label?: string[];
  at?: string;
  run?: string;
  cluster?: string;
  recursive?: true;
  versionId?: string;
  reuse?: string[];
  dryRun?: true;
  allowPlain?: true;
  class?: string;
  withAccess?: true;
  withRevokedAccess?: true;
  replaceOlder?: true;
  iAcceptLoss?: true;
}

export const siteRestoreOptions = () =>
  [
    new Option('--all', 'restore the whole site'),
    repeatable('--label <key=value>', 'with --all: only the volumes with this label, and their snapshots'),
    new Option('--at <time>', 'restore the state or listed run of this time, such as 2026-01-31T12:00:00Z'),
    new Option('--run <id>', 'restore from this run (default: the newest backups)'),
    new Option('--cluster <id>', 'the backed-up cluster, if the target has several'),
    new Option('--recursive', 'restore a folder with all its objects'),
    new Option('--version-id <id>', 'only this version of an object'),
    repeatable('--reuse <account>', "give the account's data to the present tenant of its name"),
    new Option('--with-revoked-access', 'like --with-access, but also restore grants that may have been revoked'),
    new Option('--replace-older', 'like --with-access, but also replace the older copies of an earlier restore'),
    new Option('--dry-run', 'print the plan, and change nothing'),
  ].map((option) => option.helpGroup('Sites, accounts and objects:'));

/** Returns false for the restore of a volume or a group, and then refuses the options that it would ignore. */
export function isSiteRestore(
  { args: [first], options }: CommandContext<SiteRestoreOptions>,
  hasGroup: boolean,
): boolean {
  const isSelected = first === undefined ? options.account !== undefined : first.startsWith(OBJECT);
  if (!hasGroup && (options.all || isSelected)) return true;
  const stray = siteRestoreOptions().find((option) => option.attributeName() in options);
  if (stray === undefined) return false;
  throw new ArchipelagoError('invalid-argument', `${stray.long} does not apply to the restore of one volume or group`);
}

export async function runSiteRestore(call: CommandContext<SiteRestoreOptions>): Promise<Result> {
  const { all, account, label, at, run, cluster, versionId, reuse, dryRun, iAcceptLoss } = call.options;
  const { recursive, withRevokedAccess, replaceOlder, withAccess = withRevokedAccess ?? replaceOlder } = call.options;
  const [path, newPath] = call.args.map(pathOf);
  const selection = { all, account, path, newPath, recursive, versionId, labels: label && parseLabels({ label }) };
  const source = { at: at === undefined ? undefined : parseTime(at, '--at'), run, cluster };
  const access = { reuse, withAccess, withRevokedAccess, allowPlain: call.options.allowPlain };
  const handling = { class: checkedClass(call.options.class), replaceOlder, dryRun, acceptLoss: iAcceptLoss };
  const request = { ...selection, ...source, ...access, ...handling };
  parseScope(request);
  const result = await runOnTarget(call, call.options.from, 'restoreSite', request, dryRun ? 'Planning' : 'Restoring');
  warn(result.warnings);
  return {
    json: result,
    text: siteRestoreReport(result, account ?? path?.split('/')[1]),
    exitStatus: result.ok ? 0 : 1,
  };
}

function pathOf(argument: string | undefined): string | undefined {
  if (argument === undefined || argument.startsWith(OBJECT)) return argument?.slice(OBJECT.length);
  throw new ArchipelagoError('invalid-argument', `unexpected argument '${argument}'`, {
    hint: '--all takes no arguments, and a path has the form object:/ACCOUNT[/BUCKET[/NAME]]',
  });
}
