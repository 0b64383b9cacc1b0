/** Access to the admin API on TCP: its token file, and the rule for ports without TLS. */
import { statSync } from 'node:fs';
import { ArchipelagoError, isLoopback, isSystemError, type Log, permissionHint, readSmallFile } from '../base/index.ts';
import type { NodeConfig } from './config.ts';

/** Returns true for a port that serves only readers from feature level 8 on, because its tokens can be intercepted. */
export function isUnprotectedPort({ listen, insecure }: Pick<NodeConfig['http'], 'listen' | 'insecure'>): boolean {
  return listen !== null && listen.tls === null && !isLoopback(listen.host) && !insecure;
}

/** Runs before anything is started, so that a node without a usable token fails at once. */
export function checkTokenFile(
  { listen, tokenFile }: Pick<NodeConfig['http'], 'listen' | 'tokenFile'>,
  log: Log,
): void {
  if (listen === null || tokenFile === null) return;
  let token: string;
  try {
    token = readSmallFile(tokenFile, { what: `'http.tokenFile', ${tokenFile},` }).toString();
  } catch (error) {
    const context = `cannot read 'http.tokenFile', ${tokenFile}`;
    const remedy = permissionHint(error);
    if (remedy !== null)
      throw new ArchipelagoError('forbidden', `${context}: permission denied`, { cause: error, hint: remedy });
    if (!isSystemError(error, 'ENOENT')) throw ArchipelagoError.from(error, context);
    const hint = 'write a long random token into it, for example with: openssl rand -hex 32';
    throw new ArchipelagoError('not-found', `there is no file ${tokenFile}, which 'http.tokenFile' names`, {
      cause: error,
      hint,
    });
  }
  if (token.trim() === '') {
    throw new ArchipelagoError('invalid-argument', `'http.tokenFile', ${tokenFile}, is empty`, {
      hint: 'write a long random token into it, or remove the setting and use `archipelago token create`',
    });
  }
  if ((statSync(tokenFile).mode & 0o077) !== 0) {
    log.warn(
      { tokenFile },
      "other users can access 'http.tokenFile', whose token grants administrative access; give it mode 600",
    );
  }
}

/**
 * Returns a function that reads the file at each call, so that a new token needs no restart. An unusable file gives the
 * empty token, which admits no client: removing the file revokes the token.
 */
export function tokenReader(tokenFile: string, log: Log): () => string {
  let wasUsable = true;
  return () => {
    try {
      const token = readSmallFile(tokenFile).toString().trim();
      if (token === '') throw new Error('the file is empty');
      if (/[\0\r\n\ufffd]/.test(token)) throw new Error('the file is not one line of UTF-8 text');
      wasUsable = true;
      return token;
    } catch (error) {
      const fields = { tokenFile, error: String(error), hint: permissionHint(error) ?? undefined };
      if (wasUsable) log.warn(fields, "cannot use 'http.tokenFile': the admin API refuses its token");
      wasUsable = false;
      return '';
    }
  };
}
