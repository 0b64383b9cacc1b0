/** `archipelago volume du`: what uses the space in the store. */
import { type Command, Option } from 'commander';
import type { StoreUsageView, UsageTotalView, UsageView } from '../../../api/admin.ts';
import { parseRowLimit } from '../../../api/text/arguments.ts';
import { ArchipelagoError, quotePadded } from '../../../base/index.ts';
import { printDiagnostic, type Result, table } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { listFiltered } from '../filtered-lists.ts';
import { withJobProgress } from '../jobs.ts';
import { addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { splitLabel } from '../options/labels.ts';
import { repeatable } from '../options/repeated-options.ts';
import { warnOfUnknownAccounts } from '../options/unknown-accounts.ts';
import { checkedName } from '../options/volume-names.ts';

/** Further requests of one command use the newest scan: that of the first request, or a later one. */
const ANY_AGE_MS = 86_400_000;
const MAX_LIMIT = 999_999;
const MAX_WARNINGS = 10;

interface UsageOptions {
  by?: string;
  label?: string[];
  account?: string[];
  limit?: string;
  store?: true;
}

type Figures = UsageView | UsageTotalView;

export function addUsageCommand(volume: Command, session: CliSession): void {
  addLeaf<UsageOptions>(volume, session, {
    usage: 'du [name]',
    summary: 'Show the space that each volume and snapshot uses alone, and what it shares',
    details:
      'EXCLUSIVE is what its permanent removal frees. SHARED is what other volumes, snapshots or objects use ' +
      'too. With --by, a row shows what removing its whole group frees, which can be more than the sum of the ' +
      'separate figures. The snapshots that backups and exports take count with their volume. The command reads all ' +
      'maps, and changes nothing.',
    options: [
      repeatable('--label <key=value>', 'only those with this label'),
      repeatable('--account <name>', 'only those of this account'),
      new Option('--by <grouping>', 'show totals by `account` or by `label:KEY`').conflicts(['label', 'account']),
      new Option('--limit <count>', 'only the rows with the most exclusive bytes'),
      new Option('--store', "show only the store's total and its parts").conflicts(['label', 'account', 'by', 'limit']),
    ],
    examples: ['volume du', 'volume du disk1@monday --json', 'volume du --by account', 'volume du --by label:team'],
    run: showUsage,
  });
}

async function showUsage(call: CommandContext<UsageOptions>): Promise<Result> {
  const { args, options, api, asJson } = call;
  const measure = <View>(work: Promise<View>) =>
    withJobProgress('Measuring', call, { kind: 'usage', target: args[0] ?? null }, work);
  const { by, label, account } = options;
  const name = args[0] === undefined ? undefined : checkedName(args[0]);
  if (name !== undefined && (by !== undefined || options.store))
    throw new ArchipelagoError('invalid-argument', `${by === undefined ? '--store' : '--by'} covers all volumes`, {
      hint: 'omit the name',
    });
  label?.forEach(splitLabel);
  const limit = parseRowLimit(options.limit, MAX_LIMIT);
  if (by !== undefined) {
    const totals = await measure(api('usageTotals', { query: { by, limit } }));
    warn(totals, asJson);
    return { json: totals, text: totalsTable(by, totals) };
  }
  const showsStore = options.store || (!asJson && [name, label, account].every((filter) => filter === undefined));
  const store = showsStore ? await measure(api('storeUsage')) : null;
  if (options.store && store !== null) {
    warn([store], asJson);
    return { json: store, text: storeTable(store) };
  }
  let maxAgeMs = store === null ? undefined : ANY_AGE_MS;
  const volumes = await listFiltered({ name, label, account }, limit, async (filters, rows) => {
    const views = await measure(api('volumeUsage', { query: { ...filters, limit: rows, maxAgeMs } }));
    maxAgeMs = ANY_AGE_MS;
    return views;
  });
  await warnOfUnknownAccounts(call, call.options.account);
  warn(store === null ? volumes : [...volumes, store], asJson);
  return { json: volumes, text: [usageTable(volumes), ...(store === null ? [] : [storeTable(store)])].join('\n\n') };
}

function warn(rows: readonly { readonly note: string | null }[], asJson: boolean): void {
  const notes = asJson ? [] : [...new Set(rows.flatMap(({ note }) => note ?? []))];
  for (const note of notes.slice(0, MAX_WARNINGS)) printDiagnostic(`warning: ${visible(note)}`, 'warn');
}

function cellsOf({ exclusiveBytes, sharedBytes, accuracy }: Figures): string[] {
  if (exclusiveBytes === null || sharedBytes === null) return ['unknown', 'unknown'];
  const [exclusive, shared] =
    accuracy === 'upper-bound' ? ['<=', '>='] : accuracy === 'outdated' ? ['~', '~'] : ['', ''];
  return [exclusive + formatSize(exclusiveBytes), shared + formatSize(sharedBytes)];
}

function usageTable(volumes: readonly UsageView[]): string {
  if (volumes.length === 0) return 'No volumes or snapshots.';
  const rows = volumes.map((view) => [quotePadded(view.name), view.kind, formatSize(view.size), ...cellsOf(view)]);
  return table(
    ['NAME', 'KIND', 'SIZE', 'EXCLUSIVE', 'SHARED'],
    rows,
    ['SIZE', 'EXCLUSIVE', 'SHARED'],
    ['SIZE', 'KIND'],
  );
}

function totalsTable(by: string, totals: readonly UsageTotalView[]): string {
  if (totals.length === 0) return 'No volumes or snapshots.';
  const rows = totals.map((view) => [quotePadded(view.name ?? '(none)'), String(view.volumes), ...cellsOf(view)]);
  const numbers = ['VOLUMES', 'EXCLUSIVE', 'SHARED'];
  return table([by === 'account' ? 'ACCOUNT' : 'VALUE', ...numbers], rows, numbers);
}

function storeTable(store: StoreUsageView): string {
  const parts = [
    ['exclusive to one volume or snapshot', store.exclusiveBytes],
    ['shared, counted once', store.sharedBytes],
    ['objects only', store.objectBytes],
    ...(store.trashBytes > 0 ? [['trash only', store.trashBytes] as const] : []),
    ['unreferenced, awaiting GC', store.unreferencedBytes],
    ['total', store.totalBytes],
  ] as const;
  return table(
    ['STORE', 'USED'],
    parts.map(([part, bytes]) => [part, formatSize(bytes)]),
    ['USED'],
  );
}
