/** Faults of the store of a single node. */
import { globSync, renameSync, rmSync, statfsSync } from 'node:fs';
import { expect, vi } from 'vitest';
import { ceph, startManager } from '../../../../chaos/ceph/cluster.ts';
import { loadConfig } from '../../../../src/daemon/config.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import type { OvercommittedDisk } from '../../../support/overcommitted-disk.ts';
import { fillUp } from '../../../support/small-disk.ts';
import { sharedCeph } from '../ceph.ts';
import type { Cluster } from '../cluster.ts';
import { run } from '../processes.ts';
import { objectsIn, radosIn } from '../write-log.ts';
import { configOf, type Fault, freeze, PATIENCE, reconfigure, storeOf } from './fault.ts';

async function leaveFree(cluster: Cluster, fraction: number) {
  const filler = storeOf(cluster, 'filler');
  const { bavail, blocks, bsize } = statfsSync(storeOf(cluster));
  await run('fallocate', ['-l', String(Math.floor(bavail - Math.max(fraction, 0.01) * blocks) * bsize), filler]);
  if (fraction === 0) fillUp(filler);
  return () => rmSync(filler);
}

/** For a store that is a file system. A new volume gives the registry backup something to write. */
export const STORE_FAULTS: readonly Fault[] = [
  {
    name: '10% of free space',
    findings: { 'store-nearly-full': 'warning' },
    cause: (cluster) => leaveFree(cluster, 0.1),
  },
  {
    name: '3% of free space',
    findings: { 'store-nearly-full': 'critical' },
    cause: (cluster) => leaveFree(cluster, 0.03),
  },
  { name: 'no free space', findings: { 'store-full': 'critical' }, cause: (cluster) => leaveFree(cluster, 0) },
  {
    name: 'a host device that writes to a full store',
    findings: { 'devices-waiting': 'critical', 'store-full': 'critical' },
    affects: 'mapped',
    async cause(cluster) {
      await cluster.createVolume('mapped', '32M');
      const device = await NbdClient.connect(cluster.uri('device/mapped', 'n1'));
      const free = await leaveFree(cluster, 0);
      const written = device.write(0, Buffer.alloc(16 << 20, 1));
      return async () => {
        await free();
        await written.finally(() => device.close());
        await cluster.json('volume', 'rm', 'mapped', '--permanent');
        // The removal starts a cycle, which the next fault would fail.
        await cluster.json('gc', 'run');
      };
    },
  },
  {
    name: 'a store that refuses writes',
    findings: { 'worker-failing': 'warning', 'store-failing': 'critical' },
    affects: 'registry-backup',
    async cause(cluster) {
      const paths = [storeOf(cluster, 'notes', 'n1'), storeOf(cluster, 'registry')];
      await run('chattr', ['+i', ...paths]);
      await cluster.admin('n1').request('createVolume', { body: { name: 'refused', size: 512 } });
      return () => run('chattr', ['-i', ...paths]);
    },
  },
  {
    name: 'a frozen store',
    findings: { 'worker-stalled': 'warning', 'store-unresponsive': 'critical', 'registry-backup-stale': 'warning' },
    affects: 'registry-backup',
    async cause(cluster) {
      const thaw = await freeze(storeOf(cluster));
      const created = cluster.admin('n1').request('createVolume', { body: { name: 'frozen', size: 512 } });
      return () => Promise.all([thaw(), created]);
    },
  },
];

export const failedWriteBack = (disk: () => OvercommittedDisk): Fault => ({
  name: 'a failed write-back',
  findings: { 'writes-lost': 'critical' },
  affects: 'lossy',
  async cause(cluster) {
    await cluster.createVolume('lossy', '8M');
    const writer = await NbdClient.connect(cluster.uri('lossy', 'n1'));
    await writer.write(4 << 20, Buffer.alloc(512, 1));
    await writer.flush();
    disk().fill();
    await writer.write(0, Buffer.alloc(1 << 20, 2));
    expect(disk().syncByOtherProgram()).toBe(false);
    disk().makeRoom();
    await expect(writer.flush()).rejects.toThrow();
    // The next request opens the volume again, which records the loss.
    await writer.write(0, Buffer.alloc(512, 3));
    await writer.close();
    return () => cluster.json('volume', 'rm', 'lossy', '--permanent');
  },
});

export const MISSING_MANAGER: Fault = {
  name: 'Ceph without a manager',
  findings: { 'store-space-unknown': 'note' },
  // The Ceph cluster of the tests starts without one.
  cause: async () => async () => startManager(await sharedCeph()),
};

/** Needs a Ceph manager, without which no write is logged. */
export const LOST_BASE_BLOCK: Fault = {
  name: 'a logged write to a block whose base is missing',
  findings: { 'write-log-failing': 'critical' },
  affects: 'logged',
  async cause(cluster) {
    const block = Buffer.alloc(4 << 20, 1);
    await cluster.createVolume('logged', '8M');
    const client = await NbdClient.connect(cluster.uri('logged', 'n1'));
    await client.write(0, block);
    await cluster.json('volume', 'snapshot', 'logged', 'base');
    const names = (await objectsIn(cluster, 'blocksPool')).filter((name) => name.startsWith('block.'));
    await radosIn(cluster, 'blocksPool', 'rm', ...names);
    // The log starts when the node has measured the free space.
    await vi.waitFor(async () => {
      await client.write(block.length, block.subarray(0, 4096));
      expect(await cluster.admin('n1').metrics()).toMatch(/^archipelago_write_log_limit_bytes [1-9]/m);
    }, PATIENCE);
    // A part of a page needs the rest from the base.
    await client.write(512, block.subarray(0, 512));
    return async () => {
      await client.write(0, block);
      await client.close();
      await cluster.json('volume', 'snapshot', 'logged', 'repaired');
    };
  },
};

/** For an encrypted store. */
export const KEY_FAULTS: readonly Fault[] = [
  {
    name: 'a missing key file',
    findings: { 'store-key-unusable': 'critical' },
    affects: 'n1',
    async cause({ keyFile }) {
      renameSync(keyFile, `${keyFile}.away`);
      return () => renameSync(`${keyFile}.away`, keyFile);
    },
  },
  { name: 'a lost copy of a slot', findings: { 'key-slot-damaged': 'warning' }, cause: loseSlots('spare-keys') },
  { name: 'the loss of all slots', findings: { 'store-key-unusable': 'critical' }, cause: loseSlots('*keys') },
];

function loseSlots(directories: string): Fault['cause'] {
  return async (cluster) => {
    for (const directory of globSync(storeOf(cluster, directories))) rmSync(directory, { recursive: true });
    return () => cluster.json('store-key', 'add', '--key-file', cluster.keyFile);
  };
}

export const MISSING_CACHE_DISK: Fault = {
  name: 'a cache disk that is not mounted',
  findings: { 'disk-cache-failing': 'warning' },
  affects: 'n1',
  cause(cluster) {
    const { store } = loadConfig(configOf(cluster, 'n1'));
    return reconfigure(cluster, 'n1', { store: { ...store, diskCache: 'ssd/n1', diskCacheBytes: 16 << 20 } });
  },
};

export const KILLED_OSD: Fault = {
  name: 'a killed OSD',
  findings: { 'osd-down': 'warning' },
  affects: 'osd.0',
  async cause() {
    const shared = await sharedCeph();
    await startManager(shared);
    process.kill(shared.osdPids[0]!, 'SIGKILL');
    // The only OSD has no peer that would report it.
    await ceph(shared.confFile, 'osd', 'down', '0');
    return () => sharedCeph();
  },
};
