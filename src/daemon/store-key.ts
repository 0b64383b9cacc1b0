/** The key file of a node. Each process reads it when it opens the store, so a replaced file needs no restart. */
import { statSync } from 'node:fs';
import { ArchipelagoError } from '../base/index.ts';
import type { UserKey } from '../blocker/index.ts';
import { readKeyFile } from '../crypto/key-file.ts';
import type { NodeConfig } from './config.ts';

type StoreConfig = NodeConfig['store'];

export const WEAK_KEY_WARNING =
  'the key is short or repetitive, so a reader of the store can guess it; use the output of `openssl rand -base64 32`';

export const keyFileOf = (store: StoreConfig) => (store.kind === 'memory' ? undefined : store.keyFile);

/** Returns undefined for a node without a key. */
export async function readStoreKey(store: StoreConfig): Promise<UserKey | undefined> {
  const file = keyFileOf(store);
  return file === undefined ? undefined : { file, bytes: await readNodeKeyFile(file) };
}

export async function readNodeKeyFile(file: string): Promise<Buffer> {
  try {
    if (!isSpecialFile(file)) return await readKeyFile(file);
    const message = `the key file '${file}' is a pipe or a device, but a node reads it more than once`;
    throw new ArchipelagoError('invalid-argument', message, { hint: 'use a regular file, which may be on a tmpfs' });
  } catch (error) {
    const { code, message, hint } = ArchipelagoError.from(error, `reading the key file '${file}'`);
    const remedy = hint ?? "the store cannot be opened without its key: provide the file, readable by the node's user";
    // This code stops a node, because a restarted process would fail in the same way.
    throw new ArchipelagoError(code === 'invalid-argument' ? 'not-found' : code, message, {
      cause: error,
      hint: remedy,
    });
  }
}

function isSpecialFile(path: string): boolean {
  const found = statSync(path, { throwIfNoEntry: false });
  return found !== undefined && !found.isFile() && !found.isDirectory();
}
