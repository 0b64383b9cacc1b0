/** `archipelago share`. Its implementation is imported lazily. */
import { type Command, Option } from 'commander';
import {
  ArchipelagoError,
  describeAccess,
  describeCause,
  describeLimits,
  describeReader,
} from '../../../base/index.ts';
import type { ShareChange, ShareResult } from '../../../object-client/shares.ts';
import { sheet, warn } from '../../../terminal/output.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { parseDuration } from '../options/durations.ts';
import { repeatable } from '../options/repeated-options.ts';
import { CREDENTIALS, connected } from './session.ts';
import { addListCommand, expiryText, groupTable, listText } from './share-list.ts';

interface SetOptions {
  read?: string[];
  write?: string[];
  public?: true;
  expires?: string;
  revoke?: true;
}

export function addShareCommands(program: Command, session: CliSession): void {
  const share = addGroup(program, 'share', 'Share objects and folders with users, groups or the public');
  share.addHelpText(
    'after',
    `
The word \`set\` is optional:
  archipelago share object:/demo/photos/2026 --read other --write demo:carl
  archipelago share object:/demo/images/debian.raw --public
  archipelago share object:/demo/photos/2026 --public --expires 7d
  archipelago share object:/demo/photos/2026 --revoke`,
  );
  addSetCommand(share, session);
  addListCommand(share, session);
  addGroupCommand(share, session);
}

function addSetCommand(share: Command, session: CliSession): void {
  addLeaf<SetOptions>(share, session, {
    usage: 'set <path>',
    isDefault: true,
    summary: 'Grant, revoke or show access to an object or folder',
    details:
      'The word `set` is optional. The path has the form object:/ACCOUNT/BUCKET/NAME. <who> is an account, ' +
      'ACCOUNT:USER, a group of your account, * for every user, or an e-mail address if the operator allows that. ' +
      'Grants add to the earlier ones of the same ' +
      'path, and replace those of the folders above it. ' +
      'A revocation fails if a group, a folder above, an ACL or a policy still gives that access. ' +
      `--read .none hides a path from the folders above, and --revoke --read .none ends that. ${CREDENTIALS}`,
    options: [
      repeatable('--read <who>', 'allow downloads and listings'),
      repeatable('--write <who>', 'also allow uploads and deletions'),
      new Option('--public', 'create a URL at which the object or folder can be read without credentials'),
      new Option('--expires <duration>', "end the public URL after this time, such as 7d; 'never' removes an expiry"),
      new Option('--revoke', 'remove what the other options name, also inside a folder; by itself, remove all access'),
    ],
    local: true,
    examples: [
      'share set object:/demo/photos/2026 --read other --write demo:carl',
      'share set object:/demo/images/debian.raw --public',
      'share set object:/demo/photos/2026 --public --expires 7d',
      'share set object:/demo/photos/2026 --revoke --read other',
    ],
    async run({ args, options, clock, asJson }) {
      const [{ parseLocation }, { resolveAddresses }, { changeShare }] = await Promise.all([
        import('../../../object-client/location.ts'),
        import('../../../object-client/people.ts'),
        import('../../../object-client/shares.ts'),
      ]);
      const location = parseLocation(args[0]!);
      const { read = [], write = [] } = options;
      const change = { read, write, isPublic: !!options.public, revokes: !!options.revoke };
      const expiresAfter = options.expires === undefined ? undefined : parseExpiry(options.expires, change);
      const result = await connected(clock, async (client) => {
        const grantees = { read: await resolveAddresses(client, read), write: await resolveAddresses(client, write) };
        return changeShare(client, location, { ...change, ...grantees, expiresAfter });
      });
      if (!asJson) warn(result.warnings);
      return { json: result, text: shareSheet(result, clock.wallMs()) };
    },
  });
}

function parseExpiry(text: string, { isPublic, revokes }: ShareChange): number | 'never' {
  if (!isPublic || revokes)
    throw new ArchipelagoError('invalid-argument', '--expires applies only to a public URL; grants do not expire', {
      hint: 'use it with --public, and without --revoke',
    });
  if (text === 'never') return text;
  const seconds = Math.floor(parseDuration(text, '--expires') / 1000);
  if (seconds >= 1 && seconds <= 36_500 * 86_400) return seconds;
  throw new ArchipelagoError('invalid-argument', `--expires must be between 1s and 36500d, not ${text}`, {
    hint: "write 'never' for a permanent URL",
  });
}

function addGroupCommand(share: Command, session: CliSession): void {
  addLeaf<{ revoke?: true }>(share, session, {
    usage: 'group <name> [members...]',
    summary: 'Create, extend or show a group of your account',
    details: `Each entry is an account or ACCOUNT:USER. A change applies to all shares with the group. ${CREDENTIALS}`,
    options: [new Option('--revoke', 'remove the given entries; without any, remove the group')],
    local: true,
    examples: ['share group team demo:carl other:bob', 'share group team other:bob --revoke'],
    async run({ args, rest, options, clock }) {
      const [{ changeGroup }, { resolveAddresses }] = await Promise.all([
        import('../../../object-client/groups.ts'),
        import('../../../object-client/people.ts'),
      ]);
      const group = await connected(clock, async (client) =>
        changeGroup(client, args[0]!, await resolveAddresses(client, rest), options.revoke === true),
      );
      return { json: group, text: group.members.length > 0 ? groupTable([group]) : `Removed group '${group.name}'.` };
    },
  });
}

function shareSheet({ parent, readers, ...own }: ShareResult, wallMs: number): string {
  const isInherited = parent !== null && own.read.length + own.write.length === 0;
  const { read, write } = isInherited ? parent : own;
  const others = (readers ?? [])
    .filter(({ cause }) => cause !== 'share' && cause !== 'link')
    .map(
      (each) => `${describeReader(each)} can ${describeAccess(each)}${describeLimits(each)}: ${describeCause(each)}`,
    );
  return sheet([
    ['path', own.path],
    ['read', listText(read)],
    ['write', listText(write)],
    ...(parent === null ? [] : [[isInherited ? 'inherited from' : 'overrides', parent.path] as const]),
    ['public URL', own.publicUrl ?? '-'],
    ...(own.isFolderLink ? [['URL covers', 'the folder, except paths with a share of their own'] as const] : []),
    ...(own.publicExpiresAt ? [['URL expires', expiryText(own, wallMs)] as const] : []),
    ...others.map((text) => ['other access', text] as const),
  ]);
}
