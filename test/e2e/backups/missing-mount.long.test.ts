/** The cluster's first backup to a path below /mnt, in a mount namespace of the test's own. */
import { existsSync } from 'node:fs';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { LAUNCHER, runToEnd } from '../support/processes.ts';

requireTools(['root'])('a first backup below /mnt', () => {
  daemonTest('needs a mount, or a target that `backup init` has created', async () => {
    const cluster = await startCluster({ nodes: 1, isEncrypted: false });
    await cluster.json('volume', 'create', 'db', '--size', '1M');
    // The same tree becomes the root, so that /mnt is writable and private without being a mount.
    const [root, disk] = [temporaryDirectory(), temporaryDirectory()];
    const prepare = `for name in $(ls / | grep -vx mnt); do
        if [ -L /$name ]; then cp -Pn /$name ${root}; elif [ -d /$name ]; then
          mkdir -p ${root}/$name; mount --rbind /$name ${root}/$name; fi
      done
      mkdir -p '${root}/mnt/a disk' '${root}/mnt/a disk2'; mount --bind ${disk} '${root}/mnt/a disk'
      exec chroot ${root} "$@"`;
    const backup = (...args: string[]) =>
      runToEnd('unshare', ['--mount', 'sh', '-ec', prepare, 'sh', process.execPath, LAUNCHER, 'backup', ...args], {
        environment: { ARCHIPELAGO_SOCKET: cluster.node('n1').adminSocket },
      });

    expect((await backup('create', 'db', '--to', '/mnt/a disk2/site')).stderr).toContain('nothing is mounted there');
    expect(existsSync(`${root}/mnt/a disk2/site`)).toBe(false);
    expect(await backup('create', 'db', '--to', '/mnt/a disk/site')).toMatchObject({ status: 0 });
    await backup('init', '/mnt/a disk2/site');
    expect(await backup('create', 'db', '--to', '/mnt/a disk2/site')).toMatchObject({ status: 0 });
  });
});
