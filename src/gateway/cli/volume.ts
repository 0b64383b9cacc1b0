/** `archipelago volume …`, without import and export. */
import { type Command, Option } from 'commander';
import type {
  CheckView,
  CloneView,
  DisconnectView,
  MigrationView,
  UriView,
  VolumeInfoView,
  VolumeView,
} from '../../api/admin.ts';
import { type AdminClient, condition, volumePath } from '../../api/client.ts';
import { ArchipelagoError, labelKeyProblem, labelValueProblem, refuseProblem } from '../../base/index.ts';
import { printDiagnostic } from '../../terminal/output.ts';
import { parseBlockSize, parseSize } from '../../terminal/sizes.ts';
import { appearance, visible } from '../../terminal/text.ts';
import { ATTACH_FORMATS, type AttachFormat, attachText } from './attaching.ts';
import { addLeaf, type CliSession } from './leaf.ts';
import { addLockCommands } from './locks.ts';
import {
  checkReport,
  cloneLine,
  disconnectLine,
  migrationLine,
  resizeLine,
  volumeLine,
  volumeSheet,
  volumeTable,
} from './views.ts';
import { checkedName } from './volume-names.ts';

/** For what is nice to know. */
const LOOK_TIMEOUT_MS = 1_000;

const sizeOption = () => new Option('--size <size>', 'bytes, or a number with K, M, G, T or P (powers of 1024)');
export const blockSizeOption = () => new Option('--block-size <size>', 'a power of two from 64K to 64M (default: 4M)');

/** `{ [key]: parsed }`, or nothing where the option was not given. */
export function sizeField<K extends string>(
  key: K,
  text: string | undefined,
  parse: (text: string) => number,
): { [P in K]?: number } {
  return (text === undefined ? {} : { [key]: parse(text) }) as { [P in K]?: number };
}

const ifMissingOption = () =>
  new Option('--if-missing', 'succeed also where it is there already, made of the same and as large');

const accountOption = () => new Option('--account <name>', "the account that may download the volume's snapshots");

const parseSizeOption = (text: string) => parseSize(text, '--size');

export function addVolumeCommands(volume: Command, session: CliSession): void {
  addMaking(volume, session);
  addShowing(volume, session);
  addChanging(volume, session);
  addServing(volume, session);
  addLockCommands(volume, session);
  addDisconnect(volume, session);
}

function addMaking(volume: Command, session: CliSession): void {
  addLeaf<{ size: string; blockSize?: string; account?: string; ifMissing?: true }>(volume, session, {
    usage: 'create <name>',
    summary: 'Make an empty volume',
    details: 'It takes no room until it is written.',
    options: [sizeOption().makeOptionMandatory(), blockSizeOption(), accountOption(), ifMissingOption()],
    examples: ['volume create disk1 --size 10G', 'volume create scratch --size 512M --block-size 64K --json'],
    async run({ args, options, ask, client, asJson }) {
      const body = {
        name: checkedName(args[0]!),
        size: parseSizeOption(options.size),
        ...sizeField('blockSize', options.blockSize, parseBlockSize),
        account: options.account,
      };
      const made = await ask<VolumeView>('POST', `/v1/volumes${condition('ifMissing', options.ifMissing)}`, body);
      if (!asJson) await warnOfLookalike(made.name, await client());
      return { json: made, text: volumeLine(madeVerb(options), made) };
    },
  });
  addLeaf<{ size?: string; format?: 'auto' | 'raw'; account?: string; ifMissing?: true }>(volume, session, {
    usage: 'clone <snapshot> <name>',
    summary: 'Make a volume of a snapshot, or of a stored file',
    details:
      'Nothing is copied. A larger size gives a tail of zeros. A file takes the place of the snapshot as object:/ACCOUNT/CONTAINER/NAME. One in a format that import takes, such as qcow2, is unpacked by its first clone, for all that follow. ' +
      'Without --account, the clone inherits the account of its source, unless that is an object which other accounts may read.',
    options: [
      sizeOption(),
      new Option(
        '--format <format>',
        'for a file; raw takes its bytes as they are, auto, the default, believes the content',
      ).choices(['auto', 'raw']),
      accountOption(),
      ifMissingOption(),
    ],
    examples: [
      'volume clone disk1@clean disk2',
      'volume clone disk1@clean disk3 --size 20G',
      'volume clone object:/demo/images/debian.qcow2 vm1',
      'volume clone object:/public/images/debian.qcow2 vm2 --account demo',
    ],
    async run({ args, options, ask, asJson }) {
      const file = /^object:(.*)$/s.exec(args[0]!)?.[1];
      const body = {
        name: checkedName(args[1]!),
        ...sizeField('size', options.size, parseSizeOption),
        account: options.account,
      };
      const made =
        file === undefined
          ? await ask<CloneView>(
              'POST',
              `${snapshotPath(args[0]!, options)}${condition('ifMissing', options.ifMissing)}`,
              body,
            )
          : await ask<CloneView>('POST', `/v1/files/clone${condition('ifMissing', options.ifMissing)}`, {
              ...body,
              file,
              format: options.format,
            });
      // A node of an older version sends no warnings.
      if (!asJson) for (const warning of made.warnings ?? []) printDiagnostic(`warning: ${visible(warning)}`, 'warn');
      return { json: made, text: cloneLine(madeVerb(options), made) };
    },
  });
  addLeaf<{ ifMissing?: true }>(volume, session, {
    usage: 'snapshot <volume> <name>',
    summary: 'Make a snapshot',
    details: 'It is consistent at one moment, while I/O goes on, and copies nothing.',
    options: [new Option('--if-missing', 'succeed also where it is there already, made of the same volume')],
    examples: ['volume snapshot disk1 disk1@clean'],
    async run({ args, options, ask }) {
      const path = volumePath(checkedName(args[0]!, 'volume'), 'snapshot');
      const made = await ask<VolumeView>('POST', path + condition('ifMissing', options.ifMissing), {
        name: checkedName(args[1]!),
      });
      return { json: made, text: volumeLine(madeVerb(options), made) };
    },
  });
}

function snapshotPath(snapshot: string, { format }: { format?: string }): string {
  if (format !== undefined)
    throw new ArchipelagoError('invalid-argument', '--format is for files, and a snapshot is a disk already');
  return `/v1/snapshots/${encodeURIComponent(checkedName(snapshot, 'snapshot'))}/clone`;
}

/** Whether it was there before, the answer does not tell. */
function madeVerb({ ifMissing }: { ifMissing?: true }): string {
  return ifMissing ? 'There is' : 'Made';
}

/** Names are compared byte by byte, and people do not do that. */
async function warnOfLookalike(name: string, client: AdminClient): Promise<void> {
  const volumes = await client
    .call<VolumeView[]>('GET', '/v1/volumes', undefined, { timeoutMs: LOOK_TIMEOUT_MS })
    .catch((error) => {
      // The volume is made; a warning is worth no failure, and no wait.
      if (error instanceof ArchipelagoError) return [];
      throw error;
    });
  const like = volumes.find((volume) => volume.name !== name && appearance(volume.name) === appearance(name));
  if (like !== undefined)
    printDiagnostic(
      `warning: '${visible(name)}' looks like '${visible(like.name)}', which is another ${like.kind}`,
      'warn',
    );
}

function addShowing(volume: Command, session: CliSession): void {
  addLeaf<{ label?: string; origin?: string; limit?: string; after?: string }>(volume, session, {
    usage: 'ls',
    summary: 'List volumes and snapshots',
    options: [
      new Option('--label <key=value>', 'only those with this label'),
      new Option('--origin <volume>', 'only snapshots of this volume, or clones of this snapshot'),
      new Option('--limit <count>', 'at most so many, up to 1000'),
      new Option('--after <name>', 'only names after this one, for the next page'),
    ],
    examples: [
      'volume ls',
      'volume ls --label owner=web --json',
      'volume ls --origin disk1',
      'volume ls --limit 100 --after disk1',
    ],
    async run({ options, ask }) {
      if (options.label !== undefined) splitLabel(options.label);
      const { label, origin, limit, after } = options;
      const given = Object.entries({ label, origin, limit, after }).filter(
        (entry): entry is [string, string] => entry[1] !== undefined,
      );
      const query = given.length === 0 ? '' : `?${new URLSearchParams(given)}`;
      const volumes = await ask<VolumeView[]>('GET', `/v1/volumes${query}`);
      return { json: volumes, text: volumeTable(volumes, given.length > 0) };
    },
  });
  addLeaf(volume, session, {
    usage: 'info <volume>',
    summary: 'Show one volume or snapshot',
    examples: ['volume info disk1', 'volume info disk1@clean --json'],
    async run({ args, ask }) {
      const view = await ask<VolumeInfoView>('GET', volumePath(checkedName(args[0]!)));
      return { json: view, text: volumeSheet(view) };
    },
  });
  addLeaf(volume, session, {
    usage: 'check <volume>',
    summary: 'Verify the map of a volume, and that its blocks exist',
    details: 'Blocks have no checksums, so changed data is not detected. Exit status 1 when something is wrong.',
    examples: ['volume check disk1'],
    async run({ args, ask }) {
      const report = await ask<CheckView>('POST', volumePath(checkedName(args[0]!), 'check'));
      return { json: report, text: checkReport(report), exitStatus: report.ok ? 0 : 1 };
    },
  });
  addLeaf<{ iAcceptLoss?: true }>(volume, session, {
    usage: 'accept <volume>',
    summary: 'Serve a doubtful volume or snapshot as it is',
    details:
      'A recovery marks what it cannot vouch for with the label archipelago/doubtful, and nothing with that label is served. Run `volume check` first.',
    options: [
      new Option(
        '--i-accept-loss',
        'also if its log is missing or too short; garbage collection then deletes the blocks of the lost writes',
      ),
    ],
    examples: ['volume accept found-42', 'volume accept disk1 --i-accept-loss'],
    async run({ args, options, ask }) {
      const view = await ask<VolumeView>('POST', volumePath(checkedName(args[0]!), 'accept'), {
        acceptLoss: options.iAcceptLoss === true,
      });
      return { json: view, text: volumeLine('Accepted', view) };
    },
  });
}

function addChanging(volume: Command, session: CliSession): void {
  addLeaf<{ size: string; shrink?: true; force?: true }>(volume, session, {
    usage: 'resize <volume>',
    summary: 'Change the size of a volume',
    details: 'Clients that are attached see the new size when they attach anew.',
    options: [
      sizeOption().makeOptionMandatory(),
      new Option('--shrink', 'allow a smaller size; what lies beyond it is lost'),
      new Option('--force', 'shrink it though clients are attached, which get errors beyond the new end'),
    ],
    examples: ['volume resize disk1 --size 20G', 'volume resize disk1 --size 5G --shrink'],
    async run({ args, options, ask }) {
      // An older node does not know the last, and shrinks in any case.
      const body = {
        size: parseSizeOption(options.size),
        shrink: options.shrink === true,
        ...(options.force ? { force: true } : {}),
      };
      const view = await ask<VolumeView>('POST', volumePath(checkedName(args[0]!), 'resize'), body);
      return { json: view, text: resizeLine(view) };
    },
  });
  addLeaf(volume, session, {
    usage: 'revert <volume> <snapshot>',
    summary: 'Make a volume what its snapshot is',
    details:
      'What was written since is lost; take another snapshot first to keep it. Nothing is copied, and the volume keeps its name, id and labels. ' +
      'It is refused while clients are attached: stop the guest before.',
    examples: ['volume revert disk1 disk1@clean'],
    async run({ args, ask }) {
      const body = { snapshot: checkedName(args[1]!, 'snapshot') };
      const view = await ask<VolumeView>('POST', volumePath(checkedName(args[0]!, 'volume'), 'revert'), body);
      return { json: view, text: `${volumeLine('Reverted', view).slice(0, -1)}, to '${visible(body.snapshot)}'.` };
    },
  });
  addLeaf(volume, session, {
    usage: 'rename <volume> <name>',
    summary: 'Give a volume or snapshot another name',
    examples: ['volume rename disk1 database'],
    async run({ args, ask }) {
      const path = volumePath(checkedName(args[0]!, 'volume'), 'rename');
      const view = await ask<VolumeView>('POST', path, { name: checkedName(args[1]!) });
      return { json: view, text: volumeLine('Renamed', view) };
    },
  });
  addLeaf(volume, session, {
    usage: 'label <volume> <labels...>',
    summary: 'Set labels as KEY=VALUE, or remove them as KEY-',
    examples: ['volume label disk1 owner=web tier=fast', 'volume label disk1 tier-'],
    async run({ args, rest, ask }) {
      const labels = Object.fromEntries(rest.map(labelChange));
      const view = await ask<VolumeView>('POST', volumePath(checkedName(args[0]!), 'labels'), labels);
      return { json: view, text: volumeSheet(view) };
    },
  });
  addLeaf<{ ifExists?: true }>(volume, session, {
    usage: 'rm <volume>',
    summary: 'Remove a volume or snapshot that no client uses',
    options: [new Option('--if-exists', 'succeed also where there is none')],
    examples: ['volume rm disk1'],
    async run({ args, options, ask }) {
      const name = checkedName(args[0]!);
      const view = await ask<VolumeView | null>('DELETE', volumePath(name) + condition('ifExists', options.ifExists));
      return {
        json: view,
        text: view === null ? `There is no volume or snapshot '${visible(name)}'.` : volumeLine('Removed', view),
      };
    },
  });
}

function addServing(volume: Command, session: CliSession): void {
  addLeaf<{ node?: string; format: AttachFormat }>(volume, session, {
    usage: 'uri <volume>',
    summary: 'Print its NBD URI, or what QEMU, libvirt or Ganeti take',
    details:
      'Every node serves every volume; without --node it is the one that answers. A plain URI tells QEMU nothing of reconnecting, and its guest gets errors ' +
      'when the node restarts. With the other formats it waits: `qemu` is for -blockdev, `libvirt` for the XML of a domain, `ganeti` for its KVM parameters.',
    options: [
      new Option('--node <name>', 'the node whose URI is wanted'),
      new Option('--format <program>', 'for whom').choices(ATTACH_FORMATS).default('uri'),
    ],
    nodeIsAsked: true,
    examples: ['volume uri disk1', 'volume uri disk1 --node n2 --json', 'volume uri disk1 --format qemu'],
    async run({ args, options, ask }) {
      const query = options.node === undefined ? '' : `?node=${encodeURIComponent(options.node)}`;
      // A node of an older version does not say how long.
      const { uri: plain, reconnectSeconds = 300 } = await ask<UriView>(
        'GET',
        `${volumePath(checkedName(args[0]!), 'uri')}${query}`,
      );
      const uri = attachText(options.format, plain, reconnectSeconds);
      return { json: { uri }, text: uri };
    },
  });
  addLeaf<{ to: string }>(volume, session, {
    usage: 'migrate <volume>',
    summary: 'Hand a volume over to another node while I/O goes on',
    options: [new Option('--to <node>', 'the new owner').makeOptionMandatory()],
    examples: ['volume migrate disk1 --to n2'],
    async run({ args, options, ask }) {
      const view = await ask<MigrationView>('POST', volumePath(checkedName(args[0]!), 'migrate'), { to: options.to });
      return { json: view, text: migrationLine(view) };
    },
  });
}

/** Also for clients that nobody can reach any more. */
function addDisconnect(volume: Command, session: CliSession): void {
  addLeaf<{ client?: string }>(volume, session, {
    usage: 'disconnect <volume>',
    summary: 'Send the clients of a volume away',
    details:
      'For guests whose host is lost: fence the host, disconnect, then start the guest elsewhere. When it returns, nothing that came through those ' +
      'connections can change the volume any more. A client that lives comes back if it is told to reconnect.',
    options: [new Option('--client <address>', 'only this one, as `volume info` shows it, or all of a host')],
    examples: ['volume disconnect disk1', 'volume disconnect disk1 --client 10.0.0.7'],
    async run({ args, options, ask }) {
      const body = { client: options.client ?? null };
      const view = await ask<DisconnectView>('POST', volumePath(checkedName(args[0]!), 'disconnect'), body);
      return { json: view, text: disconnectLine(view) };
    },
  });
}

function labelChange(text: string): [string, string | null] {
  if (text.includes('=')) {
    const [key, value] = splitLabel(text);
    refuseProblem(`the key of the label '${text}'`, labelKeyProblem(key));
    refuseProblem(`the value of the label '${text}'`, labelValueProblem(value));
    return [key, value];
  }
  // What no label can be called no volume has: removing it changes nothing.
  if (text.length > 1 && text.endsWith('-')) return [text.slice(0, -1), null];
  throw new ArchipelagoError('invalid-argument', `the label '${text}' is neither KEY=VALUE nor KEY-`);
}

function splitLabel(text: string): [string, string] {
  const at = text.indexOf('=');
  if (at < 1) throw new ArchipelagoError('invalid-argument', `the label '${text}' has not the form KEY=VALUE`);
  return [text.slice(0, at), text.slice(at + 1)];
}
