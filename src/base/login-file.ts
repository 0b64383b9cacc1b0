/** Locates the file of `archipelago login`. The admin client needs it too, to give a tenant the right advice. */
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';

/** Returns null if the environment names no home directory. */
export function loginFileOf({ ARCHIPELAGO_LOGIN_FILE: file, XDG_CONFIG_HOME: config = '', HOME }: NodeJS.ProcessEnv) {
  const directory = isAbsolute(config) ? config : HOME && join(HOME, '.config');
  return file || (directory ? join(directory, 'archipelago', 'login.json') : null);
}

export function isTenant(environment: NodeJS.ProcessEnv): boolean {
  return Boolean(environment.ST_AUTH || environment.ST_KEY) || existsSync(loginFileOf(environment) ?? '');
}
