/** Files, folders and buckets, and their addresses in the page. It needs no browser. */
import type { ObjectLocation } from '../../../object-client/location.ts';

export interface Place {
  readonly account: string;
  /** Empty for the account's list of buckets. */
  readonly bucket: string;
  /** Empty for a bucket. The name of a folder ends with a slash. */
  readonly name: string;
}

/** A row of a listing. A folder has null for its attributes. */
export interface Entry extends Place {
  readonly isFolder: boolean;
  readonly bytes: number | null;
  readonly modifiedAt: string | null;
  readonly etag: string | null;
  readonly contentType: string | null;
}

/** The read-only bucket with the account's snapshots. */
export const SNAPSHOTS = 'snapshots';

export const keyOf = ({ account, bucket, name }: Place): string => `${account}/${bucket}/${name}`;

/** Returns the last part of the path. It is empty between two slashes. */
export function baseName({ account, bucket, name }: Place): string {
  return name === '' ? bucket || account : name.replace(/\/$/, '').split('/').at(-1)!;
}

/** Like `baseName`, but always visible and on one line. */
export function displayName(place: Place): string {
  const name = baseName(place).replace(/[^ -\u{10ffff}]/gu, (control) =>
    String.fromCharCode(0x2400 + control.charCodeAt(0)),
  );
  return name.trim() === '' ? '(no name)' : name;
}

export function parentOf({ account, bucket, name }: Place): Place {
  if (name === '') return { account, bucket: '', name };
  return { account, bucket, name: name.slice(0, name.slice(0, -1).lastIndexOf('/') + 1) };
}

/** Returns the places above this one, from the account down. */
export function ancestorsOf(place: Place): Place[] {
  return place.bucket === '' ? [] : [...ancestorsOf(parentOf(place)), parentOf(place)];
}

export function locationOf(place: Place & { readonly isFolder?: boolean }): ObjectLocation {
  const { account, bucket: container, name, isFolder = name === '' || name.endsWith('/') } = place;
  // Without its slash, this folder would stand for the whole bucket.
  if (isFolder && name === '/') throw new Error('this folder has no name: open it, and select its content instead');
  return { account, container, name: isFolder ? name.slice(0, -1) : name, isFolder };
}

/** Returns the link to a folder, a bucket or an account. */
export function hrefOf({ account, bucket, name }: Place): string {
  const segments = name.split('/').slice(0, -1);
  const parts = [account, bucket, ...(segments.includes('') ? [name] : segments)];
  return `#/files/${parts.filter(Boolean).map(encodeURIComponent).join('/')}`;
}

/** The reverse of `hrefOf`, for a path of the router. */
export function placeAt(path: string): Place | null {
  try {
    const [, section, account, bucket = '', ...segments] = path.split('/').map(decodeURIComponent);
    if (section !== 'files' || !account || `${account}${bucket}`.includes('/')) return null;
    return { account, bucket, name: bucket && segments.join('/').replace(/[^/]$/, '$&/') };
  } catch {
    // The path has a malformed escape.
    return null;
  }
}
