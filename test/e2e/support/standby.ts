/** A small schedule and its standby, for the tests that only need their states. */
import { expect } from 'vitest';
import { qemuIo, temporaryDirectory } from './clients.ts';
import type { Cluster } from './cluster.ts';
import { finishedRun } from './schedules.ts';

export const MIRROR = 'mirror';

/** Creates a schedule that runs only on request, and runs it. */
export async function mirror(cluster: Cluster, target: string): Promise<void> {
  const { request } = cluster.admin('n1');
  const labels = { site: MIRROR };
  await request('createSchedule', { body: { name: MIRROR, labels, cron: '@yearly', keep: 1, target } });
  await runMirror(cluster);
}

export async function runMirror(cluster: Cluster): Promise<void> {
  const { request } = cluster.admin('n1');
  await request('runSchedule', { name: MIRROR });
  expect(await finishedRun(request, MIRROR)).toMatchObject({ ok: true });
}

export async function createMirroredVolume(cluster: Cluster, name = 'db'): Promise<void> {
  await cluster.admin('n1').request('createVolume', { body: { name, size: 1 << 20, labels: { site: MIRROR } } });
}

export async function follow(cluster: Cluster, target: string): Promise<void> {
  const { request } = cluster.admin('n1');
  await request('followStandby', { body: { target, schedule: MIRROR } });
  await request('syncStandby');
}

/** Leaves `primary` as the standby of the other site. Its own `db` has the pattern 1, and the followed one has 2. */
export async function switchAway(primary: Cluster, standby: Cluster): Promise<void> {
  const target = `${temporaryDirectory()}/target`;
  await createMirroredVolume(primary);
  await qemuIo(primary.uri('db', 'n1'), 'write -f -P 1 0 4k');
  await mirror(primary, target);
  await primary.admin('n1').request('pauseSchedule', { name: MIRROR });
  await follow(standby, target);
  await standby.admin('n1').request('promoteStandby', { body: {} });
  await qemuIo(standby.uri('db', 'n1'), 'write -f -P 2 0 4k');
  await mirror(standby, target);
  await follow(primary, target);
}
