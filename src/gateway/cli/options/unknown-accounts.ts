/** The warning for a misspelled account. It is no error, because the account may be created later. */
import { type FilterValues, valuesOf } from '../../../api/filters.ts';
import { ArchipelagoError } from '../../../base/index.ts';
import { printDiagnostic } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import type { CommandContext } from '../leaf.ts';

const LOOKUP_TIMEOUT_MS = 3_000;

export async function warnOfUnknownAccounts(
  { client, asJson }: Pick<CommandContext<unknown>, 'client' | 'asJson'>,
  accounts: FilterValues | undefined,
): Promise<void> {
  if (asJson || !accounts) return;
  const users = await client()
    .then((node) => node.request('listUsers', {}, { timeoutMs: LOOKUP_TIMEOUT_MS }))
    .catch((error: unknown) => {
      // The command has already succeeded: an optional warning must not fail it.
      if (error instanceof ArchipelagoError) return null;
      throw error;
    });
  for (const account of valuesOf(accounts))
    if (users?.every((user) => user.account !== account))
      printDiagnostic(
        `warning: account '${visible(account)}' does not exist, or has no user; see \`archipelago account ls\``,
        'warn',
      );
}
