/** Finds the file with the key that librados uses for a user: a keyring, or a `keyfile`, which takes precedence. */

import { statSync } from 'node:fs';
import { readSmallFile } from '../../base/index.ts';

const DEFAULT_KEYRINGS =
  '/etc/ceph/$cluster.$name.keyring,/etc/ceph/$cluster.keyring,/etc/ceph/keyring,/etc/ceph/keyring.bin';

/**
 * Returns the first existing candidate, or null. `user` has no `client.` prefix. Throws if `confFile` is unreadable.
 */
export function findKeyring(confFile: string, user: string): string | null {
  return keyringPaths(confFile, user).find((path) => statSync(path, { throwIfNoEntry: false })?.isFile()) ?? null;
}

/** Returns the text from which librados takes the user's key, or null if there is none or it is unreadable. */
export function readKeySource(confFile: string, user: string): { file: string; text: string } | null {
  try {
    const key = settingOf(readSmallFile(confFile).toString(), user, 'key');
    if (key !== undefined) return { file: confFile, text: key };
    const file = findKeyring(confFile, user);
    return file === null ? null : { file, text: readSmallFile(file).toString() };
  } catch {
    // The caller reports the error of librados instead.
    return null;
  }
}

/** Returns the candidates in the order in which librados tries them. */
export function keyringPaths(confFile: string, user: string): string[] {
  const conf = readSmallFile(confFile).toString();
  const setting = settingOf(conf, user, 'keyfile') ?? settingOf(conf, user, 'keyring') ?? DEFAULT_KEYRINGS;
  const variables: Readonly<Record<string, string>> = {
    cluster: 'ceph',
    type: 'client',
    id: user,
    name: `client.${user}`,
  };
  return setting
    .replace(/\$\{?(cluster|type|id|name)\}?/g, (_, name: string) => variables[name]!)
    .split(/[,;\s]+/)
    .filter((path) => path !== '');
}

function settingOf(conf: string, user: string, key: string): string | undefined {
  const settings = new Map<string, string>();
  let section = 'global';
  for (const line of conf.split('\n')) {
    section = /^\s*\[([^\]]+)\]/.exec(line)?.[1]?.trim() ?? section;
    const value = new RegExp(`^\\s*${key}\\s*=\\s*["']?([^#;"']*)`).exec(line)?.[1];
    if (value !== undefined) settings.set(section, value.trim());
  }
  return settings.get(`client.${user}`) ?? settings.get('client') ?? settings.get('global');
}
