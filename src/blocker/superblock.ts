/**
 * The superblock identifies a store's cluster, its format and the cluster's incarnation. Each driver keeps it in the
 * store:
 *
 *     {"format":"archipelago-store","version":1,"clusterId":"…"}
 *     {"format":"archipelago-store","version":2,"clusterId":"…","incarnation":3}
 *     {"format":"archipelago-store","version":3,"clusterId":"…","incarnation":0,"keyId":"…"}
 *
 * A store has the lowest version that can describe it, so that exactly those releases refuse it that lack incarnations
 * (version 2) or encryption (version 3).
 */
import { ArchipelagoError } from '../base/index.ts';

const VERSION = 3;
const KEY_ID = /^[0-9a-f]{16}$/;

export interface Superblock {
  readonly clusterId: string;
  /** How many times the cluster has been recovered from an incomplete registry. */
  readonly incarnation: number;
  /** The id of the store key. Absent in a plain store. */
  readonly keyId?: string | undefined;
}

export function encodeSuperblock(format: string, { clusterId, incarnation, keyId }: Superblock): Uint8Array {
  const content =
    incarnation === 0 && keyId === undefined
      ? { format, version: 1, clusterId }
      : { format, version: keyId === undefined ? 2 : VERSION, clusterId, incarnation, keyId };
  return Buffer.from(`${JSON.stringify(content)}\n`);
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
  const { incarnation = 0, keyId } = found;
  if (typeof incarnation !== 'number' || !Number.isSafeInteger(incarnation) || incarnation < 0)
    throw damaged(place, null);
  const plain = { clusterId: found.clusterId, incarnation };
  if (found.version < VERSION && keyId === undefined) return plain;
  if (found.version < VERSION || typeof keyId !== 'string' || !KEY_ID.test(keyId)) throw damaged(place, null);
  return { ...plain, keyId };
}

function parse(
  bytes: Uint8Array,
  place: string,
): Partial<Record<'format' | 'version' | keyof Superblock, unknown>> | null {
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
