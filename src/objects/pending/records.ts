/**
 * The keys and the stored form of pending uploads: uploads by hashmap between their first request and their commit.
 * A user has at most one for each object name.
 */
import { hash } from 'node:crypto';
import type { TableEntry } from '../../mapper/index.ts';
import { type ObjectKey, objectsOf } from '../core/keys.ts';
import { recordCodec } from '../record-codec.ts';

export const PENDING = Buffer.from('i');

/** The owner of posted blocks. */
export interface Uploader {
  readonly account: string;
  /** Identifies the user and the user's key, so that a later user with the same name is another uploader. */
  readonly user: string;
}

export interface PendingUpload {
  readonly name: string;
  /** `ACCOUNT:USER`. */
  readonly writer: string;
  /** Distinguishes the upload from earlier ones under its key. */
  readonly id: string;
  readonly merkle: string;
  /** The size of the new object. */
  readonly bytes: number;
  /** The size of the version that the commit would remove, when that was last examined. */
  readonly freedBytes: number;
  /** The total of the posted blocks whose payer is this upload. */
  readonly receivedBytes: number;
  /** An upload that has ended has no charge. Its record stays for a while, to refuse the blocks in flight. */
  readonly state: 'open' | 'over-quota' | 'aborted';
  /** Wall-clock time. */
  readonly expiresAtMs: number;
}

/** Returns the upload's share of the `postedBytes` of its target's account and container. */
export const chargeOf = (upload: PendingUpload | null): number =>
  upload?.state === 'open' ? Math.max(0, Math.min(upload.receivedBytes, upload.bytes) - upload.freedBytes) : 0;

/** Names are hashed, because each posted block stores the keys of its uploads. */
const digest = (text: string) => Buffer.from(hash('sha256', text, 'base64url').slice(0, 16));

export const pendingInAccount = (account: string): Uint8Array => pendingIn({ account, container: '' }).subarray(0, -1);
export const pendingIn = ({ account, container }: Omit<ObjectKey, 'name'>): Uint8Array =>
  Buffer.concat([PENDING, objectsOf(account, container).subarray(1)]);
/** Returns the key prefix of all users' uploads to a name. */
export const pendingFor = (target: ObjectKey): Uint8Array => Buffer.concat([pendingIn(target), digest(target.name)]);
export const pendingKey = (target: ObjectKey, { account, user }: Uploader): Uint8Array =>
  Buffer.concat([pendingFor(target), digest(`${account}:${user}`)]);

/** A tag names one upload. The tags that version 0.4.0 has stored have no zero byte, and no record. */
export const tagOf = (key: Uint8Array, { id }: Pick<PendingUpload, 'id'>): string => `${Buffer.from(key)}\0${id}`;
export const hasRecord = (tag: string): boolean => tag.includes('\0');
export const keyOfTag = (tag: string): Buffer => Buffer.from(tag.slice(0, tag.lastIndexOf('\0')));

const uploads = recordCodec<PendingUpload>('pending upload', {
  name: { id: 1, type: 'string' },
  writer: { id: 2, type: 'string' },
  id: { id: 3, type: 'string' },
  merkle: { id: 4, type: 'string' },
  bytes: { id: 5, type: 'double' },
  freedBytes: { id: 6, type: 'double' },
  receivedBytes: { id: 7, type: 'double' },
  state: { id: 8, type: 'string' },
  expiresAtMs: { id: 9, type: 'double' },
});

export function pendingOf(entry: TableEntry | null): PendingUpload | null {
  if (entry === null) return null;
  const { name, writer, id, merkle, bytes, freedBytes, receivedBytes, state, expiresAtMs } = uploads.decode(
    entry.value,
  );
  return { name, writer, id, merkle, bytes, freedBytes, receivedBytes, state, expiresAtMs };
}

export function pendingEntry(key: Uint8Array, upload: PendingUpload): TableEntry {
  return { key, value: uploads.encode(upload), blocks: [] };
}
