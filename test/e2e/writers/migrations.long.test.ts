/** Live migrations beside the node's guard. No target may be refused, and no source after a cancellation. */
import { chmodSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { configureTls } from '../../../chaos/process/nbd-tls.ts';
import { prepareLinux } from '../../../chaos/process/qemu/linux.ts';
import { Machine, type RawOptions } from '../../../chaos/process/qemu/machine.ts';
import { loadConfig } from '../../../src/daemon/config.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { SCRIPTS } from '../support/host.ts';
import { domain, numbersIn, startLibvirt } from '../support/libvirt.ts';
import {
  createGuestDisk,
  type DiskFormat,
  deviceHost,
  diskOn,
  expectIntact,
  nbdNode,
} from '../support/one-writer/disks.ts';
import { MigratingGuest, type MigrationPlan, STEPS } from '../support/one-writer/migrating-guest.ts';
import { atTestEnd, run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

/** A target that the guard has held for its whole wait was taken for a second guest. */
const GUARD_MS = 20_000;

type DiskAt = (node: string) => RawOptions | Promise<RawOptions>;
interface Setup {
  readonly format?: DiskFormat;
  readonly prepare: (cluster: Cluster) => DiskAt | Promise<DiskAt>;
}

const plain = (cluster: Cluster, node: string, format?: DiskFormat) => diskOn(nbdNode(cluster, 'disk', node), format);
const withOptions = (disk: RawOptions, ...options: string[]) => ({ ...disk, options: [...options, ...disk.options] });

const SETUPS = {
  'virtio-blk': { prepare: (cluster) => (node) => plain(cluster, node) },
  'virtio-scsi': {
    prepare: (cluster) => (node) => ({
      ...withOptions(plain(cluster, node), '-device', 'virtio-scsi-pci'),
      device: 'scsi-hd,write-cache=off',
    }),
  },
  IDE: { prepare: (cluster) => (node) => ({ ...plain(cluster, node), device: 'ide-hd' }) },
  qcow2: { format: 'qcow2', prepare: (cluster) => (node) => plain(cluster, node, 'qcow2') },
  LUKS: { format: 'luks', prepare: (cluster) => (node) => plain(cluster, node, 'luks') },
  pflash: { prepare: prepareFlash },
  TLS: { prepare: prepareTls },
  'mapped devices': { prepare: prepareDevices },
} satisfies Record<string, Setup>;

/** A target reads all of its flash at its start, and writes all of it when it resumes. */
async function prepareFlash(cluster: Cluster): Promise<DiskAt> {
  await cluster.createVolume('flash', '128K');
  return (node) =>
    withOptions(
      plain(cluster, node),
      ...['-blockdev', 'file,node-name=code,filename=/usr/share/seabios/bios-256k.bin,read-only=on'],
      ...['-blockdev', JSON.stringify({ ...nbdNode(cluster, 'flash', node), 'node-name': 'flash' })],
      ...['-machine', 'pflash0=code,pflash1=flash'],
    );
}

/** Source and target have the same node, address and certificate, so only their connections tell them apart. */
async function prepareTls(cluster: Cluster): Promise<DiskAt> {
  const { host } = loadConfig(join(cluster.directory, 'n1/node.toml')).objects!;
  const { client } = await configureTls(cluster.directory, host);
  await restart(cluster, 'n1', 'terminate');
  await cluster.json('access', 'grant', 'disk', 'host7');
  const format = ['--tcp', '--node', 'n1', '--format', 'qemu', '--guest'];
  const { uri } = await cluster.json<{ uri: string }>('volume', 'uri', 'disk', ...format);
  return () => withOptions(diskOn(JSON.parse(uri)), '-object', `tls-creds-x509,id=tls0,endpoint=client,dir=${client}`);
}

/** The source's device stays mapped, so the migration back finds it outdated. */
function prepareDevices(cluster: Cluster): DiskAt {
  const hosts = new Map(cluster.names.map((node) => [node, deviceHost(cluster, node)]));
  return async (node) => {
    const filename = await hosts.get(node)!.volume('map', 'disk', '--incoming');
    return diskOn({ driver: 'host_device', filename, cache: { direct: true } });
  };
}

/** Runs the QEMU of Debian 13 with the libraries and the firmware of its root file system. */
async function qemu10(): Promise<string[]> {
  const root = (await run(join(SCRIPTS, 'debian'), ['root', 'debian-13'])).trim();
  const libraries = `${root}/usr/lib/x86_64-linux-gnu`;
  const loader = ['env', `QEMU_MODULE_DIR=${libraries}/qemu`, `${libraries}/ld-linux-x86-64.so.2`];
  const command = [...loader, '--library-path', libraries, `${root}/usr/bin/qemu-system-x86_64`];
  expect(await run(command[0]!, [...command.slice(1), '--version'])).toContain('version 10.');
  return [...command, '-L', `${root}/usr/share/qemu`, '-L', `${root}/usr/share/seabios`];
}

async function restart(cluster: Cluster, node: string, how: 'kill' | 'terminate'): Promise<void> {
  await cluster[how](node);
  await cluster.start(node);
  await cluster.ready();
}

interface Trip {
  readonly cluster: Cluster;
  readonly guest: MigratingGuest;
  /** The nodes of the next migration. */
  readonly nodes: () => { source: string; target: string };
  readonly migrate: (plan?: MigrationPlan) => Promise<void>;
}

/** Boots a guest at n1, which `work` migrates between n1 and n2, and then checks it and its disk. */
async function travel(setup: Setup, command: string[] | null, work: (trip: Trip) => Promise<void>): Promise<number> {
  const cluster = await startCluster();
  await createGuestDisk(cluster, 'disk', setup.format);
  const diskOf = await setup.prepare(cluster);
  const diskAt = async (node: string) => ({ ...(await diskOf(node)), ...(command && { command }) });
  const guest = await MigratingGuest.boot(await diskAt('n1'));
  let [source, target] = ['n1', 'n2'];
  const migrate = async (plan: MigrationPlan = {}) => {
    await guest.migrate(await diskAt(target), plan);
    if (plan.cancelAt === undefined) [source, target] = [target, source];
  };
  await work({ cluster, guest, migrate, nodes: () => ({ source, target }) });
  await guest.end();
  expect(guest.errors()).not.toMatch(/PFLASH|not permitted/i);
  await expectIntact(cluster, 'disk', guest.reports(), setup.format);
  return guest.longestResumeMs;
}

/** Eight completed migrations, and three cancelled ones. */
async function migrateInAllWays({ guest, migrate }: Trip): Promise<void> {
  await migrate();
  for (const cancelAt of ['pre-copy', 'switchover', 'completed'] as const) {
    await migrate({ cancelAt });
    await migrate();
  }
  // A guest that writes nothing on the hosts in between.
  await guest.machine.execute('stop');
  await migrate({ staysPaused: true });
  await migrate({ staysPaused: true });
  await migrate();
  await migrate();
}

const FAULTS = {
  'a takeover': async ({ cluster }) => {
    await cluster.migrate('disk', 'n3');
    await cluster.kill('n3');
    await eventually('n3 has lost the volume', async () => (await cluster.info('disk', 'n1')).owner?.node !== 'n3');
    await cluster.start('n3');
    await cluster.ready();
  },
  "a crash of the source's node": ({ cluster, nodes }) => restart(cluster, nodes().source, 'kill'),
  "a restart of the target's node": ({ cluster, nodes }) => restart(cluster, nodes().target, 'terminate'),
} satisfies Record<string, (trip: Trip) => Promise<void>>;

const TOOLS = ['root', 'qemu-system-x86_64', 'qemu-img', 'openssl', 'perl', 'losetup'];

requireTools(TOOLS)("live migrations with the system's QEMU", () => {
  it.each(Object.entries(SETUPS))('are not refused with %s', async (_, setup) => {
    expect(await travel(setup, null, migrateInAllWays)).toBeLessThan(GUARD_MS);
  });

  describe.each(['virtio-blk', 'TLS', 'mapped devices'] as const)('with %s', (name) => {
    it.each(Object.entries(FAULTS))('are not refused after %s at any step', async (_, fault) => {
      await travel(SETUPS[name], null, async (trip) => {
        for (const step of STEPS) await trip.migrate({ at: (now) => (now === step ? fault(trip) : undefined) });
      });
    });
  });
});

requireTools([...TOOLS, 'host-variants'])('live migrations with QEMU 10', () => {
  it.each(Object.entries(SETUPS))('are not refused with %s', async (_, setup) => {
    expect(await travel(setup, await qemu10(), migrateInAllWays)).toBeLessThan(GUARD_MS);
  });
});

requireTools([...TOOLS, 'guest-packages'])('live migrations of Linux', () => {
  it('are not refused, although each target reads before it writes', async () => {
    const cluster = await startCluster();
    await cluster.createVolume('disk', '128M');
    const directory = temporaryDirectory();
    const image = prepareLinux(directory);
    const start = (round: number, incoming: string | null) =>
      Machine.start(atTestEnd, directory, `${round}`, plain(cluster, `n${(round % 2) + 1}`), incoming, image);
    let source = await start(0, null);
    const shell = source.shell();
    await shell.whenReady();
    await shell.run('mkext4 -q -t ext4 /dev/vda && mount -t ext4 /dev/vda /mnt && echo 0 >/mnt/file && sync');
    for (let round = 1; round <= 4; round++) {
      const socket = join(directory, `${round}.in`);
      const target = await start(round, socket);
      await source.migrateTo(target, socket);
      const read = 'echo 3 >/proc/sys/vm/drop_caches && cat /mnt/file';
      const write = `echo ${round} | dd of=/mnt/file conv=fsync 2>/dev/null && sync`;
      expect(await target.shell().run(`${read} && ${write}`)).toBe(`${round - 1}`);
      await source.quit();
      source = target;
    }
    expect(await source.shell().run('umount /mnt && dmesg')).not.toContain('I/O error');
  });
});

requireTools([...TOOLS, 'setpriv', 'libvirtd', 'virsh'])('live migrations under libvirt', () => {
  it('are not refused', async () => {
    const cluster = await startCluster();
    await createGuestDisk(cluster, 'disk');
    const directory = temporaryDirectory();
    // The daemons and their guests are unprivileged.
    for (const path of [directory, ...cluster.nodes.map(({ nbdSocket }) => nbdSocket)])
      for (let each = path; each !== tmpdir(); each = dirname(each)) chmodSync(each, 0o777);
    const hosts = await Promise.all([startLibvirt(directory, 1), startLibvirt(directory, 2)]);
    const serials: string[] = [];
    for (let round = 0; round <= 6; round++) {
      const [here, before] = [hosts[round % 2]!, hosts[(round + 1) % 2]!];
      const { file, serial } = await domain(cluster, `n${(round % 2) + 1}`, directory, `round-${round}`);
      serials.push(serial);
      const stream = ['--migrateuri', `unix://${join(directory, `${round}.sock`)}`];
      if (round === 0) await here.virsh('create', file);
      else await before.virsh('migrate', '--live', '--xml', file, ...stream, 'guest', here.uri);
      await eventually(`the guest writes in round ${round}`, () => numbersIn(serial).length > 20);
    }
    await hosts[0].virsh('suspend', 'guest');
    await hosts[0].virsh('destroy', 'guest');
    const complete = numbersIn(...serials).filter((text) => text.length >= 8);
    await expectIntact(
      cluster,
      'disk',
      complete.map((text) => ({ text, atMs: 0 })),
    );
  });
});
