/** `archipelago account sso …`: the links between users and people at an OpenID Connect provider. */
import { type Command, Option } from 'commander';
import type { UserView } from '../../../api/admin.ts';
import { table, warn } from '../../../terminal/output.ts';
import { displayTime } from '../../../terminal/times.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { findUser, fullName, USER_SYNTAX, userOption } from './user-names.ts';

export function addSsoCommands(account: Command, session: CliSession): void {
  const sso = addGroup(account, 'sso', 'Link users to people for single sign-on');
  addLeaf<{ user?: string; issuer?: string; name?: string }>(sso, session, {
    usage: 'link <user> <subject>',
    summary: 'Let a person sign in as a user',
    details:
      `${USER_SYNTAX} The subject is the provider's \`sub\` claim, which the sign-in page shows to a person ` +
      'without a user.',
    options: [
      userOption(),
      new Option('--issuer <url>', "the provider (default: the node's files.oidc.issuer)"),
      new Option('--name <text>', "the person's name, only for display"),
    ],
    examples: ['account sso link demo:anna 248289761001 --name anna@example.org'],
    async run({ args, options, api }) {
      const user = findUser(await api('listUsers'), args[0]!, options.user, null);
      const body = { subject: args[1]!, issuer: options.issuer, displayName: options.name ?? null };
      const view = await api('linkUser', { ...user, body });
      return { json: view, text: linkTable([view]) };
    },
  });
  addLeaf<{ user?: string }>(sso, session, {
    usage: 'unlink <user>',
    summary: "End a user's single sign-on and its sessions",
    details: `${USER_SYNTAX} The user's keys stay valid; \`account suspend\` blocks them too.`,
    options: [userOption()],
    examples: ['account sso unlink demo:anna'],
    async run({ args, options, api }) {
      const view = await api('unlinkUser', findUser(await api('listUsers'), args[0]!, options.user, null));
      warn(view.warnings);
      return { json: view, text: `Unlinked ${fullName(view)}. The user keeps all keys and data.` };
    },
  });
  addLeaf(sso, session, {
    usage: 'ls',
    summary: 'List the users that have single sign-on',
    details:
      'NAME and VERIFIED ADDRESS are those of the last sign-in. The person may have chosen NAME, also if it looks ' +
      'like an address. Only SUBJECT identifies a person.',
    examples: ['account sso ls'],
    async run({ api }) {
      const users = (await api('listUsers')).filter((user) => user.sso);
      const none = 'No user has single sign-on. Link one with `archipelago account sso link USER SUBJECT`.';
      return { json: users, text: users.length === 0 ? none : linkTable(users) };
    },
  });
}

function linkTable(users: readonly UserView[]): string {
  const rows = users.map((user) => {
    const { displayName, subject, issuer, linkedAt, profile } = user.sso!;
    const state = user.suspendedAt ? 'suspended' : 'active';
    return [
      fullName(user),
      profile?.name ?? displayName ?? '-',
      profile?.address ?? '-',
      state,
      subject,
      issuer,
      displayTime(linkedAt),
    ];
  });
  return table(
    ['USER', 'NAME', 'VERIFIED ADDRESS', 'STATE', 'SUBJECT', 'ISSUER', 'LINKED'],
    rows,
    [],
    ['ISSUER', 'LINKED'],
  );
}
