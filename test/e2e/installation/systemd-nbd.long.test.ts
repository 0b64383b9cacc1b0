/** The `nbd` device driver with the Debian package, under systemd and udev, on Debian's kernel. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { requireTools } from '../../support/tools.ts';
import { buildPackage, PACKAGE_TOOLS } from '../support/debian-package.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { KernelHost } from '../support/kernel-host.ts';

// A start of Node.js takes seconds on this kernel.
vi.setConfig({ testTimeout: 20 * 60_000, hookTimeout: 20 * 60_000 });

const DEVICE = '$(findmnt --noheadings --output SOURCE /srv/web)';
const UNTIL_MOUNTED = 'until systemctl is-active --quiet archipelago-map@web; do sleep 3; done';

requireTools([...HOST_TOOLS, ...PACKAGE_TOOLS, 'user-mode-linux'])('a host with the nbd module', () => {
  const ending = new Ending();
  let host: KernelHost;
  afterAll(() => ending.run());
  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'kernel-host-'));
    ending.add(() => rmSync(directory, { recursive: true }));
    await buildPackage(directory);
    host = new KernelHost(ending.add, directory);
    await host.boot();
    await host.run(`
      dpkg --install /media/archipelago_*.deb; sync
      archipelago cluster init --listen 127.0.0.1 --store-directory /srv/store
      archipelago volume create web --size 64M`);
  });

  it('loads the module, and keeps udev from probing the volume', async () => {
    const device = await host.run(
      `test ! -e /sys/module/nbd; systemctl enable --now archipelago-map@web; echo ${DEVICE}`,
    );
    expect(device).toMatch(/^\/dev\/nbd\d+$/);
    const probe = `udevadm trigger --settle ${device}; udevadm info ${device}`;
    expect(await host.run(probe)).not.toContain('ID_FS_TYPE');
    const mask = '/run/udev/rules.d/$(basename /lib/udev/rules.d/*archipelago*)';
    expect(
      await host.run(`mkdir -p /run/udev/rules.d; ln -s /dev/null ${mask}; udevadm control --reload; ${probe}`),
      'without the rule',
    ).toContain('ID_FS_TYPE=ext4');
  });

  it('completes a write that is issued while the node and its front are stopped', async () => {
    const read = await host.run(`
      systemctl stop archipelago@n1 archipelago-front@n1
      echo waited | dd of=/srv/web/waited conv=fsync &
      systemctl start archipelago@n1
      wait $!
      dd if=/srv/web/waited iflag=direct`);
    expect(read).toBe('waited');
  });

  it('grows the device and its file system', async () => {
    const megabytes = await host.run(`
      archipelago volume resize web --size 256M >&2
      archipelago volume map web --mount /srv/web >&2
      df -m --output=size /srv/web | tail -n 1`);
    expect(Number(megabytes)).toBeGreaterThan(200);
  });

  it("keeps a device through the replacement of the Helm chart's service of device helpers", async () => {
    const read = await host.run(`
      export ARCHIPELAGO_MAPPED=/run/csi.archipelago/mapped
      start() {
        systemd-run --quiet --collect --unit=$1 --setenv=ARCHIPELAGO_MAPPED --working-directory=/srv \
          archipelago kubernetes devices --driver nbd --node-group 0
        until journalctl --unit=$1 | grep "$2" >&2; do sleep 1; done
      }
      start first-pod '"ready"'
      archipelago volume create pod --size 16M >&2
      ARCHIPELAGO_HELPER_SOCKET=/run/csi.archipelago/helpers.sock archipelago volume map pod >&2
      device=$(sed -n 's/^device //p' $ARCHIPELAGO_MAPPED/*[0-9])
      systemctl kill --signal=KILL first-pod; kill -KILL $(sed -n 's/^keeper //p' $ARCHIPELAGO_MAPPED/*[0-9])
      printf 'without a helper, ' | dd of=$device conv=fsync
      start second-pod 'adopted a device'
      systemctl restart archipelago-front@n1 archipelago@n1
      echo reconnected | dd of=$device bs=18 seek=1 conv=fsync
      dd if=$device iflag=direct count=1 | head -c 29
      archipelago volume unmap pod >&2
      systemctl stop second-pod`);
    expect(read).toBe('without a helper, reconnected');
  });

  it('disconnects the device in a shutdown, and loses no closed file', async () => {
    await host.run(`systemd-run --property='ExecStop=/bin/sh -c "echo closed >/srv/web/closed"' sleep infinity`);
    expect(await host.shutDown()).toEqual([]);
    await host.boot();
    expect(await host.run(`${UNTIL_MOUNTED}; cat /srv/web/{waited,closed}`)).toBe('waited\nclosed');
  });

  it('shuts down while the device waits for a missing node', async () => {
    await host.run(`
      systemctl stop archipelago@n1 archipelago-front@n1
      systemd-run --property=TimeoutStopSec=infinity dd if=/dev/urandom of=/srv/web/unsynced bs=1M count=4 conv=fsync`);
    expect(await host.shutDown()).toEqual([]);
    await host.boot();
    expect(await host.run(`${UNTIL_MOUNTED}; cat /srv/web/closed`)).toBe('closed');
  });

  it('mounts the volume after a power cut, with every synced file', async () => {
    const digests = 'cd /srv/web; md5sum synced-{1..8}';
    const written = await host.run(`
      for n in {1..8}; do dd if=/dev/urandom of=/srv/web/synced-$n bs=700k count=1 conv=fsync; done
      ${digests}`);
    await host.cutPower();
    await host.boot();
    expect(await host.run(`${UNTIL_MOUNTED}; ${digests}`)).toBe(written);
  });
});
