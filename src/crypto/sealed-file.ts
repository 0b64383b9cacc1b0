/** The small files of a node, which are plain below feature level 8 and in a cluster with a plain store. */
import { ArchipelagoError } from '../base/index.ts';
import { looksEncrypted } from './cipher.ts';
import type { MasterKey } from './master-key.ts';

/** Returns the key of a node's files. It may have to unlock the store. */
export type NodeKeySource = () => MasterKey | Promise<MasterKey>;

/** Returns a plain file as it is, without the key. `name` is the one under which the file was sealed. */
export async function unsealFile(
  path: string,
  name: string,
  content: Buffer,
  nodeKey: NodeKeySource | undefined,
): Promise<Buffer> {
  if (!looksEncrypted(content)) return content;
  if (nodeKey === undefined)
    throw new ArchipelagoError('conflict', `${path} is sealed, so only a node with the key of its store can read it`);
  const plain = (await nodeKey()).decrypt(name, content, content.length);
  if (plain !== null) return plain;
  throw new ArchipelagoError('corrupt', `${path} is damaged, or was sealed with the key of another store`, {
    hint: "check that node.toml names this node's store, and that the right one is mounted; otherwise restore the file",
  });
}

/** The form in which the Raft log takes a key. */
export function cipherOf(key: MasterKey) {
  return {
    seal: (name: string, content: Uint8Array) => key.encrypt(name, content),
    unseal: (name: string, { buffer, byteOffset, length }: Uint8Array) =>
      key.decrypt(name, Buffer.from(buffer, byteOffset, length), length),
  };
}
