/** The command line of the original Archipelago's `vlmc`. */
import { type ArgumentOptions, ArgumentParser } from 'argparse';

export interface Arguments {
  readonly command: string;
  readonly name: string;
  readonly snap_name: string;
  readonly newname: string;
  /** In MiB. */
  readonly size?: number;
  readonly snap?: string;
  readonly format?: string;
  readonly account?: string;
  readonly readonly: boolean;
  readonly force: boolean;
}

type Argument = readonly [string, ...string[], ArgumentOptions];

const argument = (name: string, help: string): Argument => [name, { help }];
const DEVICE = argument('name', 'volume/device name');
const VOLUME = argument('name', 'volume name');

/** Options for the original's version 0 maps. Those do not exist here, but scripts may still pass the options. */
const VERSION_0: readonly Argument[] = [
  ['-v0', '--assume_v0', { action: 'store_true', help: 'accepted, and without a meaning here' }],
  ['--v0_size', { type: 'int', nargs: '?', help: 'likewise' }],
];

const COMMANDS: Readonly<Record<string, readonly [help: string, ...Argument[]]>> = {
  create: [
    'create volume',
    ['-s', '--size', { type: 'int', nargs: '?', help: 'set size in MB for new volume' }],
    ['--snap', { nargs: '?', help: 'create from snapshot, or from object:/ACCOUNT/BUCKET/NAME' }],
    [
      '--format',
      { choices: ['auto', 'raw'], help: "raw: use an object's bytes unchanged; default: detect the format" },
    ],
    ['--account', { help: "the account that may download the volume's snapshots; a snapshot's clone inherits it" }],
    ...VERSION_0,
    DEVICE,
  ],
  remove: ['delete volume', DEVICE, ...VERSION_0],
  rm: ['delete volume', DEVICE],
  map: [
    'map volume',
    DEVICE,
    ...VERSION_0,
    ['-ro', '--readonly', { action: 'store_true', help: 'map target as readonly' }],
  ],
  unmap: ['Unmap volume', DEVICE],
  showmapped: ['Show mapped volumes'],
  list: ['List volumes'],
  snapshot: ['snapshot volume', VOLUME, argument('snap_name', 'Snapshot name'), ...VERSION_0],
  rename: ['rename volume', VOLUME, argument('newname', 'new name'), ...VERSION_0],
  ls: ['list volumes'],
  resize: ['resize volume', ['-s', '--size', { type: 'int', help: 'set size in MB for resize' }], DEVICE, ...VERSION_0],
  open: ['open volume', DEVICE, ...VERSION_0],
  close: ['close volume', DEVICE, ...VERSION_0],
  lock: ['lock volume', DEVICE],
  unlock: ['unlock volume', DEVICE, ['-f', '--force', { action: 'store_true', help: 'break lock' }]],
  info: ['show volume info', VOLUME, ...VERSION_0],
  hash: ['hash snapshot', argument('name', 'snapshot name'), ...VERSION_0],
};

/** Reports errors in the wording of Python 2's argparse. */
class Parser extends ArgumentParser {
  override error(message: string): void {
    const isMissing = message.startsWith('the following arguments are required');
    super.error(isMissing ? 'too few arguments' : message.replace(/invalid '(\w+)' value/, 'invalid $1 value'));
  }
}

/** Parses the arguments. Exits with 2 on a usage error, and with 0 after `--help`. */
export function parseArguments(words: readonly string[]): Arguments {
  const parser = new Parser({ prog: 'vlmc', description: 'vlmc tool', color: false });
  parser.add_argument('-c', '--config', {
    nargs: '?',
    help: 'accepted, and not read: the node is found as `archipelago` finds it',
  });
  const commands = parser.add_subparsers({ dest: 'command', required: true, parser_class: Parser });
  for (const [name, [help, ...taken]] of Object.entries(COMMANDS)) {
    const command = commands.add_parser(name, { help, color: false });
    for (const each of taken) command.add_argument(...each);
  }
  return parser.parse_args<Arguments>([...words]);
}
