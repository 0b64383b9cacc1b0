/** A path is `ACCOUNT/BUCKET/NAME`. That of a folder or a bucket ends with a slash. */

/** The only bucket with a trash. */
export const BOX = 'lab/box/';
export const BARE = 'lab/bare/';
/** Its ACLs let the admin of `lab` read and write. */
export const INBOX = 'partner/inbox/';

export const isFolder = (path: string): boolean => path.endsWith('/');

export const contains = (outer: string, path: string): boolean =>
  isFolder(outer) ? path.startsWith(outer) : path === outer;

export function split(path: string) {
  const [account = '', bucket = '', ...parts] = path.split('/');
  return { account, bucket, name: parts.join('/') };
}

export const bucketOf = (path: string): string => `${split(path).account}/${split(path).bucket}/`;

export const parentOf = (path: string): string => path.replace(/[^/]+\/?$/, '');

export const baseNameOf = (path: string): string => path.slice(parentOf(path).length);

/** Returns the folders above a path, the nearest first and the bucket last. */
export const foldersAbove = (path: string): string[] =>
  split(path).name === '' ? [] : [parentOf(path), ...foldersAbove(parentOf(path))];

/** Returns the name that a copy or a move gives to a path in `from`. */
export const targetOf = ({ from, to }: { from: string; to: string }, path: string): string =>
  isFolder(to) && !isFolder(from) ? to + baseNameOf(from) : to + path.slice(from.length);
