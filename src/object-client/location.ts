/** The command-line syntax for objects, folders and buckets: `object:/ACCOUNT/BUCKET[/NAME]`. */
import { ArchipelagoError } from '../base/portable.ts';

export interface ObjectLocation {
  readonly account: string;
  readonly container: string;
  /** Without trailing slashes. Empty for the whole container. */
  readonly name: string;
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
  const name = path.replace(/\/+$/, '');
  return { account, container, name, isFolder: name === '' || name !== path };
}

export function formatLocation({ account, container, name }: Omit<ObjectLocation, 'isFolder'>): string {
  return `object:/${account}/${container}${name === '' ? '' : `/${name}`}`;
}
