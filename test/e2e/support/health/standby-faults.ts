/** Faults of a standby and of its primary. Each starts the other site itself. */
import { renameSync } from 'node:fs';
import { expect } from 'vitest';
import { createClassPools } from '../../../../chaos/ceph/class-pools.ts';
import { CLASS_POOLS, startManager } from '../../../../chaos/ceph/cluster.ts';
import { previousLauncher } from '../../../../chaos/process/released.ts';
import { REPLACED_LABEL } from '../../../../src/base/index.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { sharedCeph } from '../ceph.ts';
import { temporaryDirectory } from '../clients.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { LAUNCHER } from '../processes.ts';
import { createMirroredVolume, follow, MIRROR, mirror, runMirror } from '../standby.ts';
import { type Fault, PATIENCE } from './fault.ts';

const startOtherSite = () => startCluster({ store: 'file', nodes: 1 });

/** Returns the target. */
async function startMirror(primary: Cluster): Promise<string> {
  const target = `${temporaryDirectory()}/target`;
  await createMirroredVolume(primary);
  await mirror(primary, target);
  return target;
}

/** The standby must be on Ceph. */
export const MISSING_CLASS: Fault = {
  name: 'a standby without the class of a followed volume',
  findings: { 'standby-class-missing': 'warning' },
  async cause(cluster) {
    const [primary, target] = [await startCluster({ store: 'rados', nodes: 1 }), `${temporaryDirectory()}/target`];
    const ceph = await sharedCeph();
    await Promise.all([startManager(ceph), createClassPools(ceph, CLASS_POOLS.spare)]);
    const addClass = (site: Cluster) => site.json('class', 'create', 'far', '--pool', CLASS_POOLS.spare);
    await addClass(primary);
    await primary.json('volume', 'create', 'db', '--size', '1M', '--label', `site=${MIRROR}`, '--class', 'far');
    await mirror(primary, target);
    await follow(cluster, target);
    return () => addClass(cluster);
  },
};

export const STANDBY_FAULTS: readonly Fault[] = [
  {
    name: 'a standby whose target has disappeared',
    findings: { 'standby-failing': 'warning' },
    async cause(cluster) {
      const target = await startMirror(await startOtherSite());
      await follow(cluster, target);
      renameSync(target, `${target}-away`);
      return () => renameSync(`${target}-away`, target);
    },
  },
  {
    name: 'a standby of a schedule without a run',
    findings: { 'standby-lagging': 'warning' },
    async cause(cluster) {
      const [primary, target] = [await startOtherSite(), temporaryDirectory()];
      await createMirroredVolume(primary);
      const body = { name: MIRROR, labels: { site: MIRROR }, cron: '@yearly', keep: 1, target };
      await primary.admin('n1').request('createSchedule', { body });
      await follow(cluster, target);
      return () => runMirror(primary);
    },
  },
  {
    name: 'a plain standby of an encrypted cluster that has been upgraded',
    findings: { 'standby-unencrypted': 'warning' },
    async cause(cluster) {
      const launcher = await previousLauncher();
      const primary = await startCluster({ store: 'file', nodes: 1, isEncrypted: true, launcher });
      const target = await startMirror(primary);
      await follow(cluster, target);
      await primary.down();
      primary.launcher = LAUNCHER;
      await primary.up('--keep-level');
      await runMirror(primary);
      const { request } = cluster.admin('n1');
      await request('syncStandby');
      return () => request('followStandby', { body: { target, schedule: MIRROR, allowPlain: true } });
    },
  },
  {
    name: 'a standby with a volume of a followed name',
    findings: { 'standby-name-conflict': 'warning' },
    affects: 'db',
    async cause(cluster) {
      await cluster.createVolume('db', '1M');
      await follow(cluster, await startMirror(await startOtherSite()));
      return () => cluster.json('volume', 'rename', 'db', 'own');
    },
  },
  {
    name: 'a client of a volume that was replaced below feature level 7',
    findings: { 'replaced-volume-in-use': 'warning' },
    affects: 'old',
    async cause(cluster) {
      await cluster.json('volume', 'create', 'old', '--size', '1M', '--label', `${REPLACED_LABEL}=other-1`);
      const guest = await NbdClient.connect(cluster.uri('old', 'n1'));
      return () => guest.close();
    },
  },
  {
    name: 'a promoted volume without a backup',
    findings: { 'promotion-unfinished': 'warning' },
    async cause(cluster) {
      const target = await startMirror(await startOtherSite());
      await follow(cluster, target);
      await cluster.admin('n1').request('promoteStandby', { body: {} });
      return () => mirror(cluster, target);
    },
  },
  {
    name: 'a primary whose standby was promoted',
    findings: { 'schedule-superseded': 'critical' },
    affects: MIRROR,
    async cause(cluster) {
      const [standby, target] = await Promise.all([startOtherSite(), startMirror(cluster)]);
      const [here, there] = [cluster.admin('n1'), standby.admin('n1')];
      await follow(standby, target);
      await there.request('promoteStandby', { body: {} });
      await expect
        .poll(() => there.request('standbyStatus'), PATIENCE)
        .toMatchObject({ promotion: { recorded: true } });
      await here.request('runSchedule', { name: MIRROR });
      return async () => {
        await here.request('resumeSchedule', { name: MIRROR, query: { force: true } });
        await runMirror(cluster);
      };
    },
  },
];
