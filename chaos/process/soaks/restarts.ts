/**
 * A rolling restart of three nodes, as a service manager does it, under guests that do not reconnect: QEMU with a bare
 * URI, QEMU as libvirt starts it, and the kernel's NBD client. Each guest writes and syncs files on ext4 through its
 * own node. Ten rounds at full length.
 */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { type LinuxDisk, LinuxGuest, prepareLinux } from '../qemu/linux.ts';
import { countFor, type Soak } from '../soak.ts';

const ROUNDS_A_MINUTE = 1;
/** Files that each guest writes between two restarts. */
const FILES = 20;

export const soak: Soak = {
  name: 'restarts',
  summary: 'rolling restarts under guests without NBD reconnect, 10 rounds',
  minutes: 10,
  async run({ minutes, note, atEnd, signal }) {
    const directory = mkdtempSync(join(tmpdir(), 'linux-'));
    atEnd(() => rmSync(directory, { recursive: true, force: true }));
    const image = prepareLinux(directory);
    const cluster = await startCluster(atEnd);
    const port = await serveOnTcp(cluster, 'n3');
    const start = async ([name, disk]: [string, LinuxDisk]) => {
      await cluster.json('volume', 'create', name, '--size', '256M');
      return LinuxGuest.boot(atEnd, image, name, disk);
    };
    const guests = await Promise.all(Object.entries(disks(cluster, port)).map(start));
    const rounds = countFor(minutes, ROUNDS_A_MINUTE);
    let restarts = 0;
    for (let round = 1; round <= rounds && !signal.aborted; round++) {
      for (const node of cluster.names) {
        const startedMs = performance.now();
        await cluster.terminate(node);
        const stoppedMs = performance.now();
        await cluster.start(node);
        await cluster.ready(node);
        restarts++;
        note(
          `round ${round}: ${node} stopped in ${Math.round(stoppedMs - startedMs)} ms, ready after ` +
            `${Math.round(performance.now() - stoppedMs)} ms`,
        );
        await Promise.all(guests.map((guest) => guest.progress(FILES)));
      }
    }
    await Promise.all(guests.map((guest) => guest.end()));
    const problems = guests.flatMap((guest) => guest.problems());
    for (const problem of problems) note(problem);
    for (const guest of guests)
      note(`guest ${guest.name}: ${guest.written} files, longest pause ${Math.round(guest.longestPauseMs())} ms`);
    const longestPauseMs = Math.round(Math.max(...guests.map((guest) => guest.longestPauseMs())));
    return {
      restarts,
      files: guests.reduce((sum, { written }) => sum + written, 0),
      longestPauseMs,
      violations: problems.length,
    };
  },
};

/** Starts one guest for each node. */
function disks(cluster: Cluster, port: number): Record<string, LinuxDisk> {
  const server = { type: 'unix', path: cluster.node('n2').nbdSocket };
  // The options that libvirt 9 generates for `<disk type='network'>`.
  const storage = {
    driver: 'nbd',
    server,
    export: 'libvirt',
    'node-name': 'libvirt-1-storage',
    'auto-read-only': true,
    discard: 'unmap',
  };
  const format = {
    'node-name': 'libvirt-1-format',
    'read-only': false,
    discard: 'unmap',
    driver: 'raw',
    file: 'libvirt-1-storage',
  };
  return {
    plain: { disk: '/dev/vda', arguments: ['-drive', `file=${cluster.uri('plain', 'n1')},format=raw,if=virtio`] },
    libvirt: {
      disk: '/dev/vda',
      arguments: [
        '-blockdev',
        JSON.stringify(storage),
        '-blockdev',
        JSON.stringify(format),
        '-device',
        'virtio-blk-pci,drive=libvirt-1-format',
      ],
    },
    kernel: {
      disk: `nbd:${port}:kernel`,
      arguments: ['-netdev', 'user,id=net', '-device', 'virtio-net-pci,netdev=net'],
    },
  };
}

/** Restarts all nodes with fronts, one of which also listens on TCP. Returns that port. */
async function serveOnTcp(cluster: Cluster, node: string): Promise<number> {
  const [port] = (await freePorts(1, '127.0.0.1')) as [number];
  const names = cluster.names;
  for (const name of names) await cluster.terminate(name);
  appendFileSync(
    join(cluster.directory, node, 'node.toml'),
    `\n[nbd]\nlisten = "127.0.0.1:${port}"\ninsecure = true\n`,
  );
  for (const name of names) await cluster.startFront(name);
  for (const name of names) await cluster.start(name);
  await cluster.ready();
  return port;
}
