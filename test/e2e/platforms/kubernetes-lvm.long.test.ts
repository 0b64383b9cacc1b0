/**
 * LVM inside a block volume, on a host with its own kernel, udevd and LVM. That host is too slow for Kubernetes, so
 * systemd runs the pod of the device helpers, and the test adds kubelet's loop device. kubernetes-upgrades.long.test.ts
 * compares the udev rule with a real kubelet's device.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { buildPackage, PACKAGE_TOOLS } from '../support/debian-package.ts';
import { SCRIPTS } from '../support/host.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { KernelHost } from '../support/kernel-host.ts';
import { run } from '../support/processes.ts';

// A start of Node.js takes seconds on this kernel.
vi.setConfig({ testTimeout: 20 * 60_000, hookTimeout: 20 * 60_000 });

const RULE = '/run/udev/rules.d/59-archipelago-csi.rules';
const POD_DEVICE = '/var/lib/kubelet/plugins/kubernetes.io/csi/volumeDevices/pvc/dev/pod';
/** One partition of 30 MiB. */
const PARTITION_TABLE = `perl -e 'print pack "x446 x4 C x3 V V x48 v", 0x8e, 2048, 61440, 0xaa55'`;
const FUNCTIONS = `
  export ARCHIPELAGO_MAPPED=/run/csi.archipelago/mapped ARCHIPELAGO_HELPER_SOCKET=/run/csi.archipelago/helpers.sock
  start_pod() {
    systemd-run --quiet --collect --unit=$1 --setenv=ARCHIPELAGO_MAPPED --property=TemporaryFileSystem=/run/udev \
      --property=KillMode=mixed archipelago kubernetes devices --driver nbd --node-group 0
    until journalctl --unit=$1 | grep '"ready"' >&2; do systemctl is-active --quiet $1; sleep 1; done
  }
  stage() { archipelago volume map $1 >&2; device=$(sed -n 's/^device //p' $ARCHIPELAGO_MAPPED/*[0-9]); udevadm settle; }
  unstage() { archipelago volume unmap $1 >&2; }
  publish() { install -D /dev/null ${POD_DEVICE}; mount --bind $device ${POD_DEVICE}; losetup --find ${POD_DEVICE}; }
  unpublish() { losetup --detach-all; udevadm settle; umount --lazy ${POD_DEVICE}; }
  create_group() { udevadm settle; vgcreate guest $1; lvcreate --activate n --zero n --size 4M --name root guest; }
  active_volumes() {
    udevadm settle
    while systemctl list-units --state=running,activating 'lvm-activate-*' | grep lvm-activate >&2; do sleep 1; done
    dmsetup ls | cut -f 1
  }`;

requireTools([...HOST_TOOLS, ...PACKAGE_TOOLS, 'user-mode-linux'])('a block volume with LVM inside', () => {
  const ending = new Ending();
  let host: KernelHost;
  const onHost = (script: string) => host.run(`${FUNCTIONS}\n${script}`);
  afterAll(() => ending.run());
  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'kernel-host-'));
    ending.add(() => rmSync(directory, { recursive: true }));
    await buildPackage(directory);
    const packages = join(dirname((await run(join(SCRIPTS, 'debian'), ['root'])).trim()), 'packages');
    host = new KernelHost(ending.add, directory);
    await host.boot();
    // A host of the chart lacks the package's rule.
    await onHost(`
      mount --mkdir -t hostfs -o ro,${packages} none /var/cache/packages
      apt-get update; apt-get install --yes --no-install-recommends lvm2
      dpkg --install /media/archipelago_*.deb; rm /lib/udev/rules.d/*archipelago*
      modprobe --all dm-mod loop
      archipelago cluster init --listen 127.0.0.1 --store-directory /srv/store
      start_pod first-pod`);
  });

  it.each([
    [
      'partition',
      `${PARTITION_TABLE} | dd of=$device conv=fsync; flock $device blockdev --rereadpt $device; create_group \${device}p1`,
    ],
    // The host finds this group only on kubelet's loop device.
    ['whole-volume', 'create_group $device'],
  ])('can leave its host only with the rule: %s', async (name, format) => {
    await onHost(`archipelago volume create ${name} --size 32M; stage ${name}; ${format}; unstage ${name}`);
    const usePod = `stage ${name}; publish; active_volumes; unpublish`;
    expect(await onHost(`${usePod}; unstage ${name}`)).toBe('No devices found');

    try {
      expect(await onHost(`mv ${RULE} /run/rule; udevadm control --reload; ${usePod}`)).toBe('guest-root');
      await expect(onHost(`unstage ${name}`)).rejects.toThrow(/in use|busy/);
    } finally {
      await onHost(`
        mv /run/rule ${RULE}; udevadm control --reload
        dmsetup remove_all; rm -rf /run/lvm/*_online/*; unstage ${name}`);
    }
  });

  it('keeps the rule while a device outlives the pod, and removes it with the last pod', async () => {
    await onHost(`
      stage partition; systemctl stop first-pod; test -e ${RULE}
      start_pod second-pod; unstage partition
      systemctl stop second-pod; test ! -e ${RULE}`);
  });
});
