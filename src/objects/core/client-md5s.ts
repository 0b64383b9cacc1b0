/** The user metadata in which rclone and s3cmd find the MD5 of an object whose ETag is none. */
import type { ObjectRecord } from './records.ts';

const MD5_HEADERS = ['x-object-meta-md5chksum', 'x-object-meta-s3cmd-attrs'];

type Content = Pick<ObjectRecord, 'headers' | 'merkle' | 'size'>;

/** A client may send all metadata of the replaced object again, and rclone would reject the download. */
export function withoutStaleMd5s({ headers, merkle, size }: Content, replaced: Content | null): Content['headers'] {
  if (replaced?.merkle === undefined || (replaced.merkle === merkle && replaced.size === size)) return headers;
  return Object.fromEntries(
    Object.entries(headers).filter(([name, value]) => !MD5_HEADERS.includes(name) || value !== replaced.headers[name]),
  );
}
