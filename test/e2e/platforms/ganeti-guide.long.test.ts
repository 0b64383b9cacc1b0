/**
 * Runs the command blocks of docs/guides/ganeti.md with Ganeti's daemons, on packaged hosts and Ceph. The tests of one
 * system build on each other; `-t debian-13` selects a system.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Ending } from '../../../chaos/process/ending.ts';
import { resumingBootSector } from '../../../chaos/process/qemu/guest.ts';
import type { Finding } from '../../../src/api/host/doctor.ts';
import { requireTools } from '../../support/tools.ts';
import { GANETI_TOOLS, GanetiCloud, GUIDE, NODES } from '../support/ganeti/cloud.ts';
import { countWrites, Guest } from '../support/ganeti/guest.ts';
import { stepsOf } from '../support/guide.ts';
import { usePackage } from '../support/host-setup.ts';

const MIB = 1024 ** 2;
const TIMEOUT_MS = 20 * 60_000;

const SYSTEMS = [
  { variant: 'debian-12', ganeti: '3.0', qemu: '7.2', modes: ['kernelspace', 'userspace'] },
  { variant: 'debian-13', ganeti: '3.1', qemu: '10.0', modes: ['kernelspace'] },
] as const;

const IMAGE = Buffer.concat([resumingBootSector()], 32 * MIB).fill('the end of the image', 31 * MIB);

/** The monitor command of Ganeti 3.0's hotplug, without Archipelago: on a file, and on a loop device of that file. */
const HOTPLUG_CONTROL = `
  truncate --size 1M control.raw
  device=$(losetup --find --show control.raw)
  for disk in control.raw $device; do
    printf '%s\\n' 'drive_add dummy file=/dev/fdset/0,if=none,id=disk,format=raw,auto-read-only=off' quit |
      qemu-system-x86_64 -machine none -display none -monitor stdio -add-fd fd=3,set=0 3<>$disk
  done
  losetup --detach $device`;

requireTools(GANETI_TOOLS)('the Ganeti guide', () => {
  const packagedHost = usePackage();

  describe.each(SYSTEMS)('on $variant', { timeout: TIMEOUT_MS }, ({ variant, ganeti, qemu, modes }) => {
    const ending = new Ending();
    const followed = new Set<string>();
    let cloud: GanetiCloud;

    const follow = (title: string) => {
      followed.add(title);
      return cloud.follow(title);
    };
    const names = async (list: 'volume' | 'trash'): Promise<string[]> =>
      JSON.parse(await cloud.run(`archipelago ${list} ls --json`)).map(({ name }: { name: string }) => name);
    const devices = async (node: number) => JSON.parse(await cloud.host(node).run('archipelago volume mapped --json'));
    const hasImage = async (volume: string) => IMAGE.equals(await cloud.read(volume, IMAGE.length));
    const findings = async (node: number) => {
      const report: { findings: Finding[] } = JSON.parse(
        (await cloud.host(node).try('archipelago doctor --json')).stdout,
      );
      return report.findings.filter(({ check }) => check === 'ganeti').map(({ finding }) => finding);
    };

    beforeAll(async () => {
      cloud = await GanetiCloud.start(ending.add, variant, packagedHost);
      writeFileSync(join(cloud.shared, 'image.raw'), IMAGE);
      await cloud.run(`qemu-img convert -f raw -O qcow2 /mnt/shared/image.raw debian.qcow2
        ${await cloud.createAccount('demo')} sync debian.qcow2 object:/demo/images`);
    }, TIMEOUT_MS);
    afterAll(() => ending.run(), TIMEOUT_MS);

    it(`installs the provider for Ganeti ${ganeti} and QEMU ${qemu}`, async () => {
      expect(await cloud.run('gnt-cluster --version')).toContain(`) ${ganeti}.`);
      expect(await cloud.run('qemu-system-x86_64 --version')).toContain(`version ${qemu}.`);
      if (variant === 'debian-13')
        expect(await cloud.run('ceph --keyring /ceph/keyring osd versions')).toContain('version 18.');
      expect(await findings(1)).toEqual([expect.stringContaining('lacks the provider')]);
      expect(await follow('Installation')).toMatch(/Provider: archipelago.*default --> valid/s);
      expect(await findings(1)).toEqual([]);
    });

    it('updates the installation with the package', async () => {
      await cloud.host(3).run('rm -r /var/log/ganeti/extstorage; dpkg --install /var/packages/archipelago_*.deb');
      await cloud.waitForVoters();
      expect(await findings(3)).toEqual([]);
    });

    describe.each(modes)('with %s access', (mode) => {
      let db: Guest;
      let router: Guest;

      const expectGrown = async () => expect(await db.monitor(1, 'info block -v')).toContain('virtual size: 25 GiB');
      const expectDisks = async (node: number, count: number) => {
        const disks = (await db.monitor(node, 'info block')).match(/^disk-.*/gm) ?? [];
        const access = disks.map((line) => (line.includes('/run/archipelago/nbd.sock') ? 'userspace' : 'kernelspace'));
        expect(access).toEqual(Array(count).fill(mode));
      };

      it('creates a disk', async () => {
        if (mode === 'userspace') await follow('Access modes');
        await follow('Creating a disk');
        expect((await cloud.volume('web-root')).size).toBe(10 * 1024 * MIB);
      });

      it('adopts a volume, which outlives its instance', async () => {
        await cloud.run('archipelago volume clone object:/demo/images/debian.qcow2 wiki-root --size 20G');
        const { labels } = await cloud.volume('wiki-root');
        await follow('Adopting a volume');
        expect((await cloud.volume('wiki-root')).labels['ganeti.info']).toContain('wiki');
        await cloud.run('gnt-instance remove -f wiki');
        expect((await cloud.volume('wiki-root')).labels).toEqual(labels);
        expect(await hasImage('wiki-root')).toBe(true);
      });

      it('converts an instance from the template file', async () => {
        router = new Guest(cloud, 'router');
        await cloud.run(`gnt-instance add -t file --disk 0:size=32m,name=router-root \\
          --no-install -o noop -n node1 router
          cp /mnt/shared/image.raw /srv/ganeti/file-storage/router/*`);
        await follow('Converting an instance');
        await router.expectRunningOn(1);
      });

      it('exports a running instance and imports it', async () => {
        const acknowledged = router.lastWrite();
        await follow('Export and import');
        const disk = await cloud.read('router2-root', IMAGE.length);
        expect(countWrites(disk)).toBeGreaterThanOrEqual(acknowledged);
        expect(disk.subarray(4 * MIB).equals(IMAGE.subarray(4 * MIB))).toBe(true);
        expect([await names('volume'), await names('trash')].join()).not.toContain('.snap');
        await router.expectRunningOn(1);
        const copy = new Guest(cloud, 'router2');
        await cloud.run('gnt-instance remove -f router; gnt-instance start router2');
        await copy.expectRunningOn(3);
        await cloud.run('gnt-instance remove -f router2');
      });

      it('clones a snapshot and an uploaded image', async () => {
        db = new Guest(cloud, 'db');
        await follow('Cloning an image');
        await db.expectRunningOn(1);
        await expectDisks(1, 1);
        expect(await hasImage('mail-root')).toBe(true);
        const { labels } = await cloud.volume('mail-root');
        expect(labels).toMatchObject({ tier: 'gold', backup: 'daily' });
        expect(labels).not.toHaveProperty(['archipelago/account']);
      });

      it('grows a disk', async () => {
        await follow('Growing a disk');
        await db.expectRunningOn(1);
        if (ganeti === '3.0') await cloud.run('gnt-instance reboot db');
        await expectGrown();
        await db.expectRunningOn(1);
      });

      it('adds a disk to a running instance', async () => {
        followed.add('Hotplug');
        const output = await cloud.run(stepsOf('Hotplug', GUIDE)[ganeti === '3.0' ? 0 : 1]!.command);
        if (ganeti === '3.0' && mode === 'kernelspace') {
          expect(output).toContain('hotplug:failed');
          expect(await cloud.run(HOTPLUG_CONTROL)).toMatch(/^OK.*to be a regular file/ms);
          await cloud.run('gnt-instance reboot db');
        } else expect(output).toContain('hotplug:done');
        await expectDisks(1, 2);
        await db.expectRunningOn(1);
      });

      it('migrates a writing guest', async () => {
        const boots = db.boots().length;
        await follow('Live migration');
        await db.expectRunningOn(2);
        await expectDisks(2, 2);
        expect(db.boots()).toHaveLength(boots);
        expect(await devices(1)).not.toContainEqual(expect.objectContaining({ name: expect.stringMatching(/^db-/) }));
      });

      it('fails over after a power cut', async () => {
        await cloud.host(2).cutPower();
        await follow('Failover');
        await db.expectRunningOn(await cloud.primaryNode('db'));
      });

      it('removes an instance while another host is down', async () => {
        await cloud.run('gnt-instance remove -f web');
        expect(await names('volume')).not.toContain('web-root');
      });

      it('migrates back to the returned host', async () => {
        await cloud.powerOn(2);
        await follow('Returning a host');
        expect(await findings(2)).toEqual([]);
        await follow('Live migration');
        await db.expectRunningOn(2);
      });

      it('passes gnt-cluster verify', async () => {
        // Ganeti requires this file, which depends on the configuration of this machine's kernel.
        const ignore = existsSync('/proc/sysrq-trigger') ? '' : '--ignore-errors ENODESETUP';
        const lines = (await cloud.run(`gnt-cluster verify ${ignore}`)).split('\n');
        expect(lines.filter((line) => /ERROR|WARNING/.test(line) && !line.includes('sysrq-trigger'))).toEqual([]);
      });

      it('keeps an instance that is removed while the node of its host is stopped', async () => {
        await cloud.host(3).run('systemctl stop archipelago@n3');
        await expect(cloud.run('gnt-instance remove -f mail')).rejects.toThrow('does not answer');
        await cloud.host(3).run('systemctl start archipelago@n3');
        await cloud.waitForVoters();
        await cloud.run('gnt-instance remove -f mail');
      });

      if (ganeti === '3.1')
        it('cannot use userspace access', async () => {
          await follow('Access modes');
          await expect(follow('Creating a disk')).rejects.toThrow('use access=kernelspace');
          await expect(cloud.run('gnt-instance reboot db')).rejects.toThrow('Unsupported storage URI scheme');
          await cloud.run('gnt-cluster modify -D ext:access=kernelspace; gnt-instance start db');
          await db.expectRunningOn(2);
        });

      it('cleans up a migration that failed after the guest had arrived', async () => {
        // The target writes this file last, which a directory prevents.
        const runtime = '/run/ganeti/kvm-hypervisor/conf/db.runtime';
        const saved = await cloud.host(2).run(`cat ${runtime}`);
        await cloud.run(`mkdir ${runtime}`);
        await expect(cloud.run('gnt-instance migrate -f -n node1 db')).rejects.toThrow('Could not finalize');
        await cloud.run(`rmdir ${runtime}`);
        writeFileSync(cloud.host(1).path(runtime), saved);
        await cloud.run('gnt-instance migrate -f --cleanup -n node1 db');
        await db.expectRunningOn(1);
        expect(await devices(2)).toEqual([]);
      });

      it('removes a running instance, and leaves no volume or device', async () => {
        await follow('Removing a disk');
        expect(await names('trash')).toEqual(expect.arrayContaining(['db-root', 'db-logs', 'mail-root', 'web-root']));
        await cloud.run('for name in debian@1 debian wiki-root; do archipelago volume rm $name; done');
        expect(await names('volume')).toEqual([]);
        for (const node of NODES) expect(await devices(node)).toEqual([]);
      });
    });

    it('has run every command block', () => {
      expect([...GUIDE].filter(([title, text]) => text.includes('```') && !followed.has(title))).toEqual([]);
    });
  });
});
