/** Replaces a worker by a new machine, as an autoscaler does, without the time of a boot and of image imports. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Host, SCRIPTS } from '../host.ts';
import { KUBELET_DIRECTORY } from './configuration.ts';

const POD_STATE = [KUBELET_DIRECTORY, '/var/lib/cni', '/var/log/pods', '/var/log/containers', '/run/netns'];

/**
 * containerd's CRI plugin also deletes a task that has ended. That race can fail a command or leave a shim in the
 * unit. The plugin drops a deleted sandbox only at its own start.
 */
const REMOVE_CONTAINERS = `
export CONTAINERD_NAMESPACE=k8s.io
while tasks=$(ctr tasks list --quiet); [ -n "$tasks" ]; do
  echo "$tasks" | xargs --max-args=1 --max-procs=0 ctr tasks delete --force || true
done
ctr containers list --quiet | xargs --no-run-if-empty ctr containers delete
systemctl kill --signal=KILL containerd
systemctl reset-failed containerd
systemctl restart containerd`;

/**
 * Stops kubelet, kills and removes all containers, and deletes kubelet's state and `directories`, with their mounts.
 * The images and the Node object stay. `startKubelet` makes the host a Node again.
 */
export async function wipeWorker(host: Host, directories: readonly string[] = []): Promise<void> {
  const paths = [...POD_STATE, ...directories];
  const loopDevices = await host.run(readFileSync(join(SCRIPTS, 'loop-devices'), 'utf8'));
  await host.run(`
    systemctl disable --now kubelet
    ${REMOVE_CONTAINERS}
    while mount=$(findmnt --list --noheadings --output TARGET | grep -E '^(${paths.join('|')})(/|$)' | tail -n 1); do
      umount --lazy --no-canonicalize "$mount"
    done
    while read -r name sequence; do
      if [ -n "$name" ] && [ "$(cat /sys/block/$name/diskseq)" = "$sequence" ]; then losetup --detach /dev/$name; fi
    done <<<'${loopDevices}'
    rm -rf --one-file-system ${paths.join(' ')}`);
}

/**
 * Deletes a Node object and its pods. Kubernetes would delete the pods itself, but only after a minute that no option
 * shortens, and a new Node of that name would run them in the meantime.
 */
export async function deleteNode(controlPlane: Host, name: string): Promise<void> {
  await controlPlane.run(`
    kubectl delete node ${name}
    kubectl delete pods --all-namespaces --field-selector=spec.nodeName=${name} --force --wait=false`);
}
