/** Finds the file with the key that librados uses for a user: a keyring, or a `keyfile`, which takes precedence. */
import { readFileSync, statSync } from 'node:fs';

const DEFAULT_KEYRINGS =
  '/etc/ceph/$cluster.$name.keyring,/etc/ceph/$cluster.keyring,/etc/ceph/keyring,/etc/ceph/keyring.bin';

/**
 * Returns the first existing candidate, or null. `user` has no `client.` prefix. Throws if `confFile` is unreadable.
 */
export function findKeyring(confFile: string, user: string): string | null {
  return keyringPaths(confFile, user).find((path) => statSync(path, { throwIfNoEntry: false })?.isFile()) ?? null;
}

/** Returns the candidates in the order in which librados tries them. */
export function keyringPaths(confFile: string, user: string): string[] {
  const conf = readFileSync(confFile, 'utf8');
  const settingOf = (key: string) => {
    const bySection = settingsOf(conf, key);
    return bySection.get(`client.${user}`) ?? bySection.get('client') ?? bySection.get('global');
  };
  const setting = settingOf('keyfile') ?? settingOf('keyring') ?? DEFAULT_KEYRINGS;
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

function settingsOf(conf: string, key: string): Map<string, string> {
  const settings = new Map<string, string>();
  let section = 'global';
  for (const line of conf.split('\n')) {
    section = /^\s*\[([^\]]+)\]/.exec(line)?.[1]?.trim() ?? section;
    const value = new RegExp(`^\\s*${key}\\s*=\\s*["']?([^#;"']*)`).exec(line)?.[1];
    if (value !== undefined) settings.set(section, value.trim());
  }
  return settings;
}
