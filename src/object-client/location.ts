/** The command-line syntax for objects, folders and buckets: `object:/ACCOUNT/BUCKET[/NAME]`. */
import { ArchipelagoError, withoutTrailingSlashes } from '../base/portable.ts';

/** An object, or with empty last fields its container, its account or all accounts. */
export interface ObjectPath {
  readonly account: string;
  readonly container: string;
  readonly name: string;
}

/** A path as a user has given it. Its name has no trailing slashes. */
export interface ObjectLocation extends ObjectPath {
  /** The location is a container, or ended with a slash. */
  readonly isFolder: boolean;
}

export const isObjectLocation = (text: string): boolean => text.startsWith('object:');

export function parseLocation(text: string): ObjectLocation {
  const [, account, container, path = ''] = /^object:\/([^/]+)\/([^/]+)(?:\/(.*))?$/s.exec(text) ?? [];
  if (account === undefined || container === undefined)
    throw new ArchipelagoError('invalid-argument', `'${text}' is not an object path`, {
      hint: 'use the form object:/ACCOUNT/BUCKET[/NAME]',
    });
  const name = withoutTrailingSlashes(path);
  return { account, container, name, isFolder: name === '' || name !== path };
}

export function formatLocation({ account, container, name }: ObjectPath): string {
  return `object:/${[account, container, name].filter(Boolean).join('/')}`;
}
