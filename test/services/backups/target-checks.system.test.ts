/** The bind mounts with which systemd implements PrivateTmp and ProtectHome, in a mount namespace of the test. */
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { run } from '../../../chaos/process/programs.ts';
import { temporaryDirectory } from '../../e2e/support/clients.ts';
import { requireTools } from '../../support/tools.ts';

const CHECK = `
  import { checkLocation } from './src/services/backups/target-checks.ts';
  for (const location of process.argv.slice(1))
    console.log(await checkLocation(location).then(() => 'ok', ({ code }) => code));`;

requireTools(['unshare'])('a directory target', () => {
  it.each(['systemd-private-1-archipelago@n1.service-x/tmp', 'systemd/inaccessible/dir'])(
    'is refused below a mount of %s, also through a symbolic link',
    async (source) => {
      const directory = temporaryDirectory();
      const at = (name: string) => join(directory, name);
      for (const name of [source, 'hidden']) mkdirSync(at(name), { recursive: true });
      symlinkSync(at('hidden'), at('link'));
      const mounting = ['sh', '-c', 'mount --bind "$0" "$1" && shift && exec "$@"', at(source), at('hidden')];
      const checking = [process.execPath, '-e', CHECK, ...['hidden/b', 'link/b', 'hidden2/b'].map(at)];
      const output = await run('unshare', ['--mount', '--map-root-user', ...mounting, ...checking]);
      expect(output.trim().split('\n')).toEqual(['invalid-argument', 'invalid-argument', 'ok']);
    },
  );
});
