/** The private file in which `archipelago login` stores an endpoint and a key. */
import { mkdirSync, statSync, unlinkSync } from 'node:fs';
import { dirname } from 'node:path';
import {
  ArchipelagoError,
  isSystemError,
  loginFileOf,
  readSmallFile,
  systemErrorName,
  writeAtomically,
} from '../base/index.ts';

const VERSION = 1;
const MAX_FILE_BYTES = 64 << 10;
const LOG_IN_AGAIN = 'run `archipelago login URL` again';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface StoredLogin {
  readonly authUrl: string;
  readonly user: string;
  readonly key: string;
  readonly proxy?: string | undefined;
  readonly caFile?: string | undefined;
}

export function readLogin(environment: Environment): StoredLogin | null {
  const file = loginFileOf(environment);
  if (file === null) return null;
  try {
    const stats = statSync(file);
    if (!stats.isFile() || stats.size > MAX_FILE_BYTES) throw malformed(file);
    if ((stats.mode & 0o077) !== 0)
      throw new ArchipelagoError('forbidden', `other users have access to the key in ${file}`, {
        hint: 'run `chmod 600` on the file, and consider replacing the key',
      });
    return parseLogin(file, readSmallFile(file).toString());
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'ENOTDIR')) return null;
    // After `sudo -u`, HOME may still be a directory of the previous user.
    if (isSystemError(error, 'EACCES') && (error as NodeJS.ErrnoException).syscall === 'stat') return null;
    // The parser's message would quote the key.
    throw error instanceof SyntaxError ? malformed(file) : ArchipelagoError.from(error, 'cannot read the login');
  }
}

function parseLogin(file: string, text: string): StoredLogin {
  const { version, authUrl, user, key, proxy, caFile } = JSON.parse(text) ?? {};
  if (version > VERSION)
    throw new ArchipelagoError('unsupported-version', `a newer version has written ${file}`, { hint: LOG_IN_AGAIN });
  const hasFields = [authUrl, user, key, proxy ?? '', caFile ?? ''].every((field) => typeof field === 'string');
  if (version !== VERSION || !hasFields) throw malformed(file);
  return { authUrl, user, key, proxy, caFile };
}

const malformed = (file: string) =>
  new ArchipelagoError('corrupt', `${file} is not a valid login file`, { hint: LOG_IN_AGAIN });

/** Returns the path of the file. */
export function writeLogin(environment: Environment, login: StoredLogin): string {
  const file = loginFileOf(environment);
  const hint = 'set ARCHIPELAGO_LOGIN_FILE to a file that you can write';
  if (file === null)
    throw new ArchipelagoError('invalid-argument', 'cannot store the login: HOME is not set', { hint });
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    writeAtomically(file, `${JSON.stringify({ version: VERSION, ...login }, null, 2)}\n`, { mode: 0o600 });
    return file;
  } catch (cause) {
    throw new ArchipelagoError('io-error', `cannot write ${file} (${systemErrorName(cause)})`, { cause, hint });
  }
}

/** Returns whether there was a login. */
export function removeLogin(environment: Environment): boolean {
  const file = loginFileOf(environment);
  if (file === null) return false;
  try {
    unlinkSync(file);
    return true;
  } catch (error) {
    if (isSystemError(error, 'ENOENT', 'ENOTDIR')) return false;
    throw ArchipelagoError.from(error, 'cannot remove the login');
  }
}
