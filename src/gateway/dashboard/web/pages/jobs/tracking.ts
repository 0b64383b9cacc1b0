/** Follows one job, also when it leaves the list of the event stream. */
import { useRef } from 'preact/hooks';
import { ApiError, api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { connection, jobs } from '../../stream.ts';
import type { JobView } from '../../views.ts';

const POLL_MS = 2000;

/** `lost`: the job's node does not respond, or has restarted. `unknown`: the page has no connection. */
export type Contact = 'current' | 'lost' | 'unknown';

/** Returns the last known state of the job. */
export function useJob(opened: JobView): { job: JobView; contact: Contact } {
  const { id } = opened;
  const last = useRef(opened);
  const listed = jobs.value?.jobs.find((each) => each.id === id);
  // The list also lacks a job that has just started, or that newer ones have displaced.
  const mustPoll = listed === undefined && last.current.state === 'running';
  const { data, error } = useResource(
    async (signal) => (mustPoll ? api('jobInfo', { id }, signal) : undefined),
    [id, mustPoll],
    { everyMs: POLL_MS },
  );
  if (last.current.state === 'running') last.current = listed ?? data ?? last.current;
  const job = last.current;
  if (job.state !== 'running') return { job, contact: 'current' };
  if (connection.value === 'cut') return { job, contact: 'unknown' };
  const isLost = error instanceof ApiError && ['not-found', 'unavailable', 'timeout'].includes(error.code);
  return { job, contact: isLost ? 'lost' : error === null ? 'current' : 'unknown' };
}
