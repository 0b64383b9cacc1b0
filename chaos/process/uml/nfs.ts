/**
 * A kernel NFS server and its client hosts, in one User-mode Linux guest. Each host has its own network namespace,
 * name, boot id and mount, so the server sees separate clients with separate caches. The settings come from the guide.
 */

import { join } from 'node:path';
import { blocksOf } from '../../fixtures/manual.ts';
import type { UmlGuest } from './guest.ts';

const ROOT = join(import.meta.dirname, '../../..');
const BLOCKS = blocksOf('docs/guides/stores.md', 'sh', 'NFS');
const blockOf = (heading: string) => BLOCKS.find((block) => block.startsWith(`# ${heading}\n`))!.replace(/.*\n/, '');

export const NFS_TOOLS = ['root', 'user-mode-linux'];
export const GUIDE_OPTIONS = /vers=[\w.,=]+/.exec(blockOf('on each host'))![0];
export const UID = 870;
export const EXPORT = '/srv/nfs/archipelago';
export const MOUNT = '/mnt/archipelago';
/** The project in the guest, at a path that every user can reach. */
export const PROJECT = '/opt/archipelago';
/** The server retains the state of a lost host for longer than a test runs, so a wait for its expiry is a failure. */
const START_SERVER = 'rpc.nfsd --lease-time 3600 8';

/** A command prefix that runs a program as the nodes' user. */
export const AS_USER = `setpriv --reuid ${UID} --regid ${UID} --clear-groups`;

/** The first lines of a script that runs the project's programs. */
export const ENVIRONMENT = `cd ${PROJECT}
  export PATH=${PROJECT}/bin:${PROJECT}/node_modules/.bin:$PATH HOME=/tmp NO_COLOR=1 NODE_COMPILE_CACHE=/run/cache`;

/** Returns a command that runs a script on a host, as root unless there is a prefix. */
export function onHost(host: number, script: string, prefix = ''): string {
  const quoted = `${ENVIRONMENT}\n${script}`.replaceAll("'", "'\\''");
  return `nsenter --target=$(</run/host${host}) --net --mount --uts ${prefix} bash -euo pipefail -c '${quoted}'`;
}

export async function startServer(guest: UmlGuest): Promise<void> {
  await guest.run(`
    modprobe -a nfsd nfsv3 nfsv4 veth bridge quota_v2
    mkdir -p ${PROJECT} /srv/nfs /etc/sysctl.d /run/{rpcbind,rpc_pipefs} /var/lib/nfs/{nfsdcld,rpc_pipefs}
    mkdir -m 1777 /run/cache /run/test
    mount --bind ${ROOT} ${PROJECT}
    mkfs.ext4 -q -O quota -E lazy_journal_init=1,nodiscard /dev/ubda
    mount -o usrquota,noinit_itable /dev/ubda /srv/nfs
    mount -t nfsd nfsd /proc/fs/nfsd
    for path in /run /var/lib/nfs; do mount -t rpc_pipefs pipefs $path/rpc_pipefs; done
    ip link add hosts address 02:00:00:00:00:fe up type bridge
    ip address add 10.0.0.254/24 dev hosts
    id _rpc || useradd --system _rpc
    touch /var/lib/nfs/{etab,rmtab}
    # NFS 4 clients walk down from a root, and the guest's own root cannot be exported.
    mkdir -p /run/root${EXPORT}
    echo '/run/root 10.0.0.0/24(ro,fsid=0,no_subtree_check)' >/etc/exports
    ${blockOf('on the server')}
    mount --bind ${EXPORT} /run/root${EXPORT}
    sed -n '2s|^|/run/root|p' /etc/exports | tee -a /etc/exports
    exportfs -r
    rpcbind; nfsdcld; rpc.mountd; ${START_SERVER}`);
}

/** The server loses all open files, as in a reboot. Requests wait until the returned function starts it again. */
export async function stopServer(guest: UmlGuest): Promise<() => Promise<unknown>> {
  await guest.run('rpc.nfsd 0');
  return () => guest.run(START_SERVER);
}

/** Adds the host 10.0.0.`host`, whose link is named `host` and its number. */
export async function addHost(guest: UmlGuest, host: number, options = GUIDE_OPTIONS): Promise<void> {
  const setUp = `
    hostname host${host}
    ip link set lo up; ip link set eth0 up; ip address add 10.0.0.${host}/24 dev eth0
    cat /proc/sys/kernel/random/uuid >/run/boot${host}; mount --bind /run/boot${host} /proc/sys/kernel/random/boot_id
    : >/etc/fstab
    ${blockOf('on each host').replace(GUIDE_OPTIONS, options)}`;
  await guest.run(`
    setsid -f unshare --net --mount --uts sh -c 'echo $$ >/run/host${host}; exec sleep infinity'
    until [ -s /run/host${host} ]; do sleep 0.1; done
    ip link add host${host} master hosts up type veth peer eth0 netns $(</run/host${host})
    ${onHost(host, setUp)}`);
}
