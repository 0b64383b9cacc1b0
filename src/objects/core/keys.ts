/**
 * The key layout of the object index. Keys sort bytewise, so a listing is one key range:
 *
 *     a ACCOUNT
 *     b BUCKET                                 the account that has claimed a bucket name
 *     c ACCOUNT 0 CONTAINER
 *     o ACCOUNT 0 CONTAINER 0 NAME
 *     g ACCOUNT 0 CONTAINER 0 NAME 0 UPLOAD    an overwritten or deleted object, see `Tombstone`
 *     d ACCOUNT 0 CONTAINER 0 NAME 0 UPLOAD 0 READING   the disk layout of an object that has been cloned
 *     e ACCOUNT 0 CONTAINER 0 NAME 0 ID 0 NUMBER   a part of a multipart upload
 *     f ACCOUNT 0 CONTAINER 0 NAME 0 ID        a multipart upload that has ended
 *     h SHA256 0 ACCOUNT                       a block with this hash, in base64url
 *     h SHA256 . CLASS 0 ACCOUNT               the same in a storage class other than the default one
 *     i ACCOUNT 0 CONTAINER 0 DIGESTS          an upload by hashmap, see `pending/records.ts`
 *     j                                        the progress of the lifecycle walk
 *     k KIND 0 ACCOUNT 0 CONTAINER             a configuration, such as a policy
 *     l LIST 0                                 a piece list, see `PieceLists`
 *     l LIST 0 END                             one of its pages, by the offset at which it ends, in 16 digits
 *     m ...                                    a page of a computed hashmap, see `hashmaps.ts`
 *     n ACCOUNT 0 USER 0 SHA256                a posted block, see `PostedBlocks`
 *     p ACCOUNT 0 CONTAINER 0 NAME             the share and link of a path, see `SharedPath`
 *     p ACCOUNT 0 CONTAINER 0                  the number of the container's shared paths
 *     q                                        how long recent owners ran, see `IndexClock`
 *     r STAMP SENDER : NUMBER                  the result of a request, see `Receipts`
 *     s ID                                     a snapshot that an object or a tombstone refers to, in 16 digits
 *     t LIST                                   a piece list that no record names
 *     u ACCOUNT 0 CONTAINER 0 NAME 0 ID        a multipart upload, see `multipart/records.ts`
 *     v ACCOUNT 0 CONTAINER 0 NAME 0 NUMBER    an old version, see `version-codec.ts`
 *     w AUDIENCE 0 ACCOUNT 0 CONTAINER         how many shares name this audience
 *     w AUDIENCE 0 ACCOUNT 0                   the audience is a member of one of the account's groups
 *     x SECONDS 0 ACCOUNT 0 CONTAINER 0 NAME   the expiry time of an object, in 12 digits
 *     y TOKEN                                  the object of a public link
 *
 * The blanks are not stored. 0 is a zero byte, which no name contains. All other letters are unused.
 */
import { ArchipelagoError, type VolumeId } from '../../base/index.ts';
import type { IndexTime } from './records.ts';

const SEPARATOR = '\0';
const SECONDS_DIGITS = 12;
const ID_DIGITS = 16;

/** The full name of an object. */
export interface ObjectKey {
  readonly account: string;
  readonly container: string;
  readonly name: string;
}

export const CONTAINERS = Buffer.from('c');
export const TOMBSTONES = Buffer.from('g');
export const LIFECYCLE_PROGRESS = Buffer.from('j');
export const POSTED = Buffer.from('n');
export const TENURES = Buffer.from('q');
export const RECEIPTS = Buffer.from('r');
export const SNAPSHOTS = Buffer.from('s');
export const UNHELD_LISTS = Buffer.from('t');
export const EXPIRIES = Buffer.from('x');

export const accountKey = (account: string): Uint8Array => key('a', account);
export const containerKey = (account: string, container: string): Uint8Array => key('c', account, container);
export const objectKey = ({ account, container, name }: ObjectKey): Uint8Array => key('o', account, container, name);
export const tombstoneKey = ({ account, container, name }: ObjectKey, upload: string): Uint8Array =>
  key('g', account, container, name, upload);
export const diskKey = ({ account, container, name }: ObjectKey, upload: string, reading: string): Uint8Array =>
  key('d', account, container, name, upload, reading);
export const expiryKey = (seconds: number, { account, container, name }: ObjectKey): Uint8Array =>
  key('x', digits(seconds), account, container, name);

export const bucketKey = (bucket: string): Uint8Array => key('b', bucket);
export const configurationKey = (kind: string, { account, container }: Omit<ObjectKey, 'name'>): Uint8Array =>
  key('k', kind, account, container);

const hashName = (sha256: string): string => Buffer.from(sha256, 'hex').toString('base64url');
/** `className` must be absent for the default class. An empty account gives the prefix of all accounts. */
export const hashKey = (sha256: string, account: string, className?: string): Uint8Array =>
  key('h', className === undefined ? hashName(sha256) : `${hashName(sha256)}.${className}`, account);
/** Returns the key prefix of the entries for a hash in all accounts and classes. */
export const hashesOf = (sha256: string): Uint8Array => key('h', hashName(sha256));
/** Like `hashesOf`, without the default class. */
export const classHashesOf = (sha256: string): Uint8Array => key('h', `${hashName(sha256)}.`);

export const postedKey = ({ account, user }: { account: string; user: string }, sha256: string): Uint8Array =>
  key('n', account, user, hashName(sha256));
/** Returns the key prefix of an account's posted blocks. */
export const postedKeysOf = (account: string): Uint8Array => key('n', account, '');
export const parsePostedKey = (found: Uint8Array): { readonly account: string } => ({
  account: textOf(found.subarray(POSTED.byteLength)).split(SEPARATOR)[0]!,
});

export const shareKey = ({ account, container, name }: ObjectKey): Uint8Array => key('p', account, container, name);
export const linkKey = (token: string): Uint8Array => key('y', token);
export const audienceKey = (audience: string, { account, container }: Omit<ObjectKey, 'name'>): Uint8Array =>
  key('w', audience, account, container);
/** Returns the key prefix of an audience's entries. */
export const sharersOf = (audience: string): Uint8Array => key('w', audience, '');

export function parseAudienceKey(found: Uint8Array): Omit<ObjectKey, 'name'> & { readonly audience: string } {
  const [audience = '', account = '', container = ''] = textOf(found.subarray(1)).split(SEPARATOR);
  return { audience, account, container };
}

export const listKey = (list: string): Uint8Array => key('l', list, '');
export const pageKey = (list: string, end: number): Uint8Array => key('l', list, String(end).padStart(ID_DIGITS, '0'));
export const unheldKey = (list: string): Uint8Array => key('t', list);
export const parseUnheldKey = (found: Uint8Array): string => textOf(found.subarray(UNHELD_LISTS.byteLength));

export function parsePageKey(found: Uint8Array): { readonly list: string; readonly end: number } {
  const [list = '', end = ''] = textOf(found.subarray(1)).split(SEPARATOR);
  return { list, end: Number(end) };
}

export const receiptKey = (id: string): Uint8Array => key('r', id);
/** The start of a request id. Stamps sort like their times, to the second. */
export const stampOf = ({ epoch, atMs }: IndexTime): string => digits(epoch) + digits(Math.floor(atMs / 1000));

export const snapshotKey = (id: VolumeId): Uint8Array => key('s', String(id).padStart(ID_DIGITS, '0'));
export const parseSnapshotKey = (found: Uint8Array): VolumeId =>
  Number(textOf(found.subarray(SNAPSHOTS.byteLength))) as VolumeId;

/** Returns the key prefix of an account's containers. */
export const containersOf = (account: string): Uint8Array => key('c', account, '');
export const objectsOf = (account: string, container: string): Uint8Array => key('o', account, container, '');

/** Returns the lowest possible expiry key of this second. */
export const expiriesFrom = (seconds: number): Uint8Array => key('x', digits(seconds));

export function parseExpiryKey(found: Uint8Array): { readonly seconds: number; readonly place: ObjectKey } {
  const [seconds = '', account = '', container = '', name = ''] = textOf(found.subarray(EXPIRIES.byteLength)).split(
    SEPARATOR,
  );
  return { seconds: Number(seconds), place: { account, container, name } };
}

/** Takes any key that has the full name of an object after its letter. */
export function placeOf(found: Uint8Array): ObjectKey {
  const [account = '', container = '', name = ''] = textOf(found.subarray(1)).split(SEPARATOR);
  return { account, container, name };
}

/** Returns the account that a record belongs to, or null if its key names none. */
export function accountOfKey(found: string): string | null {
  const [first, second] = found.slice(1).split(SEPARATOR);
  if (/^[acdefginopuv]/.test(found)) return first || null;
  return /^[hkwx]/.test(found) ? second || null : null;
}

export function parseTombstoneKey(tombstone: Uint8Array): { readonly upload: string; readonly place: ObjectKey } {
  const [account = '', container = '', name = '', upload = ''] = textOf(
    tombstone.subarray(TOMBSTONES.byteLength),
  ).split(SEPARATOR);
  return { upload, place: { account, container, name } };
}

/** Returns the first key after all keys with this prefix. UTF-8 has no byte 0xff, so the last byte cannot overflow. */
export function prefixEnd(start: Uint8Array): Uint8Array {
  const end = Buffer.from(start);
  end[end.byteLength - 1] = (end.at(-1) ?? 0) + 1;
  return end;
}

/** Returns the immediate successor of a key. */
export function next(after: Uint8Array): Uint8Array {
  return Buffer.concat([after, Buffer.alloc(1)]);
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
}

function digits(seconds: number): string {
  return String(seconds).padStart(SECONDS_DIGITS, '0');
}

function key(letter: string, ...names: readonly string[]): Uint8Array {
  // Otherwise one account could construct the keys of another.
  if (names.some((name) => name.includes(SEPARATOR)))
    throw new ArchipelagoError('invalid-argument', 'a name has a zero byte');
  return Buffer.from(letter + names.join(SEPARATOR));
}
