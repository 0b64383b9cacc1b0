/** The messages of the event stream. */
export type { ClusterView, EventView, LoadView, Rates } from '../../../api/admin.ts';

export interface JobView {
  id: string;
  kind: string;
  target: string | null;
  node: string;
  caller: string;
  state: 'running' | 'done' | 'failed' | 'cancelled';
  startedAt: string;
  finishedAt: string | null;
  progress: { done: number; total: number | null; unit: string } | null;
  cancellable: boolean;
  result: unknown;
  error: { code: string; message: string; hint?: string } | null;
}

export interface JobList {
  jobs: JobView[];
  missing: string[];
}
