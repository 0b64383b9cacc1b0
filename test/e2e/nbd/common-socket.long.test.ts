/** Three service nodes on one host, in namespaces that hide the machine's own directories and end all processes. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { LAUNCHER, run } from '../support/processes.ts';

const SCRIPT = `
for directory in /run /srv /etc/systemd/system; do mount -t tmpfs -o mode=755 none $directory; done
mkdir /run/archipelago /etc/systemd/system/multi-user.target.wants
touch /etc/systemd/system/multi-user.target.wants/archipelago@n{1,2,3}.service
unset ARCHIPELAGO_RUN_DIR ARCHIPELAGO_SOCKET
cd /srv
"$@" up --detach --nodes 3 --store file >&2
"$@" volume create disk --size 1M >&2
"$@" volume uri disk
for node in n1 n2; do "$@" volume uri disk --node $node --format libvirt | grep -o "socket='.*'"; done
qemu-io -f raw -c 'write 0 4k' 'nbd+unix:///disk?socket=/run/archipelago/nbd.sock' >&2
`;

requireTools(['root', 'qemu-io'])('the common socket path', () => {
  it('serves guests, and appears in the libvirt XML of the node that has it', async () => {
    const namespaces = ['--mount', '--pid', '--kill-child', '--mount-proc'];
    const output = await run('unshare', [...namespaces, 'bash', '-ec', SCRIPT, 'bash', process.execPath, LAUNCHER]);
    expect(output.trim().split('\n')).toEqual([
      'nbd+unix:///disk?socket=/srv/archipelago-data/n1/nbd.sock',
      "socket='/run/archipelago/nbd.sock'",
      "socket='/srv/archipelago-data/n2/nbd.sock'",
    ]);
  });
});
