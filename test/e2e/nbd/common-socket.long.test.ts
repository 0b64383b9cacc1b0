/** Service nodes on one host, in namespaces that hide the machine's own directories and end all processes. */
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { LAUNCHER, run } from '../support/processes.ts';

const HOST = `
for directory in /run /srv /etc/systemd/system; do mount -t tmpfs -o mode=755 none $directory; done
mkdir /run/archipelago /etc/systemd/system/multi-user.target.wants
touch /etc/systemd/system/multi-user.target.wants/archipelago@n{1,2,3}.service
unset ARCHIPELAGO_RUN_DIR ARCHIPELAGO_SOCKET
cd /srv
`;

const THREE_NODES = `
"$@" up --detach --nodes 3 --store file >&2
"$@" volume create disk --size 1M >&2
"$@" volume uri disk
for node in n1 n2; do "$@" volume uri disk --node $node --format libvirt | grep -o "socket='.*'"; done
qemu-io -f raw -c 'write 0 4k' 'nbd+unix:///disk?socket=/run/archipelago/nbd.sock' >&2
`;

const REINSTALLATION = `
install() { "$@" up --detach --nodes 1 --store file && "$@" volume create disk --size 1M; } >&2
disk=driver=nbd,server.type=unix,server.path=/run/archipelago/nbd.sock,export=disk,reconnect-delay=3
install "$@"
coproc stdbuf -oL qemu-io --image-opts $disk
guest() { echo "$1" >&\${COPROC[1]}; while read -ru \${COPROC[0]} line; do grep -oE 'wrote|failed' <<<$line && break; done; }
guest 'write -f -P 7 0 4k'
"$@" down >&2
rm -r archipelago-data
install "$@"
guest 'write -f -P 7 0 4k'
qemu-io --image-opts $disk -c 'read -P 0 0 4k' >&2
`;

async function onHost(script: string): Promise<string[]> {
  const namespaces = ['--mount', '--pid', '--kill-child', '--mount-proc'];
  const output = await run('unshare', [...namespaces, 'bash', '-ec', HOST + script, '-', process.execPath, LAUNCHER]);
  return output.trim().split('\n');
}

requireTools(['root', 'qemu-io'])('the common socket path', () => {
  it('serves guests, and appears in the libvirt XML of the node that has it', async () => {
    expect(await onHost(THREE_NODES)).toEqual([
      'nbd+unix:///disk?socket=/srv/archipelago-data/n1/nbd.sock',
      "socket='/run/archipelago/nbd.sock'",
      "socket='/srv/archipelago-data/n2/nbd.sock'",
    ]);
  });

  it('does not lead a running guest to the volume that has its name in a reinstalled cluster', async () => {
    expect(await onHost(REINSTALLATION)).toEqual(['wrote', 'failed']);
  });
});
