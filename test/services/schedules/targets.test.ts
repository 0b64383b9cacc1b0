/** The checks of backup targets for new schedules, and for `doctor`. */
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import { checkActiveTargets, prepareTarget, type ScheduleOptions } from '../../../src/services/schedules/targets.ts';

it('reports each target in time if many are unresponsive, and ends their checks', async () => {
  const clock = new ManualClock();
  const hung = ['/a', '/b', '/c', '/d', '/e'];
  const schedules = new Map(['/healthy', ...hung].map((location) => [location, { target: { location, id: 'id' } }]));
  const cluster = { clock, barrier: async () => undefined, registry: { schedules } } as unknown as ClusterAccess;
  const running: AbortSignal[] = [];
  const problemOf = ({ location }: { location: string }, signal: AbortSignal) =>
    hung.includes(location) ? new Promise(() => running.push(signal)) : Promise.resolve(null);
  const options = { backupProcesses: { problemOf } } as unknown as ScheduleOptions;

  const checks = checkActiveTargets(cluster, options, new AbortController().signal);
  await setImmediate();
  expect(running, 'one of the four query processes stays free').toHaveLength(3);
  clock.advance(35_000);
  expect(await checks).toMatchObject([
    { location: '/healthy', error: null },
    ...hung.map((location) => ({ location, error: { code: 'timeout' } })),
  ]);
  expect(running.map(({ aborted }) => aborted)).toEqual([true, true, true]);
});

it('ends the preparation of a target that hangs', async () => {
  const clock = new ManualClock();
  const run = (_name: string, _request: object, { signal }: { signal: AbortSignal }) =>
    new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  const options = { backupProcesses: { run } } as unknown as ScheduleOptions;
  const request = { target: { location: '/hung' } };

  const preparing = prepareTarget(
    { clock } as unknown as ClusterAccess,
    options,
    request,
    new AbortController().signal,
  );
  clock.advance(40_000);
  await expect(preparing).rejects.toMatchObject({ code: 'timeout', message: expect.stringContaining('/hung') });
});
