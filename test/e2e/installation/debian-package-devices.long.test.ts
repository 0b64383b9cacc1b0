/**
 * docs/guides/volumes.md and the Ganeti provider on a packaged host, where root maps the volumes of a confined node.
 */
import { copyFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { requireTools } from '../../support/tools.ts';
import { buildPackage, PACKAGE_TOOLS } from '../support/debian-package.ts';
import { HOST_TOOLS, Hosts } from '../support/hosts.ts';

const [MOUNT_VOLUME, MOUNT_SNAPSHOT] = blocksOf('docs/guides/volumes.md', 'sh', 'Mount a volume');

requireTools([...HOST_TOOLS, ...PACKAGE_TOOLS])('a packaged host', () => {
  it('mounts volumes and snapshots as the guide says, and serves disks to Ganeti', async () => {
    const hosts = await Hosts.create();
    const host = await hosts.add();
    copyFileSync(await buildPackage(hosts.directory('package')), host.path('/tmp/archipelago.deb'));
    await host.run(`
      apt-get install --yes /tmp/archipelago.deb
      archipelago cluster init --listen ${host.address} --store-directory /srv/store`);

    expect(await host.run(MOUNT_VOLUME!)).toContain('/srv/web');
    await host.run('systemctl enable --now archipelago-map@web; echo synced | dd of=/srv/web/file conv=fsync');
    await host.run(MOUNT_SNAPSHOT!);
    expect(await host.run('cat /mnt/monday/file')).toBe('synced');

    await host.run('archipelago ganeti install');
    // Ganeti's node daemon runs the scripts as root, with little else in the environment.
    const provider = (script: string) =>
      host.run(
        'cd /; env -i PATH=/sbin:/bin:/usr/sbin:/usr/bin VOL_NAME=disk0 VOL_SIZE=16 ' +
          `/usr/local/lib/ganeti/extstorage/archipelago/${script}`,
      );
    await provider('create');
    const [device] = (await provider('attach')).split('\n');
    await provider('open');
    await host.run(`qemu-io -f raw -t none -c 'write -P 7 0 4k' ${device}; systemctl restart archipelago@n1`);
    await host.run(
      'qemu-io -f raw -c \'read -P 7 0 4k\' "$(archipelago volume uri disk0)"; ' +
        `qemu-io -f raw -t none -c 'read -P 7 0 4k' ${device}`,
    );
    for (const script of ['close', 'detach', 'remove']) await provider(script);
    expect(await host.run('archipelago volume ls --json; archipelago volume mapped --json')).not.toContain('disk0');
  });
});
