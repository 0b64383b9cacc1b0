/** Keeps a listing of a target current. */
import { useResource } from '../../resource.ts';
import { jobs } from '../../stream.ts';

export const MAX_ROWS = 200;

export const backupJobs = () => jobs.value?.jobs.filter(({ kind }) => /^(backup|site)-/.test(kind)) ?? [];

/** A listing reads every manifest, so the single backups of a scheduled run do not refresh it. */
export function useListing<Listing>(fetch: (signal: AbortSignal) => Promise<Listing>) {
  const lastJob = backupJobs().find(({ state }) => state !== 'running')?.id;
  return useResource(fetch, [lastJob], {
    refreshOn: ({ type }) => type === 'schedule.finished' || type === 'schedule.failed',
    keepPrevious: true,
  });
}
