/** `archipelago trash …`, `volume protect` and `volume unprotect`. */
import { type Command, Option } from 'commander';
import type { TrashEntryView, TrashView } from '../../../api/admin.ts';
import type { AdminRequest } from '../../../api/client/client.ts';
import { isNoLimit } from '../../../api/text/quantities.ts';
import { MAX_TRASH_PAGE } from '../../../api/volumes/trash.ts';
import { quotePadded } from '../../../base/index.ts';
import { sheet, table, warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { formatRetention, formatTime } from '../../../terminal/times.ts';
import { listFiltered } from '../filtered-lists.ts';
import { withJobProgress } from '../jobs.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { parseDuration } from '../options/durations.ts';
import { repeatable } from '../options/repeated-options.ts';
import { checkedName, forceNameOption } from '../options/volume-names.ts';
import { removeEach } from '../removals.ts';
import { allocatedText, entriesText, labelsText, volumeLine } from '../views.ts';

const GC_NOTE = 'Garbage collection frees the space.';

export function addTrashCommands(program: Command, session: CliSession): void {
  const trash = addGroup(program, 'trash', 'Restore removed volumes and snapshots');
  addEntryCommands(trash, session);
  addLeaf(trash, session, {
    usage: 'empty',
    summary: 'Remove everything in the trash permanently',
    details: 'Also works on a full store. `trash status` shows how much space it frees.',
    examples: ['trash empty'],
    async run({ api }) {
      const view = await api('emptyTrash');
      const text = view.purged === 0 ? 'The trash is empty.' : `Purged ${entriesText(view.purged)}. ${GC_NOTE}`;
      return { json: view, text };
    },
  });
  addLeaf(trash, session, {
    usage: 'status',
    summary: 'Show the retention, and measure what emptying the trash frees',
    details: 'Blocks that other volumes, snapshots or objects use are not counted. The command reads all maps.',
    examples: ['trash status', 'trash status --json'],
    async run(call) {
      const status = await call.api('trashStatus');
      const usage = await withJobProgress('Measuring', call, { kind: 'usage', target: null }, call.api('trashUsage'));
      const text = sheet([
        ['retention', formatRetention(status.retentionMs)],
        ['entries', String(status.entries)],
        ['emptying frees', formatSize(usage.reclaimableBytes)],
        ...(usage.note === null ? [] : [['inexact', usage.note] as const]),
      ]);
      return { json: { ...status, ...usage }, text };
    },
  });
  addLeaf(trash, session, {
    usage: 'retention [duration]',
    summary: 'Show or set how long removed volumes and snapshots can be restored',
    details:
      'The duration (12h, 1w) is at most 3650d. With 0, none or off, removals are permanent. A change ' +
      'applies to later removals: entries that are in the trash keep their expiry.',
    examples: ['trash retention', 'trash retention 24h', 'trash retention off'],
    async run({ args: [duration], api }) {
      if (duration === undefined) {
        const view = await api('trashStatus');
        return { json: view, text: retentionLine(view) };
      }
      const retentionMs = isNoLimit(duration) ? 0 : parseDuration(duration, 'the retention');
      const view = await api('setTrashRetention', { body: { retentionMs } });
      const kept = view.entries === 0 ? '' : ` The expiry of ${entriesText(view.entries)} in the trash is unchanged.`;
      return { json: view, text: retentionLine(view) + kept };
    },
  });
}

function addEntryCommands(trash: Command, session: CliSession): void {
  addLeaf<{ search?: string[] }>(trash, session, {
    usage: 'ls',
    summary: 'List the volumes and snapshots in the trash, the last removed first',
    options: [repeatable('--search <text>', 'list only entries with this text in their name or a label value')],
    examples: ['trash ls', 'trash ls --search web --json'],
    async run({ options: { search }, api }) {
      const entries = await listFiltered({ search }, undefined, (filters) => listEntries(api, filters.search));
      if (entries.length > 0) return { json: entries, text: trashTable(entries) };
      if (search !== undefined) return { json: entries, text: 'No matching entries.' };
      return { json: entries, text: `The trash is empty. ${retentionLine(await api('trashStatus'))}` };
    },
  });
  addLeaf<{ as?: string; force?: true }>(trash, session, {
    usage: 'restore <name>',
    summary: 'Restore a volume or snapshot with its data, id and labels',
    details:
      'A restore never overwrites: if the name is in use again, choose another with --as. If several entries have ' +
      'the name, select one as id:N.',
    options: [new Option('--as <name>', 'restore it under this name'), forceNameOption()],
    examples: ['trash restore disk1', 'trash restore id:42 --as disk1-old'],
    async run({ args, options, api }) {
      const body = { ...(options.as !== undefined && { name: checkedName(options.as) }), force: options.force };
      const view = await api('restoreFromTrash', { name: checkedName(args[0]!), body });
      return { json: view, text: volumeLine('Restored', view) };
    },
  });
  addLeaf(trash, session, {
    usage: 'rm <name...>',
    summary: 'Remove volumes or snapshots from the trash permanently',
    examples: ['trash rm disk1', 'trash rm id:42 id:43'],
    async run(call) {
      for (const name of call.rest) checkedName(name);
      return removeEach(call, async (name) => {
        const view = await call.api('purgeFromTrash', { name });
        return { json: view, text: `${volumeLine('Purged', view)} ${GC_NOTE}` };
      });
    },
  });
}

export function addProtectCommands(volume: Command, session: CliSession): void {
  addLeaf(volume, session, {
    usage: 'protect <volume>',
    summary: 'Protect a volume or snapshot against removal, revert and shrinking',
    details: 'Clients can still write to the volume. Its snapshots and clones do not inherit the protection.',
    examples: ['volume protect database'],
    async run({ args, api }) {
      const view = await api('protectVolume', { name: checkedName(args[0]!) });
      warn(view.warnings);
      return { json: view, text: volumeLine('Protected', view) };
    },
  });
  addLeaf(volume, session, {
    usage: 'unprotect <volume>',
    summary: 'End the protection of a volume or snapshot',
    examples: ['volume unprotect database'],
    async run({ args, api }) {
      const view = await api('unprotectVolume', { name: checkedName(args[0]!) });
      return { json: view, text: volumeLine('Unprotected', view) };
    },
  });
}

async function listEntries(api: AdminRequest, search: string[] | undefined): Promise<TrashEntryView[]> {
  const entries: TrashEntryView[] = [];
  for (;;) {
    const last = entries.at(-1);
    const after = last && `${last.removedAt}/${last.id}`;
    const page = await api('listTrash', { query: { search, limit: MAX_TRASH_PAGE, after } });
    entries.push(...page);
    if (page.length < MAX_TRASH_PAGE) return entries;
  }
}

function retentionLine({ retentionMs }: TrashView): string {
  return retentionMs === 0
    ? 'The retention is off: removals are permanent.'
    : `Removed volumes and snapshots can be restored for ${formatRetention(retentionMs)}.`;
}

function trashTable(entries: readonly TrashEntryView[]): string {
  const rows = entries.map((entry) => [
    quotePadded(entry.name),
    entry.id,
    entry.kind,
    formatSize(entry.size),
    allocatedText(entry, formatSize),
    formatTime(entry.removedAt),
    entry.expiresAt === null ? 'never' : formatTime(entry.expiresAt),
    labelsText(entry) || '-',
  ]);
  const header = ['NAME', 'ID', 'KIND', 'SIZE', 'ALLOCATED', 'REMOVED', 'EXPIRES', 'LABELS'];
  return table(
    header,
    rows,
    ['ID', 'SIZE', 'ALLOCATED'],
    ['EXPIRES', 'KIND', 'SIZE', 'REMOVED', 'LABELS', 'ALLOCATED'],
  );
}
