/**
 * `backup serve` from an encrypted backup of an ext4 volume, on MinIO behind a round trip of 50 ms.
 *
 * It counts the chunks that `debugfs` needs for one small file. It then boots a Linux guest from a local image and from
 * a new export, whose start counts, and compares the difference with a full restore. Finally, QEMU mirrors that guest
 * to a new volume while it writes, and the volume must have every write.
 *
 * The guest is emulated, and has no init system. QEMU loads its kernel. Its boot then mounts the disk, and reads the
 * kernel image and every fourth other file of Debian's kernel package, in a scattered order.
 *
 * Argument: `--data M` in MiB (default 8192), besides those files. It needs four times that much space.
 * Needs root, QEMU, nbdfuse, the guest of `npm run setup:host`, and `minio` (conda-forge's minio-server) on the PATH.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import type { Cluster } from '../chaos/process/cluster.ts';
import { type AtEnd, Ending } from '../chaos/process/ending.ts';
import { HttpLink } from '../chaos/process/http-link.ts';
import { startMinio } from '../chaos/process/minio.ts';
import { run as execute, LAUNCHER } from '../chaos/process/programs.ts';
import { GUEST_PACKAGES, type LinuxImage, prepareLinux } from '../chaos/process/qemu/linux.ts';
import { GuestShell } from '../chaos/process/qemu/shell.ts';
import { sleep } from '../chaos/process/wait.ts';
import type { CreatedBackup } from '../src/api/backups/views.ts';
import { sha256 } from '../src/backup/target/format.ts';
import { unixNbdUri } from '../src/nbd/uri.ts';
import type { BenchResult } from './main.ts';
import { timed, useServer } from './support/backup/setup.ts';
import { figure, note } from './support/figures.ts';
import { inDirectory, startServer, stopServer, withCluster } from './support/processes.ts';

const MIB = 1024 ** 2;
const FILE_MIB = 16;
const TARGET = 's3://backups/ours';

interface Setup {
  readonly directory: string;
  readonly cluster: Cluster;
  readonly link: HttpLink;
  readonly linux: LinuxImage;
  readonly atEnd: AtEnd;
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: { data: { type: 'string', default: '8192' } } });
  return inDirectory(async (directory) => {
    const ending = new Ending();
    try {
      const minio = await startMinio(join(directory, 'minio'), ending.add, ['backups']);
      const link = await HttpLink.start(minio.endpoint, ending.add);
      useServer({ ...minio, endpoint: link.endpoint });
      const setup = { directory, link, linux: prepareLinux(directory), atEnd: ending.add };
      return await withCluster(directory, (cluster) => measure({ ...setup, cluster }, Number(values.data)));
    } finally {
      await ending.run();
    }
  });
}

async function measure(setup: Setup, dataMib: number): Promise<BenchResult[]> {
  const { directory, cluster, link } = setup;
  const [keyFile, socket] = [join(directory, 'key'), join(directory, 'backup.sock')];
  const image = await createImage(directory, dataMib);
  const [localBoot] = await timed(() => boot(setup, 'local', image));
  writeFileSync(keyFile, randomBytes(32), { mode: 0o600 });
  const backup = (...args: string[]) => cluster.jsonVia('n1', 'backup', ...args, '--key-file', keyFile);
  await cluster.jsonVia('n1', 'volume', 'import', image, 'disk');
  await execute('truncate', ['--size', '0', image]);
  await backup('init', TARGET);
  const { id, size, dataBytes } = (await backup('create', 'disk', '--to', TARGET)) as CreatedBackup;
  await execute('sync', ['--file-system', directory]);
  link.latencyMs = 50;
  const serve = async () => {
    const command = [LAUNCHER, 'backup', 'serve', id, '--from', TARGET, '--key-file', keyFile, '--listen', socket];
    const server = await startServer(process.execPath, command, socket);
    setup.atEnd(() => stopServer(server));
    return server;
  };
  let chunks = 0;
  link.onRequest = (method, path) => {
    if (method === 'GET' && path.startsWith('/backups/ours/chunks/')) chunks++;
  };
  const [fileSeconds] = await timed(async () => {
    const server = await serve();
    assert.equal(await readFile(directory, unixNbdUri(socket), '/etc/hostname'), 'guest\n');
    await stopServer(server);
  });
  const results = [
    figure('one file', fileSeconds, null, 's', null),
    figure('one file: chunks read', (100 * chunks * MIB) / dataBytes, null, '%', { of: 'ours', limit: 1 }),
  ];
  const [restore] = await timed(() => backup('restore', id, 'restored', '--from', TARGET));
  chunks = 0;
  const [start, server] = await timed(serve);
  const [servedBoot, guest] = await timed(() => boot(setup, 'served', unixNbdUri(socket)));
  const delay = start + servedBoot - localBoot;
  note(`the boot read ${chunks} chunks`);
  results.push(
    figure('boot, compared with a local one', start + servedBoot, localBoot, 's', null),
    figure('added boot time, compared with a full restore', delay, restore, 's', { of: 'ratio', limit: 0.2 }),
  );
  await cluster.jsonVia('n1', 'volume', 'create', 'moved', '--size', String(size));
  const [move, writes] = await whileWriting(guest, () => mirror(setup).then(() => stopServer(server)));
  const numbers = (await readFile(directory, cluster.uri('moved', 'n1'), '/log')).match(/\d+/g)?.map(Number);
  assert.deepEqual(
    numbers,
    Array.from({ length: writes }, (_, number) => number),
  );
  note(`the new volume has all ${writes} writes that the guest made during its move`);
  return [...results, figure('move, compared with a full restore', move, restore, 's', null)];
}

async function createImage(directory: string, dataMib: number): Promise<string> {
  const [root, image] = [join(directory, 'root'), join(directory, 'disk.raw')];
  await execute('cp', ['--archive', GUEST_PACKAGES, root]);
  const bootFiles = readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(root, join(parentPath, name)))
    .sort((a, b) => sha256(a).localeCompare(sha256(b)))
    .filter((path, place) => place % 4 === 0 || path.startsWith('boot/'));
  writeFileSync(join(root, 'boot-files'), bootFiles.join('\0'));
  writeFileSync(join(root, 'etc/hostname'), 'guest\n');
  for (let mib = 0; mib < dataMib; mib += FILE_MIB)
    writeFileSync(join(root, `data-${mib}`), randomBytes(FILE_MIB * MIB));
  await execute('mke2fs', ['-q', '-t', 'ext4', '-b', '4096', '-d', root, image, `${Math.ceil(1.2 * dataMib) + 256}M`]);
  rmSync(root, { recursive: true });
  return image;
}

async function readFile(directory: string, uri: string, path: string): Promise<string> {
  const [disk, pidFile] = [join(directory, 'fuse.raw'), join(directory, 'fuse.pid')];
  writeFileSync(disk, '');
  rmSync(pidFile, { force: true });
  await startServer('nbdfuse', ['--readonly', '--pidfile', pidFile, disk, uri], pidFile);
  const unmount = () => execFileSync('umount', ['--lazy', disk]);
  // After an interruption, this must precede the removal of the directory.
  process.prependListener('exit', unmount);
  try {
    return await execute('debugfs', ['-c', '-R', `cat ${path}`, disk]);
  } finally {
    process.off('exit', unmount);
    unmount();
  }
}

async function boot({ directory, linux, atEnd }: Setup, name: string, backing: string): Promise<GuestShell> {
  const overlay = join(directory, `${name}.qcow2`);
  await execute('qemu-img', ['create', '-f', 'qcow2', '-b', backing, '-F', 'raw', overlay]);
  const guest = await GuestShell.boot(atEnd, { ...linux, initrd: linux.bareInitrd }, [
    ...['-drive', `if=none,id=disk,format=qcow2,file=${overlay}`, '-device', 'virtio-blk-pci,drive=disk'],
    ...['-qmp', `unix:${join(directory, `${name}.qmp`)},server=on,wait=off`],
  ]);
  await guest.run('mount -t ext4 /dev/vda /mnt && (cd /mnt && xargs -0 cat < boot-files > /dev/null)');
  return guest;
}

/** Returns the seconds of `work`, and the number of writes. Each has its own block, so every loss shows. */
async function whileWriting(guest: GuestShell, work: () => Promise<void>): Promise<[number, number]> {
  const append = 'echo $n | dd bs=4096 conv=sync,fsync >> /mnt/log 2> /dev/null';
  await guest.run(
    `(n=0; until [ -e /stop ]; do ${append}; n=$((n + 1)); usleep 100000; done; echo $n > /count) & true`,
  );
  const [seconds] = await timed(work);
  return [seconds, Number(await guest.run('touch /stop; wait; umount /mnt && cat /count'))];
}

async function mirror({ directory, cluster }: Setup): Promise<void> {
  const socket = connect(join(directory, 'served.qmp'));
  await once(socket, 'connect');
  const lines = createInterface(socket)[Symbol.asyncIterator]();
  const qmp = async (command: string, parameters = {}) => {
    socket.write(JSON.stringify({ execute: command, arguments: parameters }));
    for (;;) {
      const message = JSON.parse((await lines.next()).value!);
      assert.equal(message.error, undefined);
      if ('return' in message) return message.return;
    }
  };
  await qmp('qmp_capabilities');
  const server = { type: 'unix', path: cluster.nodes[0]!.nbdSocket };
  await qmp('blockdev-add', { driver: 'nbd', 'node-name': 'volume', server, export: 'moved', discard: 'unmap' });
  await qmp('blockdev-mirror', { device: 'disk', target: 'volume', sync: 'full', 'auto-dismiss': false });
  for (const status of ['ready', 'concluded']) {
    for (let job: { status?: string; error?: string } = {}; job.status !== status; await sleep(200)) {
      [job] = await qmp('query-jobs');
      assert.equal(job.error, undefined);
    }
    await qmp(status === 'ready' ? 'job-complete' : 'job-dismiss', { id: 'disk' });
  }
  socket.destroy();
}
