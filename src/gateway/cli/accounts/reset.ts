/** `archipelago account reset`: the one command after a leak, for an account admin and for the operator. */
import { randomBytes } from 'node:crypto';
import { type Command, Option } from 'commander';
import { ArchipelagoError, hasReason, plural, type ResetReport } from '../../../base/index.ts';
import { confirm } from '../../../terminal/confirm.ts';
import { printDiagnostic, type Result, table, warn } from '../../../terminal/output.ts';
import { keySheet } from '../key-sheets.ts';
import { addLeaf, type CliSession, type CommandContext } from '../leaf.ts';
import { issuedKeyResult } from '../objects/keys.ts';
import { connected, hasTenantCredentials, printWait, replaceStoredKey } from '../objects/session.ts';

const KEY_BYTES = 24;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

interface ResetOptions {
  user?: string;
  yes?: true;
}
type Call = CommandContext<ResetOptions>;

export function addResetCommand(account: Command, session: CliSession): void {
  addLeaf<ResetOptions>(account, session, {
    usage: 'reset [account]',
    summary: 'After a leak, end all keys, temporary URLs and links of an account',
    details:
      'It prints one new key, and lists the users, groups, shares, ACLs, policies and lifecycle rules to review. ' +
      'It deletes no data, and is safe to repeat. An account admin omits the account; the operator names it.',
    options: [
      new Option('--user <name>', 'for the operator: who gets the new key (default: the only account admin, or admin)'),
      new Option('--yes', 'do not ask for confirmation'),
    ],
    examples: ['account reset', 'account reset demo --user anna --yes'],
    async run(call) {
      const [named] = call.args;
      if (named === undefined) return resetAsTenant(call);
      return resetAsOperator(call, named).catch((error: unknown) => {
        if (hasReason(error, 'no-node') && hasTenantCredentials()) return resetAsTenant(call);
        throw error;
      });
    },
  });
}

async function resetAsOperator(call: Call, account: string): Promise<Result> {
  // A missing node must fail before the question.
  await call.api('listUsers');
  await requireConfirmation(call, account);
  const view = await call.api('resetAccount', { account, body: { user: call.options.user } });
  return withReport(call, view, { json: view, text: keySheet(view) });
}

async function resetAsTenant(call: Call): Promise<Result> {
  const { args, options, clock, asJson } = call;
  const { requireReset, resetAccount } = await import('../../../object-client/reset.ts');
  const interruption = new AbortController();
  const { signal } = interruption;
  const interrupt = () => interruption.abort(new ArchipelagoError('cancelled', 'the command was interrupted'));
  return connected(
    clock,
    async (session) => {
      const [account, user] = session.user.split(':');
      if ((args[0] ?? account) !== account || (options.user ?? user) !== user)
        throw new ArchipelagoError('forbidden', `${session.user} cannot reset another account, or for another user`, {
          hint: 'omit the account and --user',
        });
      await requireReset(session);
      await requireConfirmation(call, session.account);
      const key = randomBytes(KEY_BYTES).toString('hex');
      if (!asJson) printDiagnostic(`Resetting. If this is interrupted, your key may already be ${key}`, 'warn');
      // The error of an interrupted request has the key.
      for (const name of SIGNALS) process.once(name, interrupt);
      const reset = await resetAccount(session, key, {
        environment: process.env,
        clock,
        signal,
        onWait: printWait,
      }).finally(() => {
        for (const name of SIGNALS) process.off(name, interrupt);
      });
      const { json, text } = issuedKeyResult(session, reset);
      return withReport(call, reset, {
        json,
        text: replaceStoredKey(session, key) ? `${text}\n\nYour login has the new key.` : text,
      });
    },
    signal,
  );
}

async function requireConfirmation({ options, asJson }: Call, account: string): Promise<void> {
  if (options.yes) return;
  const effect = `ends all keys, temporary URLs and public links of account '${account}'`;
  if (asJson || !process.stdin.isTTY)
    throw new ArchipelagoError('invalid-argument', `the reset ${effect}`, { hint: 'confirm it with --yes' });
  if (!(await confirm(`This ${effect}, and cannot be undone. Continue?`, new AbortController().signal)))
    throw new ArchipelagoError('cancelled', 'the reset was not confirmed, and nothing has changed');
}

/** The key follows the list, which may be longer than the screen. */
function withReport(
  { asJson }: Call,
  report: ResetReport & { readonly warnings?: readonly string[] | undefined },
  key: Result,
): Result {
  const { ended, review, unlisted, unfinished } = report;
  if (!asJson) warn(report.warnings);
  const rows = review.map(({ kind, name, detail }) => [kind, name, detail]);
  const sections = [
    'Ended the keys and tokens of all account admins and members, ' +
      `${plural(ended.temporaryUrlKeys, 'temporary URL key')} and ${plural(ended.links, 'public link')}.`,
    rows.length > 0 &&
      `Review what remains, because the leaked key may have set it:\n${table(['KIND', 'NAME', 'DETAIL'], rows)}`,
    ...unlisted.map((gap) => `Not listed: ${gap}.`),
    rows.length + unlisted.length + unfinished.length === 0 && 'Nothing remains to review.',
    key.text,
    unfinished.length > 0 &&
      `The reset is NOT finished: ${unfinished.join('; ')}. Keep this key, and repeat the command.`,
  ];
  return { json: key.json, text: sections.filter(Boolean).join('\n\n'), exitStatus: unfinished.length > 0 ? 1 : 0 };
}
