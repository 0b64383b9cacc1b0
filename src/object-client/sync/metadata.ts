/** Which metadata of an object outlives a change of its content, and what an upload adds. Browsers run this too. */
import type { Headers, RemoteObject } from '../container.ts';

export const MTIME = 'x-object-meta-mtime';
export const SIGNATURE_BYTES = 4;
/** In octal. s3fs and rclone disagree on the base of the number in the key `mode`. */
const PERMISSIONS = 'x-object-meta-permissions';
const USER_PREFIX = 'x-object-meta-';
const RCLONE_MD5 = 'x-object-meta-md5chksum';
const S3CMD_ATTRIBUTES = 'x-object-meta-s3cmd-attrs';
const CONTENT_HEADERS = /^(content-(type|disposition|encoding|language)|cache-control|x-robots-tag)$/;
/** The keys of user metadata that describe particular bytes. Other clients trust them more than the content. */
const BYTE_KEYS = [
  /md5|sha-?\d|crc-?\d|blake-?\d|xxh|adler32|ch?e?c?ksum/,
  /(^|[^a-z])(content|file)?(sha|crc|hash|hashes|digest|etag|b\dsum)($|[^a-z])/,
  /(^|[^a-z])mtime|last.?modified(?!.?by)|modified.?time/,
  /^((content|file|original|uncompressed).?)(size|length)$/,
  // s3cmd and the MinIO client pack checksums and times into one value.
  /^(s3cmd|mc)-attrs$/,
  // The envelopes of client-side encryption.
  /^(x-amz-(key|key-v2|iv|matdesc|(wrap|cek)-alg|tag-len|unencrypted-.*)|s3tools-gpgenc)$/,
];
/** The first bytes of content in each encoding, in hex. */
const SIGNATURES = new Map([
  ['gzip', /^1f8b/],
  ['x-gzip', /^1f8b/],
  ['zstd', /^28b52ffd/],
  ['deflate', /^78(01|5e|9c|da)/],
  ['compress', /^1f9d/],
]);

/** The expiry time is not among them: the file would disappear from the destination. */
export function metadataOf({ headers }: RemoteObject): Headers {
  const kept = Object.entries(headers ?? {}).filter(
    ([name]) => name.startsWith(USER_PREFIX) || CONTENT_HEADERS.test(name),
  );
  return Object.fromEntries(kept.map(([name, value]) => [name, String(value)]));
}

/** `signature` has the first bytes of the new content, in hex. */
export function metadataAfterChange(object: RemoteObject, signature: string): Headers {
  const checksums = [object.etag, object.merkleHash ?? '']
    .filter((hex) => /^[0-9a-f]{32,}$/.test(hex))
    .flatMap((hex) => [hex, hex.toUpperCase(), base64Of(hex)]);
  const isStale = (name: string, value: string) => {
    if (name === 'content-encoding') return !hasEncoding(object.name, signature, value);
    if (!name.startsWith(USER_PREFIX)) return false;
    const key = name.slice(USER_PREFIX.length);
    return BYTE_KEYS.some((pattern) => pattern.test(key)) || checksums.some((each) => value.includes(each));
  };
  return Object.fromEntries(Object.entries(metadataOf(object)).filter(([name, value]) => !isStale(name, value)));
}

/** The ETag of a large object looks like an MD5, but is quoted. A listing does not show the difference. */
export function hasMd5Etag({ etag, headers }: RemoteObject): boolean {
  return /^[0-9a-f]{32}$/.test(etag) && !String(headers?.etag).startsWith('"');
}

/**
 * Returns the metadata in which rclone and s3cmd look for an MD5 if the ETag is none. Without it, `s3cmd sync` and
 * `rclone --checksum` take a file of the same size for unchanged.
 */
export function md5Metadata(md5Hex: string, mtimeMs: number, replaced: RemoteObject | null): Headers {
  const previous = String(replaced?.headers?.[S3CMD_ATTRIBUTES] ?? '').split('/');
  const ownership = previous.filter((field) => /^([ug]id|[ug]name|mode):/.test(field));
  const fields = [...ownership, `md5:${md5Hex}`, `mtime:${Math.floor(mtimeMs / 1000)}`];
  return { [RCLONE_MD5]: base64Of(md5Hex), [S3CMD_ATTRIBUTES]: fields.join('/') };
}

export function fileMetadata(mtimeMs: number): Headers {
  return { [MTIME]: (mtimeMs / 1000).toFixed(6), 'x-object-keep-tags': 'true' };
}

export const permissionMetadata = (mode: number): Headers => ({
  [PERMISSIONS]: (mode & 0o777).toString(8).padStart(3, '0'),
});

/** Returns the mode, before the umask, of a new file for the object. Its owner can always read and write it. */
export function permissionsOf({ headers }: RemoteObject): number {
  const stored = String(headers?.[PERMISSIONS]);
  return /^[0-7]{3}$/.test(stored) ? Number.parseInt(stored, 8) | 0o600 : 0o666;
}

const base64Of = (hex: string) => btoa(hex.replace(/../g, (byte) => String.fromCharCode(Number.parseInt(byte, 16))));

function hasEncoding(name: string, signature: string, header: string): boolean {
  const outermost = header.split(',').at(-1)!.trim().toLowerCase();
  // Brotli has no signature.
  return outermost === 'br' ? name.endsWith('.br') : (SIGNATURES.get(outermost)?.test(signature) ?? true);
}
