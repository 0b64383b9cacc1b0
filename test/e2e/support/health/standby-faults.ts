/** Faults of a standby and of its primary. Each starts the other site itself. */
import { renameSync } from 'node:fs';
import { expect } from 'vitest';
import { temporaryDirectory } from '../clients.ts';
import { type Cluster, startCluster } from '../cluster.ts';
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
