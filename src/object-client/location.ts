/** The command-line syntax for objects, folders and buckets: `object:/ACCOUNT/BUCKET[/NAME]`. */
import { ArchipelagoError } from '../base/portable.ts';

/** An object, or with empty last fields its container, its account or all accounts. */
export interface ObjectPath {
  readonly account: string;
  readonly container: string;
  readonly name: string;
}

/** A path as a user has given it. Only the name of a folder such as `docs//` or `/` keeps its trailing slashes. */
export interface ObjectLocation extends ObjectPath {
  /** The location is a container, or ended with a slash. */
  readonly isFolder: boolean;
}

export const isObjectLocation = (text: string): boolean => text.startsWith('object:');

/** Refuses a folder with an empty name, such as `docs//`, which must never be taken for its parent. */
export function parseLocation(text: string): ObjectLocation {
  const location = parseListedLocation(text);
  if (!location.name.endsWith('/')) return location;
  throw new ArchipelagoError('invalid-argument', `'${text}' names a folder with an empty name`, {
    hint: 'for its parent, end the path with one slash; otherwise name its objects, which `objects ls` lists',
  });
}

/** Accepts every path that a listing prints. */
export function parseListedLocation(text: string): ObjectLocation {
  const [, account, container, path = ''] = /^object:\/([^/]+)\/([^/]+)(?:\/(.*))?$/s.exec(text) ?? [];
  if (account === undefined || container === undefined)
    throw new ArchipelagoError('invalid-argument', `'${text}' is not an object path`, {
      hint: 'use the form object:/ACCOUNT/BUCKET[/NAME]',
    });
  const name = /[^/]\/$/.test(path) ? path.slice(0, -1) : path;
  return { account, container, name, isFolder: path === '' || path.endsWith('/') };
}

/** Returns the prefix of the names in a folder. */
export const prefixOf = ({ name }: ObjectPath): string => (name === '' || name.endsWith('/') ? name : `${name}/`);

export function formatLocation({ account, container, name }: ObjectPath): string {
  return `object:/${[account, container, name].filter(Boolean).join('/')}`;
}
