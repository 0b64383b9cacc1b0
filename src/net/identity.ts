/**
 * A node's identity: an Ed25519 key in its own file. The PeerId is derived from the key, and libp2p authenticates it on
 * every connection.
 */
import { chmod, link, mkdir, open, readFile, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Ed25519PrivateKey } from '@libp2p/interface';
import { ArchipelagoError, isSystemError, syncDirectory, writeAtomically } from '../base/index.ts';
import { looksEncrypted } from '../crypto/cipher.ts';
import type { MasterKey } from '../crypto/master-key.ts';
import { type NodeKeySource, unsealFile } from '../crypto/sealed-file.ts';

const SEALED_NAME = 'identity';

export interface PeerIdentity {
  readonly peerId: string;
  readonly privateKey: Ed25519PrivateKey;
}

/**
 * Reads the key at `path`, or creates one with mode 0600. Processes that start concurrently get the same key: the file
 * appears atomically, and the first creator wins. Only a sealed file needs `nodeKey`.
 */
export async function loadOrCreateIdentity(path: string, nodeKey?: NodeKeySource): Promise<PeerIdentity> {
  return (await load(path, nodeKey)) ?? (await create(path)) ?? (await loadExisting(path));
}

/** Replaces a plain key file atomically. Its key grants membership, and with that the secrets of the cluster. */
export async function sealIdentity(path: string, key: MasterKey): Promise<void> {
  const content = await readFile(path);
  if (!looksEncrypted(content)) writeAtomically(path, key.encrypt(SEALED_NAME, content), { mode: 0o600 });
}

/** Creates an identity that is not stored, for tests. */
export async function ephemeralIdentity(): Promise<PeerIdentity> {
  const { generateKeyPair } = await import('@libp2p/crypto/keys');
  return identify(await generateKeyPair('Ed25519'));
}

async function load(path: string, nodeKey?: NodeKeySource): Promise<PeerIdentity | null> {
  let bytes: Buffer;
  try {
    const { mode } = await stat(path);
    if ((mode & 0o077) !== 0) {
      throw new ArchipelagoError('forbidden', `others may read the private key ${path}`, { hint: `chmod 600 ${path}` });
    }
    bytes = await readFile(path);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) return null;
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
  bytes = await unsealFile(path, SEALED_NAME, bytes, nodeKey);
  const { privateKeyFromProtobuf } = await import('@libp2p/crypto/keys');
  try {
    const privateKey = privateKeyFromProtobuf(bytes);
    if (privateKey.type === 'Ed25519') return await identify(privateKey);
  } catch (error) {
    throw notAKey(path, error);
  }
  throw new ArchipelagoError('corrupt', `${path} is not an Ed25519 key`);
}

function notAKey(path: string, cause: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${path} is not a private key`, {
    cause,
    hint: 'restore it, or remove the node and add it again',
  });
}

async function loadExisting(path: string): Promise<PeerIdentity> {
  const identity = await load(path);
  if (identity === null) throw new ArchipelagoError('io-error', `${path} vanished while it was read`);
  return identity;
}

/** Returns null if another process created the key first. */
async function create(path: string): Promise<PeerIdentity | null> {
  const { generateKeyPair, privateKeyToProtobuf } = await import('@libp2p/crypto/keys');
  const privateKey = await generateKeyPair('Ed25519');
  const temporary = `${path}.${process.pid}.new`;
  try {
    await mkdir(dirname(path), { recursive: true });
    await rm(temporary, { force: true });
    await writeDurably(temporary, privateKeyToProtobuf(privateKey));
    await link(temporary, path);
    await syncDirectory(dirname(path));
  } catch (error) {
    if (isSystemError(error, 'EEXIST')) return null;
    throw ArchipelagoError.from(error, `creating ${path}`);
  } finally {
    await rm(temporary, { force: true });
  }
  return identify(privateKey);
}

async function writeDurably(path: string, bytes: Uint8Array): Promise<void> {
  const file = await open(path, 'wx', 0o600);
  try {
    await file.writeFile(bytes);
    // The umask may have cleared bits of 0600.
    await chmod(path, 0o600);
    await file.sync();
  } finally {
    await file.close();
  }
}

async function identify(privateKey: Ed25519PrivateKey): Promise<PeerIdentity> {
  const { peerIdFromPrivateKey } = await import('@libp2p/peer-id');
  return { peerId: peerIdFromPrivateKey(privateKey).toString(), privateKey };
}
