/** The running and the finished jobs of all nodes. */
import { useSignal } from '@preact/signals';
import { DEFAULT_LISTED_JOBS, MAX_LISTED_JOBS } from '../../../../api/jobs/limits.ts';
import { formatCount, formatList } from '../../../web/format.ts';
import { api } from '../api.ts';
import { useResource } from '../resource.ts';
import { connection, jobs } from '../stream.ts';
import {
  Button,
  Card,
  type Column,
  Empty,
  Loaded,
  Loading,
  Name,
  Notice,
  Page,
  Segments,
  showDialog,
  Table,
  Time,
} from '../ui.ts';
import type { JobList, JobView } from '../views.ts';
import { durationText, JobDetails } from './jobs/details.tsx';
import { GarbageCollection, Scrub } from './jobs/maintenance.tsx';
import { CancelButton, JobProgress, JobState, jobTitle } from './jobs/parts.tsx';

const PROBLEMS_REFRESH_MS = 10_000;
const FILTERS = [
  [false, 'All'],
  [true, 'Problems'],
] as const;

const TITLE: Column<JobView> = {
  header: 'Job',
  kind: 'main',
  cell: (job) => <Name wrap text={jobTitle(job)} />,
  sortBy: jobTitle,
};
const ORIGIN: Column<JobView>[] = [
  { header: 'Node', hide: 'medium', cell: ({ node }) => <Name text={node} />, sortBy: ({ node }) => node },
  {
    header: 'Started by',
    hide: 'medium',
    cell: ({ caller }) => <Name text={caller ?? 'the leader'} />,
    sortBy: ({ caller }) => caller,
  },
];

function DetailsButton({ job }: { job: JobView }) {
  const show = () => showDialog(<JobDetails job={job} />);
  return (
    <Button small kind="quiet" label={`Details of ${jobTitle(job)}`} onClick={show}>
      Details
    </Button>
  );
}

const RUNNING: Column<JobView>[] = [
  TITLE,
  { header: 'Progress', cell: (job) => <JobProgress job={job} /> },
  ...ORIGIN,
  {
    header: 'Started',
    hide: 'narrow',
    cell: ({ startedAt }) => <Time value={startedAt} />,
    sortBy: ({ startedAt }) => startedAt,
  },
  {
    header: 'Actions',
    kind: 'actions',
    cell: (job) => (
      <span class="row nowrap">
        <CancelButton job={job} />
        <DetailsButton job={job} />
      </span>
    ),
  },
];

const FINISHED: Column<JobView>[] = [
  TITLE,
  { header: 'State', cell: (job) => <JobState job={job} />, sortBy: ({ state }) => state },
  ...ORIGIN,
  {
    header: 'Finished',
    hide: 'narrow',
    cell: ({ finishedAt }) => <Time value={finishedAt} />,
    sortBy: ({ finishedAt }) => finishedAt,
  },
  {
    header: 'Duration',
    kind: 'number',
    hide: 'medium',
    cell: durationText,
    sortBy: ({ startedAt, finishedAt }) =>
      finishedAt === null ? null : Date.parse(finishedAt) - Date.parse(startedAt),
  },
  { header: 'Actions', kind: 'actions', cell: (job) => <DetailsButton job={job} /> },
];

const idOf = ({ id }: JobView) => id;

export function JobsPage() {
  return (
    <Page title="Jobs" description="Long-running work on all nodes.">
      <MissingNodes />
      <Running />
      <div class="columns">
        <GarbageCollection />
        <Scrub />
      </div>
      <Finished />
    </Page>
  );
}

function MissingNodes() {
  const missing = jobs.value?.missing ?? [];
  if (missing.length === 0) return null;
  return (
    <Notice
      tone="warning"
      action={
        <Button small href="#/nodes">
          Show nodes
        </Button>
      }
    >
      The jobs of {formatList(missing)} are unknown: no response. A node's jobs end when it stops.
    </Notice>
  );
}

function Running() {
  const empty = (
    <Empty title="No job is running">
      Checks, clones of images, drains, imports and exports appear here while they run.
    </Empty>
  );
  const table = ({ jobs: all }: JobList) => (
    <Table
      label="Running jobs"
      stacked
      columns={RUNNING}
      rowKey={idOf}
      empty={empty}
      rows={all.filter(({ state }) => state === 'running')}
    />
  );
  const isCut = jobs.value === null ? connection.value === 'cut' : connection.value !== 'live';
  return (
    <Card title="Running" flush>
      {isCut ? <Unknown state="running" /> : jobs.value === null ? <Loading /> : table(jobs.value)}
    </Card>
  );
}

const isProblem = ({ state, ok }: JobView) => state === 'failed' || ok === false;

function Finished() {
  const onlyProblems = useSignal(false);
  const choose = (value: boolean) => {
    onlyProblems.value = value;
  };
  const filter = <Segments label="Show" options={FILTERS} value={onlyProblems.value} onChange={choose} />;
  const latest = jobs.value?.jobs;
  const isTruncated = latest !== undefined && latest.length >= DEFAULT_LISTED_JOBS;
  const limit = onlyProblems.value ? MAX_LISTED_JOBS : DEFAULT_LISTED_JOBS;
  const content = () => {
    if (latest === undefined) return connection.value === 'cut' ? <Unknown state="finished" /> : <Loading />;
    if (isTruncated && onlyProblems.value) return <EarlierProblems />;
    return <FinishedTable all={latest} onlyProblems={onlyProblems.value} />;
  };
  return (
    <Card
      title="Finished"
      description={isTruncated && `Among the latest ${formatCount(limit)} jobs.`}
      actions={filter}
      flush
    >
      {content()}
    </Card>
  );
}

/** The stream has only the latest jobs, so successful ones soon displace a failure. */
function EarlierProblems() {
  const query = { limit: MAX_LISTED_JOBS };
  const list = useResource((signal) => api('listJobs', { query }, signal), [], { everyMs: PROBLEMS_REFRESH_MS });
  return <Loaded resource={list}>{({ jobs: all }) => <FinishedTable all={all} onlyProblems />}</Loaded>;
}

function FinishedTable({ all, onlyProblems }: { all: readonly JobView[]; onlyProblems: boolean }) {
  const rows = all.filter((job) => (onlyProblems ? isProblem(job) : job.state !== 'running'));
  const emptyTitle = onlyProblems ? 'No recent job has failed or found damage' : 'No recent jobs';
  const empty = <Empty title={emptyTitle}>A node keeps its finished jobs for a day, or until it restarts.</Empty>;
  return (
    <Table
      label="Finished jobs"
      columns={FINISHED}
      rows={rows}
      rowKey={idOf}
      empty={empty}
      pageRows={DEFAULT_LISTED_JOBS}
    />
  );
}

function Unknown({ state }: { state: string }) {
  return <Empty title={`The ${state} jobs are unknown`}>The list returns when the page has reconnected.</Empty>;
}
