/** `archipelago account suspend` and `resume`. */
import type { Command } from 'commander';
import type { Output } from '../../../api/admin.ts';
import { warn } from '../../../terminal/output.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { findUser, findUserByAddress, fullName, USER_SYNTAX, userOption } from './user-names.ts';

export function addSuspensionCommands(account: Command, session: CliSession): void {
  addLeaf<{ user?: string }>(account, session, {
    usage: 'suspend <user>',
    summary: "Block a user's keys, sessions and single sign-on, and keep the data",
    details:
      `${USER_SYNTAX} An address from \`account sso ls\` works too. ` +
      "While an account admin is suspended, the account's temporary URLs are refused. " +
      'While all are, so are its links, shares, public buckets and members.',
    options: [userOption()],
    examples: ['account suspend demo:anna', 'account suspend anna@example.org'],
    async run({ args, options, api }) {
      const [users, named] = [await api('listUsers'), args[0]!];
      const user = named.includes('@') ? findUserByAddress(users, named) : findUser(users, named, options.user, null);
      const view = await api('suspendUser', user);
      warn(view.warnings);
      const name = fullName(view);
      const lines = [
        `Suspended ${name}. The user's keys, sessions and presigned URLs are refused.`,
        ...accountEffects(view),
        `Undo it with \`archipelago account resume ${name}\`.`,
      ];
      return { json: view, text: lines.join('\n') };
    },
  });
  addLeaf<{ user?: string }>(account, session, {
    usage: 'resume <user>',
    summary: 'End the suspension of a user',
    details: `${USER_SYNTAX} Keys, signed URLs and links work again. The user's earlier tokens and sessions do not.`,
    options: [userOption()],
    examples: ['account resume demo:anna'],
    async run({ args, options, api }) {
      const view = await api('resumeUser', findUser(await api('listUsers'), args[0]!, options.user, null));
      return { json: view, text: [`User ${fullName(view)} is not suspended now.`, ...accountEffects(view)].join('\n') };
    },
  });
}

function accountEffects({ account, accountClosed, temporaryUrlsRefused }: Output<'resumeUser'>): string[] {
  if (accountClosed)
    return [`Account ${account} has no active admin, so its links, shares, temporary URLs and members are refused.`];
  if (!temporaryUrlsRefused) return [];
  return [
    `The temporary URLs of ${account} are refused, because a suspended admin can have their keys.`,
    `Its links and the keys of its members still work; \`archipelago account reset ${account}\` ends them.`,
  ];
}
