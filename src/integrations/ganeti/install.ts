/**
 * Writes the ExtStorage provider where Ganeti looks for it: one program under the name of each script, and beside it
 * what it has to know.
 */
import { chmodSync, copyFileSync, lstatSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ArchipelagoError } from '../../base/index.ts';

const NAME = 'archipelago';
const SCRIPTS = ['attach', 'close', 'create', 'detach', 'grow', 'open', 'remove', 'setinfo', 'snapshot', 'verify'];
const PROGRAM = fileURLToPath(new URL('../../../bin/archipelago.js', import.meta.url));

/** Ganeti itself would wait for ever, and its job with it. */
const CALL_SECONDS = '30';

/** The provider reads `prealloc_wipe_disks` from it. */
const GANETI_CONFIG = '/var/lib/ganeti/config.data';

/** What the man page of Ganeti calls parameters.list: a name and what it is for in each line. */
const PARAMETERS = `account The account that may download the disk's snapshots; by default that of the origin
origin The snapshot that a new disk is made of; nothing is copied
origin_size Not needed: a snapshot knows its size
reuse_data true: take the volume that has the disk's name, with its data; removing the disk keeps the volume
`;

/** Replaces one that is there, file by file, while Ganeti may run it. Returns its folder. */
export function installProvider(directory: string, adminSocket: string): string {
  const folder = join(directory, NAME);
  const settings = Object.entries({
    socket: adminSocket,
    node: process.execPath,
    program: PROGRAM,
    seconds: CALL_SECONDS,
    ganetiConfig: GANETI_CONFIG,
  });
  try {
    mkdirSync(folder, { recursive: true });
    const write = (name: string, make: (path: string) => void) => {
      const path = join(folder, name);
      rmSync(`${path}.new`, { force: true });
      make(`${path}.new`);
      renameSync(`${path}.new`, path);
    };
    write('settings', (path) =>
      writeFileSync(path, settings.map(([name, value]) => `${name} ${encodeURIComponent(value)}\n`).join('')),
    );
    write('parameters.list', (path) => writeFileSync(path, PARAMETERS));
    write('provider.py', (path) => {
      copyFileSync(fileURLToPath(new URL('provider.py', import.meta.url)), path);
      chmodSync(path, 0o755);
    });
    for (const script of SCRIPTS) write(script, (path) => symlinkSync('provider.py', path));
  } catch (error) {
    const hint = isThere(directory)
      ? 'Ganeti runs as root, and so does what is installed for it'
      : 'name another folder with --dir';
    throw new ArchipelagoError('io-error', `cannot write to ${folder}: ${(error as Error).message}`, {
      cause: error,
      hint,
    });
  }
  return folder;
}

function isThere(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}
