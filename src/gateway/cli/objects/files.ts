/** The `archipelago objects` commands of tenants. Their implementations are imported lazily. */
import { type Command, Option } from 'commander';
import { ArchipelagoError, plural } from '../../../base/index.ts';
import { parseListedLocation, parseLocation } from '../../../object-client/location.ts';
import type { ChangeOptions } from '../../../object-client/objects/change.ts';
import type { ContainerView, ObjectView } from '../../../object-client/objects/list.ts';
import type { ClientSession } from '../../../object-client/session.ts';
import { table } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { formatTime } from '../../../terminal/times.ts';
import { addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { interruptible, progressOf } from '../progress.ts';
import { removeEach } from '../removals.ts';
import { CREDENTIALS, connected } from './session.ts';
import { listDeleted } from './trash.ts';
import { usageFooter } from './usage.ts';

interface ChangeFlags {
  expose?: true;
  recursive?: true;
  versionId?: string;
  yes?: true;
}

const DESTINATION =
  'An object goes into the destination if that is a bucket or ends with a slash, and a folder stands for its ' +
  'content. Hidden objects stay hidden, or the command fails.';

const recursiveOption = () => new Option('-r, --recursive', 'include all objects below the path');
const exposeOption = () => new Option('--expose', 'let hidden objects gain the readers of the destination');
const versionOption = (description: string) => new Option('--version-id <id>', description).conflicts('recursive');

export function addObjectFileCommands(objects: Command, session: CliSession): void {
  addListCommand(objects, session);
  addChangeCommands(objects, session);
  addVersioningCommand(objects, session);
}

function addListCommand(objects: Command, session: CliSession): void {
  addLeaf<{ versions?: true; shallow?: true; deleted?: true }>(objects, session, {
    usage: 'ls [path]',
    summary: 'List the objects at or below a path, or the buckets of an account',
    details: `The path is object:/ACCOUNT[/BUCKET[/NAME]], and by default your account. ${CREDENTIALS}`,
    options: [
      new Option('--versions', 'also list old versions and delete markers, newest first'),
      new Option('--deleted', 'list only the deleted objects that can be restored').conflicts('versions'),
      new Option('--shallow', 'list subfolders instead of their content'),
    ],
    local: true,
    examples: [
      'objects ls object:/demo',
      'objects ls object:/demo/photos --shallow',
      'objects ls object:/demo/plans/budget.ods --versions',
      'objects ls object:/demo/plans --deleted',
    ],
    async run({ args: [path = ''], options, clock }) {
      const { listContainers, listObjects } = await import('../../../object-client/objects/list.ts');
      const [hasVersions, isShallow] = [options.versions === true, options.shallow === true];
      if (options.deleted) return listDeleted(clock, parseLocation(path), isShallow);
      const account = /^object:\/([^/]+)\/?$/.exec(path)?.[1];
      if ((path === '' || account !== undefined) && !hasVersions) {
        return connected(clock, async (gateway) => {
          const name = account ?? gateway.account;
          const views = await listContainers(gateway, name);
          return { json: views, text: options.json ? '' : containerTable(views) + (await usageFooter(gateway, name)) };
        });
      }
      const location = parseListedLocation(path);
      const views = await connected(clock, (gateway) => listObjects(gateway, location, { hasVersions, isShallow }));
      return { json: views, text: options.json ? '' : objectTable(views, hasVersions) };
    },
  });
}

function addChangeCommands(objects: Command, session: CliSession): void {
  addLeaf<ChangeFlags>(objects, session, {
    usage: 'cp <from> <to>',
    summary: 'Copy objects on the server, or restore a version',
    details:
      `${DESTINATION} Copies replace the objects of the destination, and do not expire. ` +
      `To undo a deletion or an overwrite, copy an old version to its own path. ${CREDENTIALS}`,
    options: [recursiveOption(), versionOption('copy this version of the object'), exposeOption()],
    local: true,
    examples: [
      'objects cp object:/demo/images/debian.raw object:/demo/archive',
      'objects cp object:/demo/plans/a.ods object:/demo/plans/a.ods --version-id 17',
    ],
    async run(call) {
      const copied = await copy(call, false);
      return { json: { copied }, text: `Copied ${plural(copied, 'object')}.` };
    },
  });
  addLeaf<ChangeFlags>(objects, session, {
    usage: 'mv <from> <to>',
    summary: 'Move or rename an object or a folder on the server',
    details:
      `${DESTINATION} Each object moves atomically. Old versions stay under the old name. ` +
      "Within the account, an account admin's move carries shares and links. " +
      'A move into a folder replaces no file with other content, unless the bucket keeps versions. ' +
      `Repeat an interrupted move to finish it. ${CREDENTIALS}`,
    options: [
      recursiveOption().hideHelp(),
      exposeOption(),
      new Option('--yes', 'replace the files of the destination that have the same names'),
    ],
    local: true,
    examples: ['objects mv object:/demo/photos/new object:/demo/photos/2026'],
    async run(call) {
      const notices: string[] = [];
      const moved = await copy(call, true, (notice) => notices.push(notice));
      return { json: { moved }, text: [`Moved ${plural(moved, 'object')}.`, ...notices].join('\n') };
    },
  });
  addLeaf<ChangeFlags>(objects, session, {
    usage: 'rm <path...>',
    summary: 'Delete objects, folders or a version',
    details:
      'Only a bucket with a trash or versioning can undo this. The shares and links of the path end, until it is ' +
      `restored. The bucket itself stays. ${CREDENTIALS}`,
    options: [recursiveOption(), versionOption('permanently delete this version or delete marker')],
    local: true,
    examples: ['objects rm object:/demo/images/old.raw', 'objects rm object:/demo/photos/2019 --recursive'],
    async run(call) {
      for (const path of call.rest) parseListedLocation(path);
      if (call.rest.length > 1 && call.options.versionId !== undefined)
        throw new ArchipelagoError('invalid-argument', '--version-id names a version of one object', {
          hint: 'give one path',
        });
      const { removeObjects } = await import('../../../object-client/objects/change.ts');
      return removeEach(call, async (path) => {
        const location = parseListedLocation(path);
        const deleted = await change('Deleting', call, (gateway, options) => removeObjects(gateway, location, options));
        const text = `Deleted ${plural(deleted, call.options.versionId ? 'version' : 'object')}.`;
        return call.rest.length === 1
          ? { json: { deleted }, text }
          : { json: { path, deleted }, text: `${visible(path)}: ${text}` };
      });
    },
  });
}

function addVersioningCommand(objects: Command, session: CliSession): void {
  addLeaf(objects, session, {
    usage: 'versioning <bucket> [state]',
    summary: 'Show or set whether a bucket keeps replaced and deleted objects',
    details:
      'The state is on or off. Old versions count towards the quota, ' +
      `and stay until you delete them, unless the bucket has a trash. ${CREDENTIALS}`,
    local: true,
    examples: ['objects versioning object:/demo/plans on'],
    async run({ args: [given = '', state], clock }) {
      const location = parseLocation(given);
      if (location.name !== '') throw new ArchipelagoError('invalid-argument', `${given} is not a bucket`);
      if (state !== undefined && state !== 'on' && state !== 'off')
        throw new ArchipelagoError('invalid-argument', `the state '${state}' is neither on nor off`);
      const { Container } = await import('../../../object-client/container.ts');
      return connected(clock, async (gateway) => {
        const container = new Container(gateway, location.account, location.container);
        if (state === 'on' && (await container.isCreatable())) await container.create();
        if (state !== undefined) await container.setVersioning(state === 'on');
        const [path, versioning] = [container.describe(), await container.getVersioning()];
        return { json: { path, versioning }, text: `Versioning of ${visible(path)} is ${versioning}.` };
      });
    },
  });
}

async function copy(
  call: CommandContext<ChangeFlags>,
  isMove: boolean,
  onNotice?: (notice: string) => void,
): Promise<number> {
  const local = call.args.find((path) => !path.startsWith('object:'));
  if (local !== undefined)
    throw new ArchipelagoError('invalid-argument', `'${local}' is not an object path`, {
      hint: 'use the form object:/ACCOUNT/BUCKET[/NAME]; `archipelago sync` uploads and downloads local files',
    });
  const [from, to] = [parseLocation(call.args[0]!), parseLocation(call.args[1]!)];
  const { copyObjects } = await import('../../../object-client/objects/change.ts');
  return change(isMove ? 'Moving' : 'Copying', call, (gateway, options) =>
    copyObjects(gateway, from, to, {
      ...options,
      isMove,
      exposes: call.options.expose === true,
      ...(call.options.yes && { keepsExisting: false }),
      ...(onNotice && { onNotice }),
    }),
  );
}

function change(
  title: string,
  { options: { recursive, versionId }, clock, asJson }: CommandContext<ChangeFlags>,
  work: (gateway: ClientSession, options: ChangeOptions) => Promise<number>,
): Promise<number> {
  const progress = progressOf(title, clock, asJson ? 'none' : 'bar', String);
  const options = { isRecursive: recursive === true, versionId, onProgress: progress.update };
  return interruptible('the command', (signal) =>
    connected(clock, (gateway) => work(gateway, options), signal),
  ).finally(() => progress.stop());
}

function containerTable(views: readonly ContainerView[]): string {
  const rows = views.map(({ name, objects, bytes }) => [name, String(objects), formatSize(bytes)]);
  return rows.length === 0 ? 'No buckets.' : table(['BUCKET', 'OBJECTS', 'SIZE'], rows, ['OBJECTS', 'SIZE']);
}

function objectTable(views: readonly ObjectView[], hasVersions: boolean): string {
  const rows = views.map(({ name, kind, bytes, modifiedAt, versionId = '', latest }) => [
    name,
    kind === 'object' ? formatSize(bytes!) : kind === 'folder' ? 'folder' : 'deleted',
    formatTime(modifiedAt ?? ''),
    ...(hasVersions ? [versionId, latest ? 'yes' : ''] : []),
  ]);
  const header = ['NAME', 'SIZE', 'MODIFIED', ...(hasVersions ? ['VERSION', 'LATEST'] : [])];
  return rows.length === 0 ? 'No objects.' : table(header, rows, ['SIZE']);
}
