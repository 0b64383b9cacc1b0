/** `archipelago job …`: the long-running work of all nodes. */
import { type Command, Option } from 'commander';
import type { JobView } from '../../api/jobs/jobs.ts';
import { MAX_LISTED_JOBS } from '../../api/jobs/limits.ts';
import { parseRowLimit } from '../../api/text/arguments.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { printDiagnostic, type Result, sheet, table } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { displayTime } from '../../terminal/times.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext } from './leaf.ts';
import { withProgress } from './progress.ts';

/** Each request of `job wait` lasts this long, which is below the idle timeout of common proxies. */
const WAIT_MS = 20_000;
const EXAMPLE_ID = 'n1-5f3a9c2e-7';

export function addJobCommands(program: Command, session: CliSession): void {
  const job = addGroup(program, 'job', 'List, follow and cancel long-running work');
  addLeaf<{ limit?: number }>(job, session, {
    usage: 'ls',
    summary: 'List the running and recent jobs of all nodes',
    details:
      'Checks, hashes, clones of objects, drains, imports, exports, backups, restores, scheduled runs, ' +
      'space scans, repairs, garbage collection and scrubs are jobs. ' +
      'A warning names the nodes whose jobs are unknown. Also works without a quorum.',
    options: [
      new Option('--limit <count>', 'list at most this many jobs (default: 100)').argParser(
        (text) => parseRowLimit(text, MAX_LISTED_JOBS) ?? MAX_LISTED_JOBS,
      ),
    ],
    examples: ['job ls', 'job ls --limit 10 --json'],
    async run({ api, options }) {
      const { jobs, missing } = await api('listJobs', { query: { limit: options.limit } });
      if (missing.length > 0)
        printDiagnostic(`warning: the jobs of ${missing.join(', ')} are unknown: no response`, 'warn');
      return { json: jobs, text: jobs.length === 0 ? 'No jobs.' : jobTable(jobs) };
    },
  });
  addLeaf(job, session, {
    usage: 'info <id>',
    summary: 'Show the progress or the result of a job',
    examples: [`job info ${EXAMPLE_ID}`],
    async run({ api, args }) {
      const view = await api('jobInfo', { id: args[0]! });
      return { json: view, text: jobSheet(view) };
    },
  });
  addLeaf(job, session, {
    usage: 'wait <id>',
    summary: 'Wait for the end of a job, and show its result',
    details:
      "Fails with the job's error if the job fails or is cancelled, and exits with status 1 if a check or a scrub " +
      'finds damage. The job continues if this command is interrupted.',
    examples: [`job wait ${EXAMPLE_ID}`],
    run: (call) => waitForJob(call, call.args[0]!),
  });
  addLeaf(job, session, {
    usage: 'cancel <id>',
    summary: 'Cancel a job',
    details:
      'The job stops at its next safe point, and leaves nothing incomplete. A job that has already finished ' +
      'keeps its state. A repair that is rewriting the object index cannot be cancelled.',
    examples: [`job cancel ${EXAMPLE_ID}`],
    async run({ api, args }) {
      const view = await api('cancelJob', { id: args[0]! });
      return { json: view, text: cancellationLine(view) };
    },
  });
}

/** Shows a bar for the job that a blocking request has started. */
export function withJobProgress<View>(
  title: string,
  call: CommandContext<object>,
  { kind, target }: Pick<JobView, 'kind' | 'target'>,
  work: Promise<View>,
): Promise<View> {
  return withBar(title, call, work, async () => {
    const { jobs } = await call.api('listJobs');
    return jobs.find((job) => job.state === 'running' && job.kind === kind && job.target === target);
  });
}

function withBar<View>(
  title: string,
  call: CommandContext<object>,
  work: Promise<View>,
  find: () => Promise<JobView | undefined>,
): Promise<View> {
  let unit = 'bytes';
  const poll = async () => {
    const progress = (await find())?.progress ?? null;
    unit = progress?.unit ?? unit;
    return progress;
  };
  return withProgress(title, call, work, poll, (amount) => amountText(amount, unit));
}

async function waitForJob(call: CommandContext<object>, id: string): Promise<Result> {
  const wait = async () => {
    for (;;) {
      const view = await call.api('jobInfo', { id, query: { waitMs: WAIT_MS } });
      if (view.state !== 'running') return view;
    }
  };
  const view = await withBar('Waiting', call, wait(), () => call.api('jobInfo', { id }));
  if (view.error !== null) throw ArchipelagoError.fromBody(view.error);
  return { json: view, text: jobSheet(view), exitStatus: view.ok === false ? 1 : 0 };
}

const amountText = (amount: number, unit: string) => (unit === 'bytes' ? formatSize(amount) : `${amount} ${unit}`);

function progressText({ progress, state }: JobView): string {
  if (progress === null) return '-';
  const { done, total, unit, waiting, phase } = progress;
  const count = total ? `${Math.floor((100 * done) / total)}% of ${amountText(total, unit)}` : amountText(done, unit);
  if (waiting !== undefined && state === 'running') return `${count}, waiting for the target`;
  return phase === undefined ? count : `${phase}: ${count}`;
}

function stateText({ state, ok, cancelledBy }: JobView): string {
  if (state === 'running' && cancelledBy !== null) return 'cancelling';
  return ok === false ? 'done, found damage' : state;
}

function jobTable(jobs: readonly JobView[]): string {
  return table(
    ['ID', 'KIND', 'TARGET', 'STATE', 'PROGRESS', 'CALLER', 'STARTED'],
    jobs.map((job) => [
      job.id,
      job.kind,
      job.target ?? '-',
      stateText(job),
      progressText(job),
      job.caller ?? '-',
      displayTime(job.startedAt),
    ]),
    [],
    ['PROGRESS', 'STARTED', 'CALLER'],
  );
}

function jobSheet(job: JobView): string {
  const rows: [string, string | null][] = [
    ['id', job.id],
    ['kind', job.kind],
    ['target', job.target],
    ['node', job.node],
    ['caller', job.caller],
    ['state', stateText(job)],
    ['progress', job.progress && progressText(job)],
    ['waiting', (job.state === 'running' && job.progress?.waiting) || null],
    ['started', displayTime(job.startedAt)],
    ['finished', job.finishedAt && displayTime(job.finishedAt)],
    ['error', job.error?.message ?? null],
    ['hint', job.error?.hint ?? null],
    ['result', job.result === null ? null : JSON.stringify(job.result)],
  ];
  return sheet(rows.filter((row): row is [string, string] => row[1] !== null));
}

function cancellationLine({ id, kind, target, state, error }: JobView): string {
  const job = `${id} (${kind}${target === null ? '' : ` of '${visible(target)}'`})`;
  if (state === 'cancelled') return `Cancelled job ${job}.`;
  if (state === 'running') return `Job ${job} is stopping. \`archipelago job wait ${id}\` waits for its end.`;
  if (state === 'failed') return `Job ${job} has failed: ${visible(error!.message)}.`;
  return `Job ${job} was done before it could be cancelled.`;
}
