/** `archipelago backup ls object:PATH`. */
import { Option } from 'commander';
import {
  type BackedUpEntry,
  MAX_LISTED_ENTRIES,
  type ObjectListingRequest,
} from '../../../api/backups/backed-up-objects.ts';
import { parseRowLimit } from '../../../api/text/arguments.ts';
import { type Result, table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';
import type { CommandContext } from '../leaf.ts';
import { parseTime } from '../options/durations.ts';
import type { FromOptions } from './options.ts';
import { runOnTarget } from './runner.ts';

const DEFAULT_LIMIT = 100_000;
/** The output is one string. */
const MAX_LIMIT = 1_000_000;

export interface ObjectListOptions extends FromOptions {
  folders?: true;
  recursive?: true;
  versions?: true;
  limit?: string;
  at?: string;
  run?: string;
  cluster?: string;
  iAcceptLoss?: true;
}

export const objectListOptions = () =>
  [
    new Option('--folders', 'show each folder as one line, without its objects'),
    new Option('--recursive', 'list the objects of all buckets, in place of accounts or buckets'),
    new Option('--versions', 'include old versions and delete markers'),
    new Option('--limit <count>', `stop after this many lines (default: ${DEFAULT_LIMIT})`),
    new Option('--at <time>', 'list the last run up to this time, such as 2026-01-31T12:00:00Z').conflicts('run'),
    new Option('--run <id>', 'list this run (default: the newest)'),
    new Option('--cluster <id>', 'the backed-up cluster, if the target has several'),
    new Option('--i-accept-loss', 'list an older run if the newest may be unreadable'),
  ].map((option) => option.helpGroup('Objects:'));

export async function runObjectListing(call: CommandContext<ObjectListOptions>, path: string): Promise<Result> {
  const { from, folders = false, recursive = false, versions = false, at, run, cluster } = call.options;
  const acceptLoss = call.options.iAcceptLoss === true;
  const wanted = parseRowLimit(call.options.limit ?? String(DEFAULT_LIMIT), MAX_LIMIT) ?? MAX_LIMIT;
  const [entries, warnings] = [[] as BackedUpEntry[], new Set<string>()];
  let position: Pick<ObjectListingRequest, 'at' | 'run' | 'after'> = {
    at: at === undefined ? undefined : parseTime(at, '--at'),
    run,
  };
  let isDamaged = false;
  do {
    const limit = Math.min(wanted - entries.length, MAX_LISTED_ENTRIES);
    const request = { path, folders, recursive, versions, cluster, acceptLoss, limit, ...position };
    const page = await runOnTarget(call, from, 'listObjects', request, 'Listing');
    for (const entry of page.entries) entries.push(entry);
    for (const warning of page.warnings) warnings.add(warning);
    for (const each of page.damaged.first) warnings.add(`${each.path}: ${each.problem}`);
    isDamaged ||= page.damaged.count > 0;
    // A run that starts meanwhile must not supply the later pages.
    position = { run: page.run.id, after: page.next ?? undefined };
  } while (position.after !== undefined && entries.length < wanted);
  if (position.after !== undefined) warnings.add('the backup has more entries; use a longer prefix, or raise --limit');
  warn([...warnings]);
  const empty = `Run ${position.run} has no ${isDamaged ? 'readable ' : ''}objects in ${visible(path)}.`;
  return { json: entries, text: entries.length ? entryTable(entries, versions) : empty, exitStatus: Number(isDamaged) };
}

function entryTable(entries: readonly BackedUpEntry[], hasVersions: boolean): string {
  const details = ['SIZE', 'MODIFIED', ...(hasVersions ? ['VERSION', 'STATE'] : [])];
  const header = ['PATH', ...(entries.some(({ kind }) => kind === 'object') ? details : [])];
  const rows = entries.map((entry) => [`object:${entry.path}`, ...detailsOf(entry)].slice(0, header.length));
  return table(header, rows, ['SIZE'], ['SIZE', 'MODIFIED']);
}

function detailsOf(entry: BackedUpEntry): string[] {
  if (entry.kind !== 'object') return ['-', '-', '-', '-'];
  const { size, modifiedAt, versionId, isLatest, isDeleteMarker } = entry;
  const state = isDeleteMarker ? 'delete marker' : isLatest ? 'current' : 'old';
  return [size === null || isDeleteMarker ? '-' : formatSize(size), formatTime(modifiedAt), versionId, state];
}
