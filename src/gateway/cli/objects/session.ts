/** What the commands share that are clients of the object gateway. */
import { type Clock, isTenant } from '../../../base/index.ts';
import { matchingLogin } from '../../../object-client/credentials.ts';
import type { ClientSession } from '../../../object-client/session.ts';
import { writeLogin } from '../../../object-client/stored-login.ts';
import type { Wait } from '../../../object-client/waits.ts';
import { printDiagnostic, warn } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { wantsJson } from '../leaf.ts';

const FIRST_NOTICE_SECONDS = 5;
const NOTICE_SECONDS = 10;

export const CREDENTIALS = 'The command needs `archipelago login`, or $ST_AUTH, $ST_USER and $ST_KEY.';

export async function connected<Result>(
  clock: Clock,
  work: (session: ClientSession) => Promise<Result>,
  signal = new AbortController().signal,
): Promise<Result> {
  const { withSession } = await import('../../../object-client/session.ts');
  return withSession({ environment: process.env, clock, signal, onWait: printWait }, work);
}

/** Also prints to a pipe, unless a program expects JSON there. */
export function printWait({ origin, seconds, cause }: Wait): void {
  const hasJsonProgress = /--progress[= ]json/.test(process.argv.join(' '));
  if (seconds % NOTICE_SECONDS !== FIRST_NOTICE_SECONDS || hasJsonProgress || wantsJson(process.argv)) return;
  // Erases a progress bar, which its next update draws again.
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
  printDiagnostic(`Waiting for ${origin} (${seconds} s)${cause ? `, and retrying: ${visible(cause)}` : ''}`, 'warn');
}

export const hasTenantCredentials = (): boolean => isTenant(process.env);

/**
 * For a command that has ended the key of its session. Returns whether the login now has the new key. It never throws,
 * because the caller must still print that key.
 */
export function replaceStoredKey({ user }: ClientSession, key: string): boolean {
  try {
    const stored = matchingLogin(process.env);
    if (stored?.user !== user || stored.key !== (process.env.ST_KEY || stored.key)) return false;
    writeLogin(process.env, { ...stored, key });
    return true;
  } catch (error) {
    warn([`${(error as Error).message}; run \`archipelago login\` with the new key`]);
    return false;
  }
}
