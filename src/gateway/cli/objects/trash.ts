/** The `archipelago objects` commands for the trash of a bucket. Their implementations are imported lazily. */
import { type Command, Option } from 'commander';
import { ArchipelagoError, type Clock, plural } from '../../../base/index.ts';
import { ignoreCodes, warningFor } from '../../../object-client/failures.ts';
import {
  formatLocation,
  isObjectLocation,
  type ObjectLocation,
  parseLocation,
} from '../../../object-client/location.ts';
import type { Trash, TrashStatus } from '../../../object-client/objects/trash.ts';
import { type Result, table } from '../../../terminal/output.ts';
import { formatSize, sizeWithUnit } from '../../../terminal/sizes.ts';
import { quoted, visible } from '../../../terminal/text.ts';
import { formatRetention, formatTime } from '../../../terminal/times.ts';
import { addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { parseDuration, parseTime } from '../options/durations.ts';
import { interruptible, progressOf } from '../progress.ts';
import { CREDENTIALS, connected } from './session.ts';

const SHOWN_PATHS = 10;

export function addTrashCommands(objects: Command, session: CliSession): void {
  addRetentionCommand(objects, session);
  addRestoreCommand(objects, session);
  addEmptyCommand(objects, session);
}

function addRetentionCommand(objects: Command, session: CliSession): void {
  addLeaf<{ yes?: true }>(objects, session, {
    usage: 'trash <bucket> [retention]',
    summary: 'Show or set how long a bucket keeps deleted and overwritten objects',
    details:
      'The retention is a duration, or off. It enables versioning, and counts from the deletion or overwrite. The ' +
      `trash counts towards the quota. Turning it off deletes nothing. ${CREDENTIALS}`,
    options: [new Option('--yes', 'confirm that a new or shorter retention also deletes existing old versions')],
    local: true,
    examples: ['objects trash object:/demo/plans 30d', 'objects trash object:/demo/plans'],
    run({ args: [given = '', retention], options, clock }) {
      const location = parseLocation(given);
      if (location.name !== '')
        throw new ArchipelagoError('invalid-argument', `${given} is not a bucket`, {
          hint: 'a retention applies to a whole bucket; `archipelago objects rm` puts objects into the trash',
        });
      const seconds = retention === undefined ? undefined : parseRetention(retention);
      const path = formatLocation(location);
      return withTrash(clock, location, async (trash, signal) => {
        if (seconds && (await trash.container.isCreatable())) await trash.container.create();
        if (seconds !== undefined && !(await trash.setRetention(seconds, options.yes === true))) {
          const effect = `each will be deleted permanently ${retention} after its deletion or overwrite`;
          await askToConfirm(`${path} has old versions; ${effect}`, signal);
          await trash.setRetention(seconds, true);
        }
        const { horizon: _, ...status } = await trash.status();
        const warnings = await segmentWarnings(trash, status.retentionSeconds).catch(
          unchecked('the trash of the segments'),
        );
        const text = [describeStatus(visible(path), status), ...warnings].join('\n');
        return { json: { path, ...status, warnings }, text };
      });
    },
  });
}

interface RestoreFlags {
  recursive?: true;
  at?: string;
  deletion?: string;
  to?: string;
  expose?: true;
  keepAccess?: boolean;
}

function addRestoreCommand(objects: Command, session: CliSession): void {
  addLeaf<RestoreFlags>(objects, session, {
    usage: 'restore <path>',
    summary: 'Restore deleted objects, or the objects of a point in time',
    details:
      'A restore deletes nothing: newer objects stay, and replaced content becomes an old version. Shares and ' +
      'links return with their objects, and an object that would gain a reader is skipped. ' +
      `After an interruption, run the command again. ${CREDENTIALS}`,
    options: [
      new Option('-r, --recursive', 'include all objects below the path'),
      new Option('--at <time>', 'restore what existed then, also after an overwrite or a rename; local without a zone'),
      new Option('--deletion <id>', 'restore only what this deletion of `objects ls --deleted` removed').conflicts(
        'at',
      ),
      new Option('--to <name>', 'with --deletion: restore one object under this name in its bucket').conflicts(
        'recursive',
      ),
      new Option('--keep-access', 'return the shares and links that the deletion has ended (the default)'),
      new Option('--no-keep-access', 'leave those shares and links ended'),
      new Option('--expose', 'also restore the objects that are skipped because they would gain readers'),
    ],
    local: true,
    examples: [
      'objects restore object:/demo/plans/budget.ods',
      "objects restore object:/demo/plans/2026 --recursive --at '2026-01-31 12:00'",
      'objects restore object:/demo/plans/budget.ods --deletion d41f0c7a9e2b5d83c --to budget-old.ods',
    ],
    async run(call) {
      const { options, clock } = call;
      const location = parseLocation(call.args[0]!);
      const at = options.at === undefined ? undefined : parseTime(options.at, '--at');
      const { deletion, to } = options;
      if (to !== undefined && deletion === undefined)
        throw new ArchipelagoError('invalid-argument', '--to needs --deletion', {
          hint: '`archipelago objects ls --deleted` shows the deletion of each object',
        });
      const flags = { deletion, isRecursive: options.recursive === true, mayExpose: options.expose === true, at };
      return withTrash(clock, location, async (trash) => {
        const name = to === undefined ? undefined : await resolveNewName(trash, location, to);
        const { restored, returned, widened, changed } = await counting('Restoring', call, (onProgress) =>
          trash.restore({ ...flags, to: name, keepsAccess: options.keepAccess !== false, onProgress }),
        );
        const warnings = await restoreWarnings(trash, at, clock).catch(unchecked('the retention'));
        if (at === undefined && deletion === undefined)
          warnings.push(...(await takenNameWarnings(trash, location, flags.isRecursive).catch(unchecked('the trash'))));
        if (returned > 0)
          warnings.push(`The ended access to ${plural(returned, 'path')} has returned; see \`archipelago share ls\`.`);
        if (widened > 0 && !options.expose)
          warnings.push(`${plural(widened, 'object')} may have more readers than before.`);
        const summary = restored === 0 ? 'Nothing to restore.' : `Restored ${plural(restored, 'object')}.`;
        const lines = [summary, ...listed('Changed during the restore, and left alone:', changed), ...warnings];
        return { json: { restored, changed, warnings }, text: lines.join('\n') };
      });
    },
  });
}

/** `to` is a name in the bucket, or a whole path. As for `objects cp`, a final slash means a folder. */
async function resolveNewName({ container }: Trash, from: ObjectLocation, to: string): Promise<string> {
  const bucket = formatLocation({ ...from, name: '' });
  const target = parseLocation(isObjectLocation(to) ? to : `${bucket}/${to.replace(/^\/+/, '')}`);
  if (formatLocation({ ...target, name: '' }) !== bucket)
    throw new ArchipelagoError('invalid-argument', `--to must be in ${bucket}`, {
      hint: 'restore the object there, and then move it with `archipelago objects mv`',
    });
  const name = target.isFolder ? `${target.name && `${target.name}/`}${from.name.split('/').at(-1)}` : target.name;
  if (await container.hasObjects(`${name}/`))
    throw new ArchipelagoError('conflict', `${container.describe(name)} is a folder`, {
      hint: 'end --to with a slash to restore the object into that folder',
    });
  return name;
}

function addEmptyCommand(objects: Command, session: CliSession): void {
  addLeaf<{ yes?: true; allVersions?: true }>(objects, session, {
    usage: 'empty-trash <path>',
    summary: 'Permanently delete what is in the trash at or below a path',
    details:
      'Deletes all versions of the objects that `objects ls --deleted` lists, and the segments of large ones. Locked ' +
      `versions stay, and so does what is deleted after the command has started. ${CREDENTIALS}`,
    options: [
      new Option('--all-versions', 'also delete the old versions of existing and moved objects'),
      new Option('--yes', 'do not ask; required without a terminal'),
    ],
    local: true,
    examples: ['objects empty-trash object:/demo/plans', 'objects empty-trash object:/demo/plans/2019 --yes'],
    run(call) {
      const location = parseLocation(call.args[0]!);
      const hasAllVersions = call.options.allVersions === true;
      return withTrash(call.clock, location, async (trash, signal) => {
        const { horizon } = await trash.status();
        const what = hasAllVersions ? 'all old versions and deleted objects' : 'the deleted objects';
        if (!call.options.yes) await askToConfirm(`${formatLocation(location)} will permanently lose ${what}`, signal);
        const result = await counting('Emptying', call, (onProgress) =>
          trash.empty(horizon, hasAllVersions, onProgress),
        );
        const { trashBytes } = await trash.status();
        const hint = hasAllVersions ? '' : '; see --all-versions';
        const rest = `The bucket keeps ${sizeWithUnit(trashBytes)} of old versions${hint}.`;
        const lines = [
          `Deleted ${plural(result.deleted, 'version')}, and freed ${sizeWithUnit(result.freedBytes)}.`,
          ...listed('Object lock protects:', result.locked),
          ...(result.largeObjects > 0 ? [describeSegments(result.largeObjects)] : []),
          ...(trashBytes > 0 && location.name === '' ? [rest] : []),
        ];
        return { json: { ...result, trashBytes }, text: lines.join('\n') };
      });
    },
  });
}

const describeSegments = (count: number) =>
  `The segments of ${plural(count, 'large object')} stay, because other objects may need them.`;

export async function listDeleted(clock: Clock, location: ObjectLocation, isShallow: boolean): Promise<Result> {
  const views = await withTrash(clock, location, (trash) => trash.list(isShallow));
  const newestFirst = views.toSorted((a, b) => (b.deletedAt ?? '').localeCompare(a.deletedAt ?? ''));
  const rows = newestFirst.map(({ name, bytes, deletedAt = '', expiresAt = '', deletionId = '' }) => [
    name,
    bytes === undefined ? 'folder' : bytes === null ? '' : formatSize(bytes),
    formatTime(deletedAt),
    formatTime(expiresAt ?? 'never'),
    deletionId,
  ]);
  const header = ['NAME', 'SIZE', 'DELETED', 'EXPIRES', 'DELETION'];
  return { json: views, text: rows.length === 0 ? 'No deleted objects.' : table(header, rows, ['SIZE']) };
}

async function withTrash<Value>(
  clock: Clock,
  location: ObjectLocation,
  work: (trash: Trash, signal: AbortSignal) => Promise<Value>,
): Promise<Value> {
  const client = await import('../../../object-client/objects/trash.ts');
  return interruptible('the command', (signal) =>
    connected(clock, (gateway) => work(new client.Trash(gateway, location), signal), signal),
  );
}

function counting<Value>(
  title: string,
  { clock, asJson }: CommandContext<object>,
  work: (onProgress: (count: number) => void) => Promise<Value>,
): Promise<Value> {
  const progress = progressOf(title, clock, asJson ? 'none' : 'bar', String);
  return work((count) => progress.update(count, null)).finally(progress.stop);
}

async function askToConfirm(consequence: string, signal: AbortSignal): Promise<void> {
  const { confirm } = await import('../../../terminal/confirm.ts');
  const isTerminal = process.stdin.isTTY && process.stderr.isTTY;
  if (isTerminal && (await confirm(`${visible(consequence)}. Continue?`, signal))) return;
  throw new ArchipelagoError('conflict', `not confirmed: ${consequence}`, {
    hint: 'nothing was changed; pass --yes to confirm',
  });
}

/** Returns seconds, or null for off. */
function parseRetention(text: string): number | null {
  if (text === 'off') return null;
  const seconds = /^[a-z]+$/.test(text) ? 0 : Math.ceil(parseDuration(text, 'retention') / 1000);
  if (seconds > 0) return seconds;
  throw new ArchipelagoError('invalid-argument', `'${text}' is not a retention`, {
    hint: 'give a duration such as 30d, or off; `archipelago objects empty-trash` empties the trash',
  });
}

const unchecked = (subject: string) => (error: unknown) => [visible(warningFor(subject)(error))];

async function segmentWarnings(trash: Trash, seconds: number | null): Promise<string[]> {
  const path = seconds && (await trash.findUnprotectedSegments(seconds));
  if (!seconds || !path) return [];
  const command = `archipelago objects trash ${visible(quoted(path))} ${formatRetention(seconds * 1000)}`;
  return [`Swift's large objects have their data in another bucket. To keep it as long, run \`${command}\`.`];
}

/** A restore cannot report the versions that no longer exist. */
async function restoreWarnings(trash: Trash, at: string | undefined, clock: Clock): Promise<string[]> {
  // The restore has succeeded, even if a policy hides the retention.
  const status = await trash.status().catch(ignoreCodes('forbidden'));
  if (status?.versioning === 'off') return ['The bucket has no trash. `archipelago objects trash` turns it on.'];
  if (at === undefined || !status?.retentionSeconds) return [];
  const isCovered = Date.parse(at) >= clock.wallMs() - status.retentionSeconds * 1000;
  return isCovered ? [] : ['That time is beyond the retention, so some of its versions may have expired.'];
}

/** A plain restore leaves the deleted objects whose names have another object. */
async function takenNameWarnings(trash: Trash, { name }: ObjectLocation, isRecursive: boolean): Promise<string[]> {
  const deleted = (await trash.list(!isRecursive).catch(ignoreCodes('forbidden'))) ?? [];
  const count = deleted.filter((each) => (isRecursive ? !each.name.endsWith('/') : each.name === name)).length;
  if (count === 0) return [];
  return [
    `The trash still has ${plural(count, 'object')} whose name is in use. To restore one, find it with ` +
      '`archipelago objects ls --deleted`, and pass `--deletion ID --to NAME`.',
  ];
}

function describeStatus(path: string, status: Omit<TrashStatus, 'horizon'>): string {
  const { retentionSeconds, versioning, lifecycleRules, paused, trashBytes } = status;
  const lines = [
    retentionSeconds === null
      ? `The trash of ${path} is off.`
      : `${path} keeps deleted and overwritten objects for ${formatRetention(retentionSeconds * 1000)}.`,
    retentionSeconds === null &&
      versioning === 'on' &&
      'Versioning is on, so old versions stay until you delete them. `archipelago objects versioning` turns it off.',
    trashBytes > 0 && `Deleted objects and old versions take ${sizeWithUnit(trashBytes)}.`,
    lifecycleRules.length > 0 &&
      `These lifecycle rules also delete old versions: ${visible(lifecycleRules.join(', '))}.`,
    paused && 'Nothing expires until the operator has confirmed the restore of this bucket from a backup.',
  ];
  return lines.filter(Boolean).join('\n');
}

function listed(title: string, paths: readonly string[]): string[] {
  const more = paths.length > SHOWN_PATHS ? [`and ${paths.length - SHOWN_PATHS} more`] : [];
  const lines = [...paths.slice(0, SHOWN_PATHS), ...more].map((line) => `  ${visible(line)}`);
  return paths.length === 0 ? [] : [title, ...lines];
}
