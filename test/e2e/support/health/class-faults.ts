/** The faults of storage classes. They must run in this order, on one cluster. */
import { randomBytes } from 'node:crypto';
import { expect, vi } from 'vitest';
import { createClassPools, deletePool } from '../../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS, ceph, startManager } from '../../../../chaos/ceph/cluster.ts';
import { silentLog } from '../../../../src/base/index.ts';
import { loadConfig } from '../../../../src/daemon/config.ts';
import { openStore } from '../../../../src/daemon/open-store.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { sharedCeph } from '../ceph.ts';
import type { Cluster } from '../cluster.ts';
import { configOf, type Fault, PATIENCE } from './fault.ts';

const { cold: POOL } = CLASS_POOLS;
const MIB = 1 << 20;

async function onPool(verb: string, pool: string, ...args: (string | number)[]): Promise<void> {
  await ceph((await sharedCeph()).confFile, 'osd', 'pool', verb, pool, ...args.map(String));
}

async function createClass(cluster: Cluster): Promise<void> {
  await createClassPools(await sharedCeph(), POOL);
  await cluster.json('class', 'create', 'cold', '--pool', POOL);
}

async function fill(cluster: Cluster, name: string, className: string): Promise<void> {
  await cluster.json('volume', 'create', name, '--size', '8M', '--class', className);
  const client = await NbdClient.connect(cluster.uri(name, 'n1'));
  await client.write(0, randomBytes(8 * MIB));
  await client.close();
}

export const CLASS_FAULTS: readonly Fault[] = [
  {
    name: 'a class near its quota',
    findings: { 'class-nearly-full': 'warning' },
    affects: 'cold',
    async cause(cluster) {
      await startManager(await sharedCeph());
      await createClass(cluster);
      await fill(cluster, 'archive', 'cold');
      await onPool('set-quota', POOL, 'max_bytes', 9 * MIB);
      await vi.waitFor(async () => {
        const metrics = await cluster.admin('n1').metrics();
        expect(metrics).toMatch(/^archipelago_class_used_bytes\{class="cold"\} 838\d{4}$/m);
        expect(metrics).toMatch(/^archipelago_class_available_bytes\{class="cold"\} 10\d{5}$/m);
        expect(metrics).toMatch(/^archipelago_class_available_bytes\{class="default"\} \d{9,}$/m);
      }, PATIENCE);
      return () => onPool('set-quota', POOL, 'max_bytes', 0);
    },
  },
  {
    name: 'a move to the full default class',
    findings: { 'class-full': 'critical', 'move-waiting': 'warning' },
    affects: 'default',
    async cause(cluster) {
      const { blocksPool } = await sharedCeph();
      const admin = cluster.admin('n1');
      await fill(cluster, 'filler', 'default');
      await onPool('set-quota', blocksPool, 'max_bytes', 4 * MIB);
      const codes = async () => (await admin.request('health')).findings.map(({ code }) => code);
      await expect.poll(codes, PATIENCE).toEqual(['class-full']);
      await admin.request('moveVolume', { name: 'archive', body: { class: 'default' } });
      expect(await admin.metrics()).toContain('archipelago_class_moves{class="default"} 1\n');
      return async () => {
        await onPool('set-quota', blocksPool, 'max_bytes', 0);
        await cluster.json('volume', 'move', 'archive', '--class', 'default');
      };
    },
  },
  {
    name: 'a class with inactive placement groups',
    findings: { 'class-unresponsive': 'critical' },
    affects: 'cold',
    async cause() {
      // The cluster has one OSD.
      await onPool('set', POOL, 'size', 2);
      await onPool('set', POOL, 'min_size', 2);
      return () => onPool('set', POOL, 'min_size', 1);
    },
  },
  {
    name: 'an interrupted removal of a class',
    findings: { 'class-unfinished': 'warning' },
    affects: 'cold',
    async cause(cluster) {
      const store = await openStore(loadConfig(configOf(cluster, 'n1')), true, silentLog);
      await store.classes!.close('cold').finally(() => store.close());
      return () => createClass(cluster);
    },
  },
  {
    name: 'a class whose pool is deleted',
    findings: { 'class-failing': 'critical' },
    affects: 'cold',
    async cause(cluster) {
      await deletePool(await sharedCeph(), POOL);
      const status = async () => (await cluster.admin('n1').request('clusterStatus')).store.classes;
      await expect.poll(status, PATIENCE).toMatchObject([{ name: 'default' }, { availableBytes: null, lost: true }]);
      return () => cluster.json('class', 'rm', 'cold', '--i-accept-loss');
    },
  },
];
