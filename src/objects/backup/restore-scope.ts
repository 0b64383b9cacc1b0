/** What the rows of a restore are a part of, and the names that they get. */

interface Renaming {
  readonly from: string;
  readonly to: string;
}

export interface RestoreScope {
  readonly level: 'account' | 'bucket' | 'folder' | 'object';
  readonly newBucket?: string | undefined;
  readonly renamedObject?: Renaming | undefined;
  /** Prefixes that end with a slash. An empty one is the top of a bucket. */
  readonly folder?: Renaming | undefined;
}

export const isRenamed = ({ renamedObject, folder, newBucket }: RestoreScope): boolean =>
  folder ? folder.from !== folder.to || newBucket !== undefined : renamedObject !== undefined;

export const restoredName = ({ renamedObject, folder }: RestoreScope, name: string): string =>
  folder ? replacePrefix(name, folder.from, folder.to) : (renamedObject?.to ?? name);

export const originalName = ({ renamedObject, folder }: RestoreScope, name: string): string =>
  folder ? replacePrefix(name, folder.to, folder.from) : (renamedObject?.from ?? name);

/** The only name without the prefix is that of a Swift folder marker, which lacks the slash. */
const replacePrefix = (name: string, from: string, to: string) =>
  name.startsWith(from) ? to + name.slice(from.length) : to.slice(0, -1);
