import type { AdminRequest } from '../../../src/api/client/client.ts';
import { eventually } from './wait.ts';

/** Waits until a schedule has no unfinished run, also across an election, and returns its last run. */
export async function finishedRun(request: AdminRequest, name: string) {
  await eventually(`the run of ${name} ends`, async () => {
    const [outcome] = await Promise.allSettled([request('scheduleInfo', { name })]);
    return outcome.status === 'fulfilled' && outcome.value.runningSince === null;
  });
  return (await request('scheduleInfo', { name })).lastRun!;
}

export async function runSchedule(request: AdminRequest, name: string) {
  await request('runSchedule', { name });
  return finishedRun(request, name);
}
