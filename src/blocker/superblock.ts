/**
 * The superblock identifies a store's cluster, its format and the cluster's incarnation. Each driver keeps it in the
 * store:
 *
 *     {"format":"archipelago-store","version":1,"clusterId":"…"}
 *     {"format":"archipelago-store","version":2,"clusterId":"…","incarnation":3}
 *     {"format":"archipelago-store","version":3,"clusterId":"…","incarnation":0,"keyId":"…"}
 *     {"format":"archipelago-rados-store","version":4,"clusterId":"…","incarnation":0,"class":"cold"}
 *
 * A store has the lowest version that can describe it, so that exactly those releases refuse it that lack incarnations
 * (version 2), encryption (version 3) or storage classes (version 4).
 */
import { ArchipelagoError } from '../base/index.ts';

const KEYS_VERSION = 3;
const VERSION = 4;
const KEY_ID = /^[0-9a-f]{16}$/;

export interface Superblock {
  readonly clusterId: string;
  /** How many times the cluster has been recovered from an incomplete registry. */
  readonly incarnation: number;
  /** The id of the store key. Absent in a plain store. */
  readonly keyId?: string | undefined;
  /** Set if the store has a list of classes: the class of this pool. The maps pool names the default class. */
  readonly class?: string | undefined;
}

export function encodeSuperblock(format: string, superblock: Superblock): Uint8Array {
  const { clusterId, incarnation, keyId, class: className } = superblock;
  const version = versionOf(superblock);
  const content = { format, version, clusterId, ...(version > 1 && { incarnation, keyId, class: className }) };
  return Buffer.from(`${JSON.stringify(content)}\n`);
}

function versionOf(superblock: Superblock): number {
  if (superblock.class !== undefined) return VERSION;
  if (superblock.keyId !== undefined) return KEYS_VERSION;
  return superblock.incarnation === 0 ? 1 : 2;
}

/**
 * Decodes a superblock, and throws unless a node of `clusterId` may use it. With null, it may be that of any cluster.
 * `place` names it in error messages.
 */
export function decodeSuperblock(
  bytes: Uint8Array,
  format: string,
  place: string,
  clusterId: string | null,
): Superblock {
  const found = parse(bytes, place);
  if (found?.format !== format || typeof found.version !== 'number') throw damaged(place, null);
  if (found.version > VERSION) {
    throw new ArchipelagoError(
      'unsupported-version',
      `${place} has format ${found.version}; this program supports up to ${VERSION}`,
      {
        hint: 'run a newer version of Archipelago on this store',
      },
    );
  }
  if (typeof found.clusterId !== 'string') throw damaged(place, null);
  if (clusterId !== null && found.clusterId !== clusterId) {
    throw new ArchipelagoError('conflict', `${place} belongs to cluster ${found.clusterId}, not ${clusterId}`, {
      hint: 'point this node at the store of its own cluster',
    });
  }
  return { clusterId: found.clusterId, ...decodeFields(found, found.version, place) };
}

function decodeFields(found: Fields, version: number, place: string): Omit<Superblock, 'clusterId'> {
  const { incarnation = 0, keyId, class: className } = found;
  if (typeof incarnation !== 'number' || !Number.isSafeInteger(incarnation) || incarnation < 0)
    throw damaged(place, null);
  if (version === VERSION ? typeof className !== 'string' : className !== undefined) throw damaged(place, null);
  const plain = { incarnation, ...(typeof className === 'string' && { class: className }) };
  if (version !== KEYS_VERSION && keyId === undefined) return plain;
  if (version < KEYS_VERSION || typeof keyId !== 'string' || !KEY_ID.test(keyId)) throw damaged(place, null);
  return { ...plain, keyId };
}

type Fields = Partial<Record<'format' | 'version' | keyof Superblock, unknown>>;

function parse(bytes: Uint8Array, place: string): Fields | null {
  try {
    return JSON.parse(Buffer.from(bytes).toString()) as ReturnType<typeof parse>;
  } catch (error) {
    throw damaged(place, error);
  }
}

function damaged(place: string, cause: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${place} is not a superblock`, {
    cause,
    hint: 'restore it from another copy of the store',
  });
}
