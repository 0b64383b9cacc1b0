/** `archipelago schedule …`: periodic snapshots and backups. */

import { type Command, Option } from 'commander';
import { listInPages } from '../../../api/client/pages.ts';
import type { ScheduleDetails, ScheduleView } from '../../../api/schedules.ts';
import { KEEP_RULES, nounOf } from '../../../api/text/schedules.ts';
import { ArchipelagoError, pause, plural, quotePadded, retryUntil } from '../../../base/index.ts';
import { printDiagnostic, warn } from '../../../terminal/output.ts';
import { allowPlainTargetOption, checkKeyPlace, connectWithTarget, keyFileOption, keyOf } from '../backup/options.ts';
import { listFiltered } from '../filtered-lists.ts';
import { withJobProgress } from '../jobs.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext, type LeafCommand } from '../leaf.ts';
import { removeEach } from '../removals.ts';
import { parseSettings, type SettingOptions, settingOptions } from './options.ts';
import { failureReport, forecastText, scheduleSheet, scheduleTable } from './output.ts';

const POLL_MS = 200;
/** A run outlasts an election and the restart of a node, and so does the wait for it. */
const STATUS_RETRY = { timeoutMs: 30_000, intervalMs: 500 };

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
  addLeaf(group, session, updateCommand());
  addLeaf(group, session, {
    usage: 'pause <name>',
    summary: 'Pause a schedule',
    details: 'It neither runs nor prunes until it is resumed.',
    examples: ['schedule pause nightly'],
    async run({ args, api }) {
      const view = await api('pauseSchedule', { name: args[0]! });
      return { json: view, text: `Paused schedule '${view.name}'. It neither runs nor prunes until it is resumed.` };
    },
  });
  addLeaf<{ force?: true }>(group, session, {
    usage: 'resume <name>',
    summary: 'Resume a paused schedule',
    details: 'It does not make up for the runs that were due during the pause; `schedule run` does.',
    options: [new Option('--force', 'resume although another cluster has promoted its standby of this schedule')],
    examples: ['schedule resume nightly'],
    async run({ args, api, options: { force } }) {
      const view = await api('resumeSchedule', { name: args[0]!, query: { force } });
      return { json: view, text: `Resumed schedule '${view.name}'. ${forecastText(view, 'next')}` };
    },
  });
  addLeaf<{ wait: boolean; failed?: true }>(group, session, {
    usage: 'run <name>',
    summary: 'Run a schedule now',
    details:
      'The run prunes like any other. The command waits for it, and exits with status 1 if it has an error. The run ' +
      'continues if the command is interrupted; `job ls` shows its progress.',
    options: [
      new Option('--failed', 'only repeat what has failed in the last run'),
      new Option('--no-wait', 'only start the run; `schedule info` shows its result'),
    ],
    examples: ['schedule run nightly', 'schedule run nightly --no-wait'],
    async run(call) {
      const started = await startRun(call);
      if (!call.options.wait) return { json: started, text: `Started a run of schedule '${started.name}'.` };
      const view = await waitForRun(call, started);
      warn(view.warnings);
      const { id, ok, succeeded, pruned } = view.lastRun!;
      const identity = id && ok ? `\nThe id of the run is ${id}.` : '';
      const summary = `Created ${plural(succeeded, nounOf(view))} and pruned ${pruned}.${identity}`;
      return { json: view, text: [summary, ...failureReport(view)].join('\n\n'), exitStatus: ok ? 0 : 1 };
    },
  });
  addLeaf(group, session, releaseCommand());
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

function createCommand(): LeafCommand<SettingOptions & { paused?: true; allowPlain?: true }> {
  return {
    usage: 'create <name>',
    summary: 'Create a schedule for all volumes, or for those with a label',
    details:
      'Each run takes a snapshot of every such volume or, with --to, a backup. It then permanently removes those of ' +
      'this schedule that no --keep option keeps, except protected and attached snapshots. The nodes access the ' +
      'target, with the S3 credentials in their own AWS_* environment or in the file aws-credentials in their ' +
      'directories.',
    options: [
      ...settingOptions('create'),
      keyFileOption(),
      allowPlainTargetOption(),
      new Option('--paused', 'do not run until `schedule resume`'),
    ],
    examples: [
      'schedule create hourly --label tier=gold --group-by vm --cron @hourly --keep 24',
      "schedule create nightly --label tier=gold --cron '30 2 * * *' --keep 14 --to s3://backups/site1",
      'schedule create site --all --cron @daily --keep-daily 7 --keep-monthly 6 --to /mnt/backups',
    ],
    async run({ args, options, client, asJson }) {
      const settings = { ...parseSettings(options), ...(await keyOf(options['keyFile'])) };
      if (!settings.labels && !settings.all) throw usageError('a schedule needs --label or --all', 'give one of them');
      if (!KEEP_RULES.some((name) => settings[name]))
        throw usageError('a schedule needs a retention', 'give --keep, --keep-daily, --keep-weekly or --keep-monthly');
      await checkKeyPlace(options['keyFile'], settings.target);
      const { node, body: given } = await connectWithTarget(client, { ...settings, allowPlain: options.allowPlain });
      const body = { name: args[0]!, ...given, cron: given.cron!, paused: options.paused };
      const view = await node.request('createSchedule', { body });
      if (!asJson) warnOfUnchecked(view.uncheckedNodes);
      warn(view.warnings);
      const created = `Created schedule '${view.name}', which covers ${plural(view.volumes, 'volume')} now.`;
      return { json: view, text: `${created} ${forecastText(view, 'first')}` };
    },
  };
}

function updateCommand(): LeafCommand<SettingOptions & { allowPlain?: true }> {
  return {
    usage: 'update <name>',
    summary: 'Change the settings of a schedule',
    details:
      'Options that you omit stay as they are, and --no-OPTION clears one, as in --no-keep-weekly. --label and --all ' +
      'replace the previous selection. The next run applies the new retention to everything that the schedule has ' +
      'created, also in a target that has moved. A --keep option also resumes the pruning that a recovery has ' +
      'suspended.',
    options: [
      ...settingOptions('update'),
      keyFileOption(),
      new Option('--allow-plain', 'accept a plain target, although the store or the previous target is encrypted'),
    ],
    examples: [
      'schedule update hourly --keep 48',
      "schedule update nightly --cron '0 4 * * *' --time-zone Europe/Athens",
      'schedule update nightly --no-keep --keep-daily 7 --keep-weekly 4',
      'schedule update nightly --to s3://backups/site2',
    ],
    async run({ args, options, client, asJson }) {
      const settings = { ...parseSettings(options), ...(await keyOf(options['keyFile'])) };
      if (Object.keys(settings).length === 0 && !options.allowPlain)
        throw usageError('there is nothing to change', 'give --cron, --keep or another option');
      await checkKeyPlace(options['keyFile'], settings.target);
      const { node, body } = await connectWithTarget(client, { ...settings, allowPlain: options.allowPlain });
      const view = await node.request('updateSchedule', { name: args[0]!, body });
      if (!asJson) warnOfUnchecked(view.uncheckedNodes);
      warn(view.warnings);
      const extent = body.labels || body.all ? `, which covers ${plural(view.volumes!, 'volume')} now` : '';
      const updated = `Updated schedule '${view.name}'${extent}. ${forecastText(view, 'next')}`;
      return { json: view, text: [updated, ...(view.notes ?? [])].join('\n\n') };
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
      warn(view.warnings);
      const selector = Object.entries(view.labels).map((label) => label.join('='));
      const volumes = await listFiltered({ label: selector }, undefined, ({ label }) =>
        listInPages(api, { label, kind: 'volume', fields: 'id,name' }),
      );
      const names = volumes.map(({ name }) => quotePadded(name));
      return { json: view, text: [scheduleSheet(view, names), ...failureReport(view)].join('\n\n') };
    },
  };
}

function releaseCommand(): LeafCommand<object> {
  return {
    usage: 'release <name> <volume>',
    summary: "End a schedule's backups of a name that another volume has taken",
    details:
      'If a volume outside a schedule takes the name of one that the schedule has backed up, the runs fail, and ' +
      'prune nothing of that name. Label the volume to continue the backups. If it needs none, release the name: ' +
      'the retention then applies to its old backups again.',
    examples: ['schedule release nightly db'],
    async run({ args, api }) {
      const json = await api('releaseName', { name: args[0]!, body: { volume: args[1]! } });
      const text = `Released '${json.volume}' from schedule '${json.schedule}'. Its next run no longer fails for it.`;
      return { json, text };
    },
  };
}

function warnOfUnchecked(nodes: readonly string[] = []): void {
  if (nodes.length > 0) printDiagnostic(`warning: the target could not be checked on ${nodes.join(', ')}`, 'warn');
}

const usageError = (message: string, hint: string) => new ArchipelagoError('invalid-argument', message, { hint });

/** The leader repeats a failed run by itself, so an operator who has just fixed the cause may find it running. */
async function startRun(call: CommandContext<{ wait: boolean; failed?: true }>): Promise<ScheduleView> {
  const { api, options } = call;
  const name = call.args[0]!;
  const start = () => api('runSchedule', { name, query: { failed: options.failed } });
  try {
    return await start();
  } catch (error) {
    if (!options.wait || ArchipelagoError.from(error, 'starting the run').code !== 'in-use') throw error;
    const view = await api('scheduleInfo', { name });
    if (view.runningSince === null) return start();
    if (view.runningSince !== view.lastRun?.startedAt) throw error;
    if (options.failed) return view;
    await waitForRun(call, view);
    return start();
  }
}

function waitForRun(call: CommandContext<object>, started: ScheduleView): Promise<ScheduleDetails> {
  const job = { kind: 'schedule', target: started.name };
  return withJobProgress('Running', call, job, pollRun(call, started));
}

/** Polls the list, because the details of a schedule cost a scan of its volumes. */
async function pollRun({ api, clock }: CommandContext<object>, started: ScheduleView): Promise<ScheduleDetails> {
  const { id, name, runningSince } = started;
  const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable' || code === 'timeout';
  const retry = { clock, ...STATUS_RETRY, retryOn };
  const isRunning = (view: ScheduleView) => view.id === id && view.runningSince === runningSince;
  for (; ; await pause(clock, POLL_MS)) {
    if ((await retryUntil(retry, () => api('listSchedules'))).some(isRunning)) continue;
    const view = await retryUntil(retry, () => api('scheduleInfo', { name }));
    if (view.id !== id) throw new ArchipelagoError('not-found', `the schedule '${name}' was removed`);
    if (!isRunning(view)) return view;
  }
}
