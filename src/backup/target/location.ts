/** The syntax of a backup target: a directory, or `s3://BUCKET/PREFIX`. */

import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { ArchipelagoError, refuseProblem, textProblem } from '../../base/index.ts';

/** Leaves space for our own keys within the 1,024 bytes of an S3 key. */
const MAX_LOCATION_BYTES = 800;
const hint = 'a target is a directory, or s3://BUCKET/PREFIX';

export interface S3Location {
  readonly kind: 's3';
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
}

export type Location = S3Location | { readonly kind: 'directory'; readonly path: string };

/** No error repeats the text, which may contain credentials. */
export function parseLocation(text: string): Location {
  if (text === '') throw new ArchipelagoError('invalid-argument', 'the target is empty', { hint });
  refuseProblem('the target', textProblem(text, MAX_LOCATION_BYTES, hint));
  if (/^(s3a?|https?)[;.]?(\/\/|\\)/i.test(text))
    throw new ArchipelagoError('invalid-argument', 'the target looks like a URL without its colon', {
      hint: `${hint}; write ./NAME for a directory of that name`,
    });
  if (text.startsWith('~'))
    throw new ArchipelagoError('invalid-argument', 'the target begins with a ~ that the shell has not expanded', {
      hint: 'write $HOME in its place, or ./~ for a directory of that name',
    });
  // A mistyped URL or `host:path` must not become a local directory.
  if (!/^[^/]*:/.test(text)) return { kind: 'directory', path: resolve(text) };
  if (!text.startsWith('s3://'))
    throw new ArchipelagoError('invalid-argument', 'the target has an unsupported scheme', {
      hint: `${hint}; write ./NAME for a directory with a colon in its name`,
    });
  const [bucket = '', ...path] = text.slice('s3://'.length).split('/');
  if (!/^[A-Za-z0-9][\w.-]{0,254}$/.test(bucket) || /[?#]/.test(text))
    throw new ArchipelagoError('invalid-argument', 'an S3 target must consist of a bucket name and a prefix only', {
      hint: 'set the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and the server in AWS_ENDPOINT_URL',
    });
  if (path.some((part) => part === '.' || part === '..'))
    throw new ArchipelagoError('invalid-argument', "the prefix of an S3 target must not contain '.' or '..'", { hint });
  return { kind: 's3', bucket, prefix: path.map((part) => part && `${part}/`).join('') };
}

/** Follows no symbolic link. */
export const isSameLocation = (a: string, b: string) => isDeepStrictEqual(parseLocation(a), parseLocation(b));
