/** Faults of links, of a Raft log disk, and of the I/O of a guest. */
import { rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import type { PrepareDirectory } from '../../../../chaos/process/cluster.ts';
import { volumePath } from '../../../../src/blocker/file/layout.ts';
import { loadConfig } from '../../../../src/daemon/config.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import type { Cluster } from '../cluster.ts';
import { run } from '../processes.ts';
import { sleep } from '../wait.ts';
import { configOf, type Fault, freeze, ownDisk, PATIENCE, restart, storeOf } from './fault.ts';

const NAMESPACE = `archipelago-health-${process.pid}`;
const ENTER = `--net=/run/netns/${NAMESPACE}`;

/** Gives the store and n2 their own disks, and creates a network namespace for the firewall rules. */
export const prepareIoFaults: PrepareDirectory = async (directory, atEnd) => {
  for (const each of ['store', 'n2']) await ownDisk(each)(directory, atEnd);
  await run('ip', ['netns', 'add', NAMESPACE]);
  atEnd(() => run('ip', ['netns', 'delete', NAMESPACE]));
  await run('ip', ['-n', NAMESPACE, 'link', 'set', 'lo', 'up']);
};

export async function moveToNamespace(cluster: Cluster): Promise<void> {
  await Promise.all(cluster.names.map((node) => cluster.terminate(node)));
  for (const node of cluster.names) cluster.surroundings.set(node, ['nsenter', ENTER]);
  await Promise.all(cluster.names.map((node) => cluster.start(node)));
  await cluster.ready();
}

const iptables = (...rule: string[]) => run('nsenter', [ENTER, 'iptables', ...rule]);

/** Drops packets to a port of n2 and n3, which can still dial n1. */
async function blockPorts(cluster: Cluster, key: 'listen' | 'dataListen', ...match: string[]) {
  for (const node of ['n2', 'n3']) {
    const port = loadConfig(configOf(cluster, node))[key].split('/').at(-1)!;
    await iptables('-A', 'INPUT', '-p', 'tcp', ...match, '--dport', port, '-j', 'DROP');
  }
  return () => iptables('-F', 'INPUT');
}

async function refuseWrites(path: string) {
  await run('chattr', ['-R', '+i', path]);
  return () => run('chattr', ['-R', '-i', path]);
}

const logDiskFault = (name: string, cause: (directory: string) => ReturnType<Fault['cause']>): Fault => ({
  name,
  findings: { 'log-disk-failing': 'warning' },
  affects: 'n2',
  cause: (cluster) => cause(join(cluster.directory, 'n2')),
});

/** For three nodes, after `prepareIoFaults` and `moveToNamespace`. */
export const IO_FAULTS: readonly Fault[] = [
  {
    name: 'a firewall between two followers',
    findings: { 'link-down': 'warning' },
    affects: 'n3',
    async cause(cluster) {
      await cluster.json('cluster', 'transfer-leader', 'n1');
      const unblock = await blockPorts(cluster, 'listen', '--syn');
      await restart(cluster, 'n3');
      return unblock;
    },
  },
  {
    name: 'a firewall between a client and the owner',
    findings: { 'link-down': 'critical' },
    affects: 'n3',
    async cause(cluster) {
      await cluster.createVolume('shared', '8M');
      const local = await NbdClient.connect(cluster.uri('shared', 'n2'));
      await local.write(0, Buffer.alloc(512, 1));
      const remote = await NbdClient.connect(cluster.uri('shared', 'n3'));
      const unblock = await blockPorts(cluster, 'dataListen');
      const forwarded = remote.read(0, 512);
      return async () => {
        await Promise.all([unblock(), forwarded]);
        await Promise.all([local.close(), remote.close()]);
      };
    },
  },
  {
    name: 'a firewall that resets connections',
    findings: { 'link-flapping': 'warning' },
    affects: 'n3',
    async cause(cluster) {
      const ports = cluster.nodes.map(({ listen }) => listen.split('/').at(-1)).join();
      const match = ['-p', 'tcp', '-m', 'multiport', '--dports', ports];
      const isReported = async () =>
        (await cluster.admin('n1').request('health')).findings.some(
          ({ code, count }) => code === 'link-flapping' && count === cluster.names.length,
        );
      await vi.waitUntil(
        async () => {
          await iptables('-A', 'INPUT', ...match, '-j', 'REJECT', '--reject-with', 'tcp-reset');
          await sleep(300);
          await iptables('-F', 'INPUT');
          await cluster.ready();
          return isReported();
        },
        { ...PATIENCE, interval: 4000 },
      );
      return () => undefined;
    },
  },
  logDiskFault('a full log disk', async (directory) => {
    const { bavail, bsize } = statfsSync(directory);
    await run('fallocate', ['-l', String(bavail * bsize - (8 << 20)), join(directory, 'filler')]);
    return () => rmSync(join(directory, 'filler'));
  }),
  logDiskFault('a log disk that refuses a write', (directory) => refuseWrites(join(directory, 'raft', 'probe'))),
  logDiskFault('a frozen log disk', freeze),
  {
    name: 'a guest whose volume has lost its log',
    findings: { 'attach-failing': 'critical' },
    affects: 'unopenable',
    async cause(cluster) {
      const { id } = await cluster.createVolume('unopenable', '8M');
      const attach = () => NbdClient.connect(cluster.uri('unopenable', 'n1'));
      const guest = await attach();
      await guest.write(0, Buffer.alloc(512, 1), { fua: true });
      await guest.close();
      await cluster.killAll();
      rmSync(volumePath(storeOf(cluster), Number(id)), { recursive: true });
      await Promise.all(cluster.names.map((node) => cluster.start(node)));
      await cluster.ready();
      await expect(attach()).rejects.toThrow();
      return () => cluster.json('volume', 'rm', 'unopenable', '--permanent');
    },
  },
  {
    name: 'a failed write of a guest',
    findings: { 'io-errors': 'critical' },
    affects: 'broken',
    async cause(cluster) {
      for (const name of ['broken', 'misused']) await cluster.createVolume(name, '8M');
      // This volume stays, so the finding would not clear if an invalid request counted.
      const careless = await NbdClient.connect(cluster.uri('misused', 'n1'));
      await expect(careless.read(8 << 20, 512)).rejects.toThrow();
      const guest = await NbdClient.connect(cluster.uri('broken', 'n1'));
      await guest.write(0, Buffer.alloc(512, 1));
      await guest.flush();
      const allow = await refuseWrites(storeOf(cluster, 'blocks'));
      await expect(guest.write(4 << 20, Buffer.alloc(512, 2)).finally(allow)).rejects.toThrow();
      await Promise.all([guest.close(), careless.close()]);
      return () => cluster.json('volume', 'rm', 'broken', '--permanent');
    },
  },
];
