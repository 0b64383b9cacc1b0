/**
 * Node's recursive mkdir reports most errors as ENOENT, among them EDQUOT, EIO and EROFS. A quota would then release no
 * reserve. These functions repeat such a call one level at a time, which shows the real error.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import { isSystemError } from '../../../base/index.ts';

export interface MkdirOptions {
  readonly recursive?: boolean;
  readonly mode: number;
}

export function mkdirSync(path: string, options: MkdirOptions): void {
  try {
    fs.mkdirSync(path, options);
  } catch (error) {
    if (!mayHideCause(error, path, options)) throw error;
    mkdirSync(dirname(path), options);
    try {
      fs.mkdirSync(path, options.mode);
    } catch (cause) {
      if (!isSystemError(cause, 'EEXIST')) throw cause;
      // This succeeds only if the existing entry is a directory.
      fs.mkdirSync(path, options);
    }
  }
}

/** Resolves to the first directory that it has created, if any. */
export async function mkdir(path: string, options: MkdirOptions): Promise<string | undefined> {
  try {
    return await fs.promises.mkdir(path, options);
  } catch (error) {
    if (!mayHideCause(error, path, options)) throw error;
    const first = await mkdir(dirname(path), options);
    await fs.promises.mkdir(path, options.mode).catch((cause: unknown) => {
      if (!isSystemError(cause, 'EEXIST')) throw cause;
      return fs.promises.mkdir(path, options);
    });
    return first ?? path;
  }
}

function mayHideCause(error: unknown, path: string, { recursive }: MkdirOptions): boolean {
  return recursive === true && isSystemError(error, 'ENOENT') && dirname(path) !== path;
}
