/** Installs the Ganeti ExtStorage provider: one program, a symlink to it for each script, and its settings file. */
import { chmodSync, copyFileSync, lstatSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ArchipelagoError } from '../../base/index.ts';

const NAME = 'archipelago';
const SCRIPTS = ['attach', 'close', 'create', 'detach', 'grow', 'open', 'remove', 'setinfo', 'snapshot', 'verify'];
const PROGRAM = fileURLToPath(new URL('../../../bin/archipelago.js', import.meta.url));

/** Timeout of the provider's requests. Ganeti has none, so its job would hang forever. */
const CALL_SECONDS = '30';

/** The provider reads `prealloc_wipe_disks` from it. */
const GANETI_CONFIG = '/var/lib/ganeti/config.data';

/** The provider's parameters.list: one parameter name and description per line. */
const PARAMETERS = `account The account that may download the disk's snapshots; by default that of the origin
bandwidth The limit on bytes read and written per second, such as 100M; 0 removes it
burst How much unused allowance of its limits the disk may save, such as 30s
iops The limit on requests per second; 0 removes it
origin The snapshot to clone a new disk from; no data is copied
origin_size Not needed: the size is taken from the snapshot
reuse_data true: take the volume that has the disk's name, with its data; removing the disk keeps the volume
`;

/**
 * Installs the provider and returns its directory. Each file is replaced atomically, because Ganeti may be running it.
 */
export function installProvider(directory: string, adminSocket: string): string {
  const providerDirectory = join(directory, NAME);
  const settings = Object.entries({
    socket: adminSocket,
    node: process.execPath,
    program: PROGRAM,
    seconds: CALL_SECONDS,
    ganetiConfig: GANETI_CONFIG,
  });
  try {
    mkdirSync(providerDirectory, { recursive: true });
    const write = (name: string, make: (path: string) => void) => {
      const path = join(providerDirectory, name);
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
    const hint = exists(directory) ? 'run the command as root, as Ganeti does' : 'choose another directory with --dir';
    throw new ArchipelagoError('io-error', `cannot write to ${providerDirectory}: ${(error as Error).message}`, {
      cause: error,
      hint,
    });
  }
  return providerDirectory;
}

function exists(path: string): boolean {
  return lstatSync(path, { throwIfNoEntry: false }) !== undefined;
}
