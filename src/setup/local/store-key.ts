/** The key file of a new node: its key in node.toml, its checks, and what the operator must know about it. */
import { join, resolve } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';
import { refuseWeakKey } from '../../crypto/key-file.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { resolvedPath } from '../../daemon/layout.ts';
import { keyFileOf, readNodeKeyFile } from '../../daemon/store-key.ts';

/** Returns the key of `[store]` for the option. */
export function keyFileKeys(keyFile: string | undefined, storeKind: string): { keyFile?: string } {
  if (keyFile === undefined) return {};
  // An unset shell variable must not create a plain store.
  if (keyFile === '') throw new ArchipelagoError('invalid-argument', '--key-file is empty');
  if (storeKind !== 'memory') return { keyFile: resolve(keyFile) };
  throw new ArchipelagoError('invalid-argument', 'the store memory has no --key-file', {
    hint: 'omit the option, or use another store',
  });
}

export function isInStore(keyFile: string, storeDirectory: string | undefined): boolean {
  return storeDirectory !== undefined && resolvedPath(keyFile).startsWith(join(resolvedPath(storeDirectory), '/'));
}

export function refuseKeyInStore(keyFile: string | undefined, storeDirectory: string | undefined): void {
  if (keyFile === undefined || !isInStore(keyFile, storeDirectory)) return;
  throw new ArchipelagoError('invalid-argument', `the key file ${keyFile} is inside the store that it protects`, {
    hint: 'keep it on a local disk of each host, and replace a key that has been in the store',
  });
}

/** Checks the key file of a new cluster, and returns the notes for the operator. */
export async function checkNewKey(
  keyFile: string | undefined,
  storeDirectory: string | undefined,
  isNew = true,
): Promise<string[]> {
  if (keyFile === undefined) return [];
  refuseKeyInStore(keyFile, storeDirectory);
  const key = await readNodeKeyFile(keyFile);
  if (isNew) refuseWeakKey(key);
  return [
    `The store is encrypted with the key in ${keyFile}. Keep a copy on another machine: if the key is lost, all ` +
      'data is lost.',
    'Backup targets are not encrypted with this key. Create each with `archipelago backup init --key-file`.',
  ];
}

/** Refuses a key file that differs from an existing node's configuration. */
export function refuseOtherKeyFile(keyFile: string | undefined, { store, name, file }: NodeConfig): void {
  const [has, wanted] = [keyFileOf(store), keyFileKeys(keyFile, store.kind).keyFile];
  if (wanted === undefined || wanted === has) return;
  if (has === undefined) {
    throw new ArchipelagoError('invalid-argument', `node ${name} exists, and has no key`, {
      hint:
        `if its store is encrypted, set store.keyFile in ${file}. Otherwise only a new cluster can be encrypted: ` +
        'see docs/guides/moving-to-encryption.md',
    });
  }
  throw new ArchipelagoError('invalid-argument', `node ${name} exists, and has the key file ${has}`, {
    hint: `omit --key-file; to move the file, change store.keyFile of each node, as in ${file}`,
  });
}
