/**
 * The superblock identifies a store's cluster, its format and the cluster's incarnation. Each driver keeps it in the
 * store:
 *
 *     {"format":"archipelago-store","version":1,"clusterId":"…"}
 *     {"format":"archipelago-store","version":2,"clusterId":"…","incarnation":3}
 *
 * Version 2 was introduced with incarnations, so that releases without them refuse a store that has one.
 */
import { ArchipelagoError } from '../base/index.ts';

const VERSION = 2;

export interface Superblock {
  readonly clusterId: string;
  /** How many times the cluster has been recovered from an incomplete registry. */
  readonly incarnation: number;
}

export function encodeSuperblock(format: string, { clusterId, incarnation }: Superblock): Uint8Array {
  const content =
    incarnation === 0 ? { format, version: 1, clusterId } : { format, version: VERSION, clusterId, incarnation };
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
  if (clusterId !== null && found.clusterId !== clusterId) {
    throw new ArchipelagoError('conflict', `${place} belongs to cluster ${String(found.clusterId)}, not ${clusterId}`, {
      hint: 'point this node at the store of its own cluster',
    });
  }
  const { incarnation = 0 } = found;
  if (typeof found.clusterId !== 'string' || !Number.isSafeInteger(incarnation)) throw damaged(place, null);
  return { clusterId: found.clusterId, incarnation: incarnation as number };
}

function parse(
  bytes: Uint8Array,
  place: string,
): Partial<Record<'format' | 'version' | 'clusterId' | 'incarnation', unknown>> | null {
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
