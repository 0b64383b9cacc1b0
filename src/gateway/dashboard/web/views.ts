/** The messages of the event stream. */
export type { EventView, JobList, JobView, LoadView, Rates } from '../../../api/admin.ts';
export type { AssessedCluster } from '../../../api/cluster.ts';
