/** Key files. A key must survive an editor, a password manager and another operating system. */
import { isUtf8 } from 'node:buffer';
import { ArchipelagoError, isSystemError, readSmallInput, withoutByteOrderMark } from '../base/index.ts';

export const MAX_KEY_FILE_BYTES = 16 * 1024;
/** Even as random hexadecimal digits, fewer characters have less than 56 bits. */
const MIN_KEY_CHARACTERS = 14;
const hint = 'a key file holds a passphrase or random bytes, such as the output of `openssl rand -base64 32`';

export const readKeyFile = async (path: string) => (await loadKeyFile(path)).key;

/** The file may be a pipe. */
export async function loadKeyFile(path: string): Promise<{ content: Buffer; key: Buffer }> {
  const what = `the key file '${path}'`;
  const content = await readSmallInput(path, { what, maxBytes: MAX_KEY_FILE_BYTES }).catch((cause: unknown) => {
    if (!isSystemError(cause, 'ENOENT', 'EISDIR', 'EACCES')) throw ArchipelagoError.from(cause, `reading ${what}`);
    const problem = isSystemError(cause, 'ENOENT') ? 'does not exist' : 'is not a file that this user can read';
    throw new ArchipelagoError('invalid-argument', `${what} ${problem}`, { cause });
  });
  return { content, key: parseKey(content, what) };
}

/** These rules are part of the backup format: a change would lock users out of their targets. */
export function parseKey(content: Buffer, what: string): Buffer {
  if (content.length > MAX_KEY_FILE_BYTES)
    throw new ArchipelagoError('invalid-argument', `${what} is larger than ${MAX_KEY_FILE_BYTES} bytes`, { hint });
  const bytes = withoutByteOrderMark(content);
  const key = isUtf8(bytes)
    ? Buffer.from(normalizeText(bytes.toString()))
    : bytes.subarray(0, bytes.findLastIndex((byte) => byte !== 0x0a && byte !== 0x0d) + 1);
  // After a power failure, a new file can consist of zeros.
  if (key.every((byte) => byte === 0)) throw new ArchipelagoError('invalid-argument', `${what} is empty`, { hint });
  return key;
}

/** Repetitions and runs such as `1234` add nothing to a key. No rule can recognize a long but well-known phrase. */
export function isWeakKey(key: Buffer): boolean {
  const codes = isUtf8(key) ? Array.from(key.toString().toLowerCase(), (each) => each.codePointAt(0)!) : [...key];
  const pairs = codes.flatMap((code, place) => {
    const previous = codes[place - 1];
    return previous !== undefined && Math.abs(code - previous) <= 1 ? [] : `${previous} ${code}`;
  });
  return new Set(pairs).size < MIN_KEY_CHARACTERS;
}

/** Applies to new keys only. An existing slot keeps opening with whatever key it has. */
export function refuseWeakKey(key: Buffer): void {
  if (!isWeakKey(key)) return;
  throw new ArchipelagoError('invalid-argument', 'the new key is short or repetitive, so it can be guessed', {
    hint: 'use the output of `openssl rand -base64 32`',
  });
}

export function weakKeyWarnings(key: Buffer): string[] {
  if (!isWeakKey(key)) return [];
  return [
    "the key is short or repetitive, so the target's host can guess it; replace it with the output of " +
      '`openssl rand -base64 32`, using `archipelago backup change-key`',
  ];
}

function normalizeText(text: string): string {
  const lines = text.split(/[\r\n]/).map((line) => line.trim().replaceAll('\u00a0', ' '));
  return lines.filter(Boolean).join('\n').normalize('NFC');
}
