/**
 * Follows the guide to moving disks, with guests that report each write. Each block runs twice at once, and again
 * later: while the guest runs on the other side, while it is stopped, and with a stale definition.
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { problemsOfReports } from '../../../chaos/process/qemu/guest.ts';
import { Machine } from '../../../chaos/process/qemu/machine.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { type MovingGuest, type MovingHost, startMovingHost } from '../support/moving-host.ts';
import { atTestEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PAGE = 'docs/guides/moving.md';
const TOOLS = ['root', 'setpriv', 'libvirtd', 'virsh', 'qemu-system-x86_64', 'qemu-img', 'rbd', 'jq', 'perl'];
const MIB = 2 ** 20;

const unused = new Set(blocksOf(PAGE, 'sh'));

function block(section: string, place = 0): string {
  const text = blocksOf(PAGE, 'sh', section)[place]!;
  unused.delete(text);
  return text;
}

const NAMES = block('Prepare');
const FUNCTIONS = block('Prepare', 1);
const WARM_IN = block('Move from RBD with a short stop');
const LAST_IN = block('Move from RBD with a short stop', 1);
const WARM_LOOP = block('Move many VMs');
const LAST_LOOP = block('Move many VMs', 1);
const WARM_FILE = block('Move from qcow2 or raw files');
const LAST_FILE = block('Move from qcow2 or raw files', 1);
const LIVE_IN = block('Move without downtime');
const QMP_FUNCTIONS = block('Move without libvirt');
const QMP_IN = block('Move without libvirt', 1);
const QMP_OUT = block('Move without libvirt', 2);
const BASE = block('Move back with a short stop');
const WARM_OUT = block('Move back with a short stop', 1);
const LAST_OUT = block('Move back with a short stop', 2);
const FILE_OUT = block('Move back to a file');
const LIVE_OUT = block('Move back without downtime');

const ALL_IN = [WARM_IN, LAST_IN, LIVE_IN];
const ALL_OUT = [WARM_OUT, LAST_OUT, LIVE_OUT];
const VOLUME = '$(archipelago volume uri $volume)';

async function prepare(name: string): Promise<MovingHost> {
  const host = await startMovingHost();
  await host.type(NAMES.replaceAll('web', name) + FUNCTIONS);
  return host;
}

async function refuses(host: MovingHost, ...blocks: string[]): Promise<void> {
  for (const text of blocks) {
    const { status, output } = await host.attempt(text);
    expect(status, text + output).not.toBe(0);
    expect(output).not.toContain('command not found');
  }
}

/** Runs a pass, which can be repeated. */
const twice = async (host: MovingHost, text: string) => (await host.type(text)) + (await host.type(text));

/** Runs a move, whose repeat must stop. */
async function once(host: MovingHost, text: string): Promise<void> {
  await host.type(text);
  await refuses(host, text);
}

/** Repeats the blocks of a finished move in each later state. `stale` is the definition from before that move. */
async function repeatLater(host: MovingHost, guest: MovingGuest, stale: string, blocks: string[]): Promise<void> {
  await guest.writes();
  const current = await guest.definition();
  expect(current).toMatch(/<serial>disk-of-.*<boot order='1'/s);
  await refuses(host, ...blocks);
  await guest.define(stale);
  await refuses(host, ...blocks);
  await guest.stop();
  await refuses(host, 'virsh start $vm', ...blocks);
  await guest.define(current);
  await refuses(host, ...blocks);
  await guest.start();
}

requireTools([...TOOLS, ...CEPH_TOOLS])('the guide to moving disks', () => {
  it('has no block that these tests leave out', () => {
    expect([...unused]).toEqual([]);
  });

  it('moves a guest in from RBD and back, with short stops', async ({ annotate }) => {
    const host = await prepare('web');
    await host.type('rbd import disk.raw $image && rbd snap create $image@monday');
    const guest = await host.startGuest('web');
    const onRbd = await guest.definition();
    await twice(host, WARM_IN);
    await once(host, LAST_IN);
    await host.type('qemu-img compare disk.raw "$(archipelago volume uri web@monday)"');
    await repeatLater(host, guest, onRbd, ALL_IN);

    const onVolume = await guest.definition();
    await twice(host, BASE);
    await twice(host, WARM_OUT);
    // The base of a new shell is outdated.
    await refuses(host, `(${BASE}${WARM_OUT})`);
    // A saved guest would resume on the volume.
    await host.type('virsh managedsave $vm');
    await refuses(host, LAST_OUT);
    await guest.start();
    await once(host, LAST_OUT);
    await repeatLater(host, guest, onVolume, ALL_OUT);
    const writes = await guest.stop();
    await host.expectWrites('rbd:vms/web', writes);
    await annotate(`${writes} writes`);
  });

  it('moves a guest in from RBD and back, without downtime', async ({ annotate }) => {
    const host = await prepare('live');
    await host.type('rbd import disk.raw $image');
    const guest = await host.startGuest('live');
    const onRbd = await guest.definition();
    await once(host, LIVE_IN);
    expect((await host.cluster.info('live')).allocatedBytes).toBeLessThanOrEqual(12 * MIB);
    await repeatLater(host, guest, onRbd, ALL_IN);
    // Without the block's checks, QEMU would mirror the volume onto itself.
    const bare = 'virsh blockcopy $vm $disk --xml <(volume_xml) --reuse-external --transient-job --wait --pivot';
    expect((await host.attempt(bare)).output).toContain('Denied by server');

    const onVolume = await guest.definition();
    await once(host, LIVE_OUT);
    await repeatLater(host, guest, onVolume, ALL_OUT);

    // A second move in, and the way back of a volume without a base.
    await host.type('rbd rm $image.moved');
    await once(host, LIVE_IN);
    await host.type('rbd rm $image.moved; base=');
    await twice(host, WARM_OUT);
    await once(host, LAST_OUT);
    const writes = await guest.stop();
    await host.expectWrites('rbd:vms/live', writes);
    await annotate(`${writes} writes`);
  });

  it('moves many guests, and their template once', async ({ annotate }) => {
    const host = await prepare('app1');
    await host.type(`rbd import disk.raw vms/debian && rbd snap create vms/debian@v1 &&
      rbd snap protect vms/debian@v1 && rbd clone vms/debian@v1 vms/app1 && rbd clone vms/debian@v1 vms/app2`);
    const guests = { app1: await host.startGuest('app1'), app2: await host.startGuest('app2') };
    await host.type([WARM_IN, LAST_IN].map((text) => text.replace(/\w+\n$/, '')).join(''));
    expect(await twice(host, WARM_LOOP)).not.toContain('no pass');
    expect(await host.type(LAST_LOOP)).not.toContain('not moved');
    expect((await host.type(LAST_LOOP + WARM_LOOP)).match(/not moved|no pass/g)).toHaveLength(4);

    for (const [name, guest] of Object.entries(guests)) {
      expect((await host.cluster.info(name)).origin).toBe('debian@v1');
      const writes = await guest.stop();
      await host.expectWrites(`$(archipelago volume uri ${name})`, writes);
      await annotate(`${writes} writes`);
    }
  });

  it('moves a guest in from a qcow2 chain and back', async ({ annotate }) => {
    const host = await prepare('db');
    const images = join(host.home, 'images');
    const warm = WARM_FILE.replace('/var/lib/libvirt/images', images);
    await host.type(`mkdir images && qemu-img convert -O qcow2 disk.raw images/debian.qcow2 &&
      qemu-img create -f qcow2 -F qcow2 -b debian.qcow2 images/db.qcow2 && chmod a+rw images/*`);
    const guest = await host.startGuest('db', join(images, 'db.qcow2'));
    await host.type(warm);
    // libvirt names an overlay by the second.
    await guest.writes().then(guest.writes);
    await host.type(warm);
    const onFile = await guest.definition();
    await once(host, LAST_FILE);
    await host.type('qemu-img compare disk.raw "$(archipelago volume uri db@debian)"');
    await repeatLater(host, guest, onFile, [warm, LAST_FILE]);
    await host.expectWrites(VOLUME, await guest.stop());
    await guest.start();

    const onVolume = await guest.definition();
    await host.type(BASE + WARM_OUT.replace(/^uses_volume.*/m, ''));
    await once(host, FILE_OUT);
    await repeatLater(host, guest, onVolume, [FILE_OUT]);
    const writes = await guest.stop();
    await host.expectWrites('$(disk_source)', writes);
    await annotate(`${writes} writes`);
  });

  it('moves a guest without libvirt in from RBD and back', async ({ annotate }) => {
    const host = await prepare('bare');
    await host.type('rbd import disk.raw $image');
    const reports: string[] = [];
    const monitor = join(host.home, 'reader.qmp');

    /** Boots the guest on a node named `disk`, and stops it after `body`. */
    async function whileRunning(definition: object, body: () => Promise<void>): Promise<void> {
      const blockdev = JSON.stringify({ ...definition, 'node-name': 'disk' });
      const options = ['-blockdev', blockdev, '-qmp', `unix:${monitor},server=on,wait=off`];
      const command = ['env', `CEPH_CONF=${host.confFile}`, 'qemu-system-x86_64'];
      const machine = await Machine.start(atTestEnd, host.home, 'guest', { options, command }, null);
      const writes = (until = machine.lines + 10) => eventually('the guest writes', () => machine.lines >= until);
      await writes();
      await twice(host, QMP_FUNCTIONS.replace('/run/web.qmp', monitor));
      await body();
      await writes();
      await machine.execute('system_powerdown');
      await machine.waitForEvent('SHUTDOWN');
      await machine.kill();
      reports.push(...machine.serial.map(({ text }) => text));
    }

    const onRbd = { driver: 'rbd', pool: 'vms', image: 'bare' };
    await whileRunning(onRbd, async () => {
      // A failed copy leaves the guest and the image as they were.
      await refuses(host, `(node=other\n${QMP_IN})`);
      await host.type('archipelago volume rm $volume');
      await once(host, QMP_IN);
    });
    expect((await host.cluster.info('bare')).allocatedBytes).toBeLessThanOrEqual(12 * MIB);
    const onVolume = JSON.parse(await host.type('archipelago volume uri $volume --format qemu --guest'));
    await whileRunning(onVolume, async () => {
      await refuses(host, QMP_IN);
      await once(host, QMP_OUT);
    });
    await whileRunning(onRbd, () => refuses(host, QMP_OUT));

    const lines = reports.join('').split('\n').slice(0, -1);
    expect(problemsOfReports(lines.map((text) => ({ text, atMs: 0 })))).toEqual([]);
    await host.expectWrites('rbd:vms/bare', lines.length);
    await annotate(`${lines.length} writes`);
  });
});
