/** The key file of a node. Each process reads it when it opens the store, so a replaced file needs no restart. */
import { statSync } from 'node:fs';
import { ArchipelagoError } from '../base/index.ts';
import type { UserKey } from '../blocker/index.ts';
import { readKeyFile } from '../crypto/key-file.ts';
import type { NodeConfig } from './config.ts';

type StoreConfig = NodeConfig['store'];

/** These name another file in each process. */
const DESCRIPTOR_PATH = /^\/(dev\/(stdin$|fd\/)|proc\/)/;

export const WEAK_KEY_WARNING =
  'the key is short or repetitive, so a reader of the store can guess it; use the output of `openssl rand -base64 32`';

export const keyFileOf = (store: StoreConfig) => (store.kind === 'memory' ? undefined : store.keyFile);

/** Returns undefined for a node without a key. An unusable file throws `conflict`, like a wrong key. */
export async function readStoreKey(store: StoreConfig): Promise<UserKey | undefined> {
  const file = keyFileOf(store);
  if (file === undefined) return undefined;
  try {
    return { file, bytes: await readNodeKeyFile(file) };
  } catch (cause) {
    const { code, message, hint } = ArchipelagoError.from(cause, `reading the key file '${file}'`);
    // A lack of descriptors or memory may pass, so it must not stop the node.
    throw new ArchipelagoError(code === 'invalid-argument' ? 'conflict' : code, message, {
      cause,
      hint: hint ?? "the store cannot be opened without its key: provide the file, readable by the node's user",
    });
  }
}

export async function readNodeKeyFile(file: string): Promise<Buffer> {
  if (!DESCRIPTOR_PATH.test(file) && !isSpecialFile(file)) return readKeyFile(file);
  const message = `the key file '${file}' is a pipe, a device or a descriptor, but a node reads it more than once`;
  throw new ArchipelagoError('invalid-argument', message, { hint: 'use a regular file, which may be on a tmpfs' });
}

function isSpecialFile(path: string): boolean {
  try {
    const found = statSync(path);
    return !found.isFile() && !found.isDirectory();
  } catch {
    // Reading the file reports the cause.
    return false;
  }
}
