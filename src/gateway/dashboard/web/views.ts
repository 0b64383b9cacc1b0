/** The messages of the event stream. */
export type { ClusterView, EventView, JobList, JobView, LoadView, Rates } from '../../../api/admin.ts';
