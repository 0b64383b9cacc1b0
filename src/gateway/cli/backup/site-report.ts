/** The plan or the result of a site restore, as text. */

import type { ObjectProblems, ObjectRestore } from '../../../api/backups/objects.ts';
import type { RestoredItem } from '../../../api/backups/restore-views.ts';
import type { SiteRestore } from '../../../api/backups/site.ts';
import { plural } from '../../../base/index.ts';
import { table } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';

const lines = (texts: readonly string[]) => texts.map(visible).join('\n');

/** `account` is that of a small restore. */
export function siteRestoreReport(restore: SiteRestore, account: string | undefined): string {
  const { run, clusterId, volumes } = restore;
  const source = run === null ? 'the backups' : `run ${run.id} (${formatTime(run.startedAt)})`;
  return [
    visible(`From ${source} of cluster ${clusterId}:`),
    itemTable(restore),
    ...handleSections(volumes),
    keyReport(restore),
    grantReport(restore),
    lines(notes(restore)),
    lines(conclusion(restore, account)),
  ]
    .filter((section) => section !== '')
    .join('\n\n');
}

/** Lists the volumes that Kubernetes knows by another handle. */
export function handleSections(volumes: readonly RestoredItem[]): string[] {
  const rows = volumes.flatMap(({ name, claim, oldHandle, newHandle }) =>
    claim && newHandle ? [[name, claim, oldHandle, newHandle]] : [],
  );
  if (rows.length === 0) return [];
  return [
    table(['VOLUME', 'CLAIM', 'OLD HANDLE', 'NEW HANDLE'], rows),
    'To give Kubernetes the new handles, see: archipelago kubernetes replacements --help',
  ];
}

function keyReport({ keys }: SiteRestore): string {
  if (keys === undefined) return '';
  const rows = keys.map(({ user, unconfirmed, revoked }) => [
    user,
    unconfirmed.join(', ') || '-',
    revoked.join(', ') || '-',
  ]);
  const isLockedOut = keys.some(({ unconfirmed }) => unconfirmed.length === 0);
  return [
    table(['USER', 'UNCONFIRMED KEYS', 'STILL REVOKED'], rows),
    'Users must repeat each revocation that followed the last backup.',
    ...(isLockedOut ? ['A user without a key gets one with: archipelago account key USER'] : []),
  ].join('\n');
}

function grantReport({ objects }: SiteRestore): string {
  const lists = [objects?.unconfirmedLinks, objects?.unconfirmedGrants].flatMap((list) => list ?? []);
  const entries = lists.flatMap(({ first }) => first).sort((a, b) => a.path.localeCompare(b.path));
  if (entries.length === 0) return '';
  const rows = Array.from(
    Map.groupBy(entries, ({ path }) => path),
    ([path, same]) => [`object:${path}`, same.map(({ problem }) => problem).join(', ')],
  );
  const unlisted = lists.reduce((sum, { count }) => sum + count, 0) - entries.length;
  return [
    table(['PATH', 'UNCONFIRMED ACCESS'], rows),
    ...(unlisted > 0 ? [`and ${unlisted} more`] : []),
    'The owners must review this access, because it may have been revoked after the last backup.',
  ].join('\n');
}

function itemTable({ settings, volumes }: SiteRestore): string {
  const rows = [
    ...settings.map(({ kind, name, state }) => [kind, name, '-', '-', state]),
    ...volumes.map((each) => [
      each.kind,
      each.name,
      formatTime(each.snapshotAt),
      formatSize(each.dataBytes),
      each.state,
    ]),
  ];
  return rows.length === 0 ? '' : table(['KIND', 'NAME', 'TIME', 'DATA', 'STATE'], rows, ['DATA'], ['DATA', 'TIME']);
}

function notes({ settings, volumes, objects, failures, omitted }: SiteRestore): string[] {
  return [
    ...[...settings, ...volumes].flatMap(({ kind, name, problem }) => (problem ? `${kind} '${name}': ${problem}` : [])),
    ...volumes.flatMap(({ kind, name, warnings, lostRanges }) =>
      [...warnings, ...lostRanges.map(({ offset, length }) => `lost ${length} bytes at offset ${offset}`)].map(
        (note) => `${kind} '${name}': ${note}`,
      ),
    ),
    ...(objects === null ? [] : [objects.changed, objects.conflicts, objects.lost].flatMap(problemLines)),
    ...failures,
    ...omitted.map((omission) => `Left out ${omission}.`),
  ];
}

function problemLines({ count, first }: ObjectProblems): string[] {
  const more = count > first.length ? [`and ${count - first.length} more`] : [];
  return [...first.map(({ path, problem }) => `object:${path}: ${problem}`), ...more];
}

function conclusion(restore: SiteRestore, account: string | undefined): string[] {
  const { dryRun, objects, failures } = restore;
  const items = [...restore.volumes, ...restore.settings];
  const amount = (state: string, counts: ObjectRestore['restored'] | undefined, settings = 0) => {
    const kinds = Map.groupBy(
      items.filter((item) => item.state === state),
      ({ kind }) => kind,
    );
    const ofObjects = Object.entries({
      bucket: counts?.buckets,
      object: counts?.objects,
      'old version': counts?.versions,
      'account or bucket setting': settings,
    });
    return [
      ...Array.from(kinds, ([kind, { length }]) => plural(length, kind)),
      ...ofObjects.flatMap(([noun, count]) => (count ? plural(count, noun) : [])),
    ].join(', ');
  };
  const count = (state: string) => items.filter((item) => item.state === state).length;
  const conflicts = count('conflict') + (objects?.conflicts.count ?? 0);
  const failed = count('failed') + (objects?.lost.count ?? 0) + failures.length;
  const done = amount(dryRun ? 'planned' : 'restored', objects?.restored, objects?.addedSettings) || 'nothing';
  const present = amount('present', objects?.present);
  const paused = account === undefined ? 'Restored schedules, lifecycle rules' : 'Lifecycle rules';
  const confirm = `archipelago backup confirm${account === undefined ? '' : ` --account ${account}`}`;
  const reminder =
    done === 'nothing'
      ? restore.ok && `An earlier restore awaits its confirmation. Check the result, then run: ${confirm}`
      : `${paused} and expiry are paused. Check the result, then run: ${confirm}`;
  return [
    dryRun ? `Would restore ${done}. Nothing was changed.` : `Restored ${done}.`,
    present && `Already present: ${present}.`,
    !restore.ok &&
      `${plural(conflicts, 'conflict')} and ${plural(failed, 'failure')}: resolve them, and repeat the command.`,
    restore.needsConfirmation && !dryRun && reminder,
  ].flatMap((line) => line || []);
}
