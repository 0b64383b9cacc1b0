/**
 * Hashmaps that are computed from the data, because no pieces have them. The object index stores them in pages. A page
 * has hashes and no block locations, so it keeps no data from GC, and each page is valid without the others.
 *
 *     m ACCOUNT 0 CONTAINER 0 NAME 0 UPLOAD 0 PAGE   of an object
 *     m 0 ROOT 0 SIZE 0 BLOCK_SIZE 0 PAGE            of all snapshots with this map
 */
import type { PageRef } from '../../base/index.ts';
import type { ObjectKey } from './keys.ts';
import { BLOCK_BYTES } from './pieces.ts';
import type { ObjectRecord } from './records.ts';

/** The number of hashes in each page but the last. */
export const PAGE_HASHES = 512;
/** The content that one page covers. */
export const HASHMAP_PAGE_BYTES = PAGE_HASHES * BLOCK_BYTES;
export const HASHMAPS = Buffer.from('m');
const PAGE_DIGITS = 8;

/** The content of a snapshot. Copies of the snapshot have the same map, and page ids are never reused. */
export interface SnapshotMap {
  readonly root: PageRef | null;
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
}

/** `tag` identifies the content, because that of a large object changes with its segments. */
export interface ObjectContentId extends ObjectKey {
  readonly upload: string;
  readonly tag: string;
}

/** The content that a hashmap describes. */
export type HashmapSubject = SnapshotMap | ObjectContentId;

/** Returns the key prefix of a hashmap's pages. */
export function hashmapPrefix(subject: HashmapSubject): string {
  if ('upload' in subject) return `m${[subject.account, subject.container, subject.name, subject.upload].join('\0')}\0`;
  const { root, sizeBytes, blockSizeBytes } = subject;
  const page = root === null ? '' : `${root.generation}.${root.sequence}.${root.checksum}`;
  return `m${['', page, sizeBytes, blockSizeBytes].join('\0')}\0`;
}

export const hashmapKey = (subject: HashmapSubject, page: number): Uint8Array =>
  Buffer.from(hashmapPrefix(subject) + String(page).padStart(PAGE_DIGITS, '0'));

/** `object` is null for the hashmap of a snapshot. */
export function parseHashmapKey(key: Uint8Array): { prefix: string; object: (ObjectKey & { upload: string }) | null } {
  const prefix = Buffer.from(key.subarray(0, -PAGE_DIGITS)).toString();
  const [account = '', container = '', name = '', upload = ''] = prefix.slice(1).split('\0');
  return { prefix, object: account === '' ? null : { account, container, name, upload } };
}

export const tagOf = (subject: HashmapSubject): string => ('tag' in subject ? subject.tag : '');

/** Returns the map of an object that is a copy of a snapshot, or null. */
export function snapshotMapOf(record: Pick<ObjectRecord, 'snapshot' | 'size' | 'blockBytes'>): SnapshotMap | null {
  const { snapshot, size: sizeBytes, blockBytes: blockSizeBytes } = record;
  return snapshot && { root: snapshot.root, sizeBytes, blockSizeBytes };
}
