/**
 * Clones of a 2 GiB image object, compared with `qemu-img create` on a backing file: time, space and VM boot time.
 *
 * The `swift` client uploads the image. The first clone is reported separately, because it inspects the object. A clone
 * is timed as one API request and as a whole CLI command. The VM has Debian's kernel, busybox and the cloned disk; its
 * boot time starts with the clone command. Needs QEMU, `python3-swiftclient` and access to Debian's packages.
 *
 * Arguments: `--size M` in MiB (default 2048), `--clones N` (default 20).
 */
import { spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { run as execute } from '../chaos/process/programs.ts';
import { prepareLinux } from '../chaos/process/qemu/linux.ts';
import { allocatedBytes } from '../chaos/process/store-files.ts';
import type { BenchResult } from './main.ts';
import { type Bar, figure } from './support/figures.ts';
import { writeImage } from './support/image.ts';
import { inDirectory, median, withCluster } from './support/processes.ts';

const FILE = '/demo/images/image.raw';
const CLONE_MS: Bar = { of: 'ours', limit: 100 };
const ROOM_KIB: Bar = { of: 'ours', limit: 1024 };
const FIRST_LINE_S: Bar = { of: 'ours', limit: 3 };

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: { size: { type: 'string', default: '2048' }, clones: { type: 'string', default: '20' } },
  });
  return inDirectory(async (directory) => {
    const image = join(directory, 'image.raw');
    writeImage(image, Number(values.size), Number(values.size));
    return withCluster(directory, async (cluster) => {
      await upload(cluster, image);
      const byCommand = (name: string) => timed(() => cluster.jsonVia('n1', 'volume', 'clone', `object:${FILE}`, name));
      const first = await byCommand('vm');
      const store = join(cluster.directory, 'store');
      const before = allocatedBytes(store);
      const count = Number(values.clones);
      const numbers = Array.from({ length: count }, (_, number) => number);
      const admin = cluster.admin('n1');
      const [asked, commands, peers]: [number[], number[], number[]] = [[], [], []];
      for (const number of numbers) {
        asked.push(await timed(() => admin.call('POST', '/v1/files/clone', { name: `vm${number}`, file: FILE })));
      }
      const room = allocatedBytes(store) - before;
      for (const number of numbers) {
        commands.push(await byCommand(`by-command${number}`));
        const copy = join(directory, `vm${number}.qcow2`);
        peers.push(
          await timed(() => execute('qemu-img', ['create', '-q', '-f', 'qcow2', '-F', 'raw', '-b', image, copy])),
        );
      }
      return [
        figure('the first disk of the file, whole command', first, null, 'ms', null),
        figure(`slowest of ${count} more, over the socket`, Math.max(...asked), null, 'ms', CLONE_MS),
        figure('one more, whole command, median', median(commands), median(peers), 'ms', null),
        figure(`room that ${count} disks take`, room / 1024, null, 'KiB', ROOM_KIB),
        figure(
          'from the command to the first line of a machine',
          await firstLine(directory, cluster),
          null,
          's',
          FIRST_LINE_S,
        ),
      ];
    });
  });
}

async function upload(cluster: Cluster, image: string): Promise<void> {
  const { key, authUrl } = (await cluster.jsonVia('n1', 'account', 'create', 'demo')) as {
    key: string;
    authUrl: string;
  };
  await execute('swift', [
    '-q',
    '--auth',
    authUrl,
    '--user',
    'demo:admin',
    '--key',
    key,
    'upload',
    'images',
    image,
    '--object-name',
    'image.raw',
  ]);
}

/** Returns the seconds until the VM prints its first line. */
async function firstLine(directory: string, cluster: Cluster): Promise<number> {
  const packages = join(directory, 'linux');
  mkdirSync(packages);
  const { kernel, bareInitrd } = prepareLinux(packages);
  const beganMs = performance.now();
  await cluster.jsonVia('n1', 'volume', 'clone', `object:${FILE}`, 'machine');
  const machine = spawn(
    'qemu-system-x86_64',
    [
      ...['-nodefaults', '-display', 'none', '-no-reboot', '-accel', 'tcg', '-m', '256', '-serial', 'stdio'],
      ...[
        '-kernel',
        kernel,
        '-initrd',
        bareInitrd,
        '-append',
        'console=ttyS0 quiet panic=-1 no_timer_check acpi=off noapic pci=conf1',
      ],
      ...['-drive', `if=virtio,format=raw,file=${cluster.uri('machine', 'n1')}`],
    ],
    { stdio: ['pipe', 'pipe', 'inherit'] },
  );
  try {
    for await (const _ of createInterface(machine.stdout)) return (performance.now() - beganMs) / 1000;
    throw new Error('the machine has ended without a word');
  } finally {
    machine.kill('SIGKILL');
  }
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await work();
  return performance.now() - beganMs;
}
