/** `archipelago schedule …`: periodic snapshots and backups. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { MAX_KEEP, type ScheduleView } from '../../api/schedules.ts';
import { parseLocation } from '../../backup/target/location.ts';
import { ArchipelagoError, pause, plural, retryUntil } from '../../base/index.ts';
import { printDiagnostic, sheet, table } from '../../terminal/output.ts';
import { formatTime } from '../../terminal/times.ts';
import { listFiltered } from './filtered-lists.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext, type LeafCommand } from './leaf.ts';
import { removeEach } from './removals.ts';
import { listInPages } from './volume-pages.ts';

const MAX_NAMED_VOLUMES = 5;
const POLL_MS = 200;
/** A run outlasts an election and the restart of a node, and so does the wait for it. */
const STATUS_RETRY = { timeoutMs: 30_000, intervalMs: 500 };

const cronOption = () =>
  new Option('--cron <expression>', "when to run, in UTC: '[SECOND] MINUTE HOUR DAY MONTH WEEKDAY', @hourly or @daily");
const keepOption = () =>
  new Option('--keep <count>', 'the snapshots or backups to keep of each volume, 1 to 1000').argParser(parseCount);

export function addScheduleCommands(program: Command, session: CliSession): void {
  const group = addGroup(program, 'schedule', 'Take snapshots and backups periodically');
  addLeaf(group, session, createCommand());
  addLeaf(group, session, {
    usage: 'ls',
    summary: 'List schedules, with their last success and next run',
    examples: ['schedule ls', 'schedule ls --json'],
    async run({ api }) {
      const views = await api('listSchedules');
      return { json: views, text: views.length === 0 ? 'No schedules.' : scheduleTable(views) };
    },
  });
  addLeaf(group, session, infoCommand());
  addLeaf<{ cron?: string; keep?: number }>(group, session, {
    usage: 'update <name>',
    summary: 'Change the times or the retention of a schedule',
    details:
      'The next run applies the new retention to everything that the schedule has created. ' +
      'After a recovery, a schedule prunes again only once --keep has been given.',
    options: [cronOption(), keepOption()],
    examples: ['schedule update hourly --keep 48', "schedule update nightly --cron '0 4 * * *'"],
    async run({ args, options: { cron, keep }, api }) {
      if (cron === undefined && keep === undefined)
        throw new ArchipelagoError('invalid-argument', 'there is nothing to change', { hint: 'give --cron or --keep' });
      const view = await api('updateSchedule', { name: args[0]!, body: { cron, keep } });
      return { json: view, text: `Updated schedule '${view.name}'. The next run is at ${formatTime(view.nextRunAt)}.` };
    },
  });
  addLeaf<{ wait: boolean }>(group, session, {
    usage: 'run <name>',
    summary: 'Run a schedule now',
    details:
      'The run prunes like any other. The command waits for it, and exits with status 1 if it has an error. The run ' +
      'continues if the command is interrupted; `job ls` shows its progress.',
    options: [new Option('--no-wait', 'only start the run; `schedule info` shows its result')],
    examples: ['schedule run nightly', 'schedule run nightly --no-wait'],
    async run(call) {
      const started = await call.api('runSchedule', { name: call.args[0]! });
      if (!call.options.wait) return { json: started, text: `Started a run of schedule '${started.name}'.` };
      const view = await waitForRun(call, started);
      const { ok, succeeded, pruned } = view.lastRun!;
      const summary = `Created ${plural(succeeded, nounOf(view))} and pruned ${pruned}.`;
      return { json: view, text: [summary, ...failureReport(view)].join('\n\n'), exitStatus: ok ? 0 : 1 };
    },
  });
  addLeaf(group, session, {
    usage: 'rm <name...>',
    summary: 'Remove schedules',
    details: 'Their snapshots and backups stay. No other schedule prunes them, not even one of the same name.',
    examples: ['schedule rm hourly'],
    run: (call) =>
      removeEach(call, async (name) => {
        const view = await call.api('removeSchedule', { name });
        return { json: view, text: `Removed schedule '${view.name}'. Its ${nounOf(view)}s stay.` };
      }),
  });
}

function createCommand(): LeafCommand<{ label: [string, string][]; cron: string; keep: number; to?: string }> {
  return {
    usage: 'create <name>',
    summary: 'Create a schedule for the volumes with a label',
    details:
      'Each run takes a snapshot of every such volume or, with --to, a backup. Where that succeeds, it permanently ' +
      'removes the older ones that this schedule has created, except protected and attached snapshots. The nodes ' +
      'access the target, with the S3 credentials in their own AWS_* environment or in the file aws-credentials in ' +
      'their directories. Requires feature level 4.',
    options: [
      new Option('--label <key=value>', 'cover the volumes with this label; if repeated, with all of them')
        .argParser(addLabel)
        .makeOptionMandatory(),
      cronOption().makeOptionMandatory(),
      keepOption().makeOptionMandatory(),
      new Option('--to <target>', 'back up to s3://BUCKET/PREFIX, or to a directory that all hosts share'),
    ],
    examples: [
      'schedule create hourly --label tier=gold --cron @hourly --keep 24',
      "schedule create nightly --label tier=gold --cron '30 2 * * *' --keep 14 --to s3://backups/site1",
    ],
    async run({ args, options: { label, cron, keep, to }, client, asJson }) {
      const location = to === undefined ? null : parseLocation(to);
      const node = await client();
      // A remote node refuses a relative path.
      const target = location?.kind === 'directory' && !node.isRemote ? location.path : to;
      const body = { name: args[0]!, labels: Object.fromEntries(label), cron, keep, target };
      const view = await node.request('createSchedule', { body });
      if (view.uncheckedNodes.length > 0 && !asJson)
        printDiagnostic(`warning: the target could not be checked on ${view.uncheckedNodes.join(', ')}`, 'warn');
      const text =
        `Created schedule '${view.name}', which covers ${plural(view.volumes, 'volume')} now. ` +
        `The first run is at ${formatTime(view.nextRunAt)}.`;
      return { json: view, text };
    },
  };
}

function infoCommand(): LeafCommand<object> {
  return {
    usage: 'info <name>',
    summary: 'Show a schedule, the volumes that it covers, and its last run',
    examples: ['schedule info nightly', 'schedule info nightly --json'],
    async run({ args, api, asJson }) {
      const view = await api('scheduleInfo', { name: args[0]! });
      if (asJson) return { json: view, text: '' };
      const volumes = await listFiltered({ label: labelsOf(view) }, undefined, ({ label }) =>
        listInPages(api, { label, kind: 'volume', fields: 'id,name' }),
      );
      const names = volumes.map(({ name }) => name);
      return { json: view, text: [scheduleSheet(view, names), ...failureReport(view)].join('\n\n') };
    },
  };
}

function addLabel(text: string, labels: readonly [string, string][] = []): [string, string][] {
  const [, key, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (key === undefined) throw new InvalidArgumentError('It must have the form KEY=VALUE.');
  if (labels.some(([other]) => other === key)) throw new InvalidArgumentError('A volume has one value for each key.');
  return [...labels, [key, value]];
}

function parseCount(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= MAX_KEEP) return Number(text);
  throw new InvalidArgumentError(`It must be a whole number from 1 to ${MAX_KEEP}.`);
}

async function waitForRun({ api, clock }: CommandContext<object>, started: ScheduleView): Promise<ScheduleView> {
  const { id, name, runningSince } = started;
  const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable' || code === 'timeout';
  for (; ; await pause(clock, POLL_MS)) {
    const view = await retryUntil({ clock, ...STATUS_RETRY, retryOn }, () => api('scheduleInfo', { name }));
    if (view.id !== id) throw new ArchipelagoError('not-found', `the schedule '${name}' was removed`);
    if (view.runningSince !== runningSince) return view;
  }
}

const labelsOf = ({ labels }: ScheduleView) => Object.entries(labels).map((label) => label.join('='));
const nounOf = ({ target }: ScheduleView) => (target === null ? 'snapshot' : 'backup');

function scheduleTable(views: readonly ScheduleView[]): string {
  const rows = views.map((view) => [
    view.name,
    labelsOf(view).join(','),
    view.cron,
    String(view.keep),
    view.target ?? '-',
    stateOf(view),
    formatTime(view.lastSuccessAt ?? 'never'),
    formatTime(view.nextRunAt),
  ]);
  const header = ['NAME', 'LABELS', 'CRON', 'KEEP', 'TARGET', 'STATE', 'LAST SUCCESS', 'NEXT RUN'];
  const optional = ['NEXT RUN', 'CRON', 'KEEP', 'LABELS', 'TARGET'];
  return [table(header, rows, ['KEEP'], optional), ...views.flatMap(failureReport)].join('\n\n');
}

function scheduleSheet(view: ScheduleView, volumes: readonly string[]): string {
  const { lastRun, runningSince } = view;
  const more = volumes.length > MAX_NAMED_VOLUMES ? ` and ${volumes.length - MAX_NAMED_VOLUMES} more` : '';
  const suspended = view.pruningSuspended ? '; nothing is pruned until `schedule update --keep`' : '';
  const outcome = lastRun && `${lastRun.succeeded} created, ${lastRun.failed} failed, ${lastRun.pruned} pruned`;
  return sheet([
    ['name', view.name],
    ['state', stateOf(view) + (runningSince === null ? '' : ` since ${formatTime(runningSince)}`)],
    ['labels', labelsOf(view).join(' ')],
    ['volumes', volumes.slice(0, MAX_NAMED_VOLUMES).join(', ') + more || 'none'],
    ['cron', `${view.cron} (UTC)`],
    ['keep', `${plural(view.keep, nounOf(view))} of each volume${suspended}`],
    ['target', view.target ?? '-'],
    ['created', formatTime(view.createdAt)],
    ['last run', lastRun === null ? 'never' : `${formatTime(lastRun.finishedAt)}: ${outcome}`],
    ['last success', formatTime(view.lastSuccessAt ?? 'never')],
    ['next run', formatTime(view.nextRunAt)],
  ]);
}

function stateOf({ runningSince, lastRun, overdue, pruningSuspended }: ScheduleView): string {
  if (runningSince !== null) return 'running';
  if (lastRun?.ok === false) return 'failed';
  if (overdue) return 'overdue';
  if (pruningSuspended) return 'not pruning';
  if (lastRun === null) return 'new';
  return lastRun.succeeded === 0 ? 'no volumes' : 'ok';
}

/** Returns the paragraphs that explain a failed run. */
function failureReport({ name, lastRun }: ScheduleView): string[] {
  if (lastRun === null || lastRun.ok) return [];
  const { failed, succeeded, failures } = lastRun;
  const extent = failed === 0 ? '' : ` for ${failed} of ${plural(failed + succeeded, 'volume')}`;
  const errors = failures.map(({ volume, error: { message, hint } }) =>
    sheet(Object.entries({ volume, error: message, hint }).flatMap(([key, text]) => (text ? [[key, text]] : []))),
  );
  return [`The last run of '${name}' failed${extent}.`, ...errors];
}
