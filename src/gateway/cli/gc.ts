/** `archipelago gc …`: garbage collection of unreferenced objects in the store. */
import { type Command, Option } from 'commander';
import type { AdoptionView, GcView } from '../../api/admin.ts';
import { plural } from '../../base/index.ts';
import { printWaitNotice, sheet, table } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { displayTime } from '../../terminal/times.ts';
import { keyReviewLines, unconfirmedUserLines } from './accounts/unconfirmed-users.ts';
import { GcRun } from './gc-run.ts';
import { addGroup, addLeaf, type CliSession } from './leaf.ts';
import { interruptible, progressOf } from './progress.ts';

const MAX_EQUAL_WARNINGS = 5;
const DOUBTFUL_ADVICE =
  'Doubtful volumes are not served. Run `volume check` on each, then `volume accept` or `volume rm --permanent`. ' +
  'For /files, run `objects check`.';

export function addGcCommands(program: Command, session: CliSession): void {
  const gc = addGroup(program, 'gc', 'Run and monitor garbage collection');
  addAdopt(gc, session);
  addLeaf(gc, session, {
    usage: 'unprotect',
    summary: 'End the protection that `gc adopt` gave to the snapshots of backups',
    details:
      'The cluster then removes each of them permanently once no backup uses it. ' +
      '`volume ls --label archipelago/recovered=true` lists them. ' +
      'To keep one, first run `volume protect` on it, or rename it.',
    examples: ['gc unprotect'],
    async run({ api }) {
      const view = await api('unprotectRecovered');
      return { json: view, text: `Unprotected ${plural(view.unprotected.length, 'snapshot')}.` };
    },
  });
  addLeaf<{ now?: true; wait: boolean }>(gc, session, {
    usage: 'run',
    summary: 'Run garbage collection to reclaim space',
    details:
      'Reclaims the space of removed volumes, snapshots and objects, and waits until the cycle ends. Garbage ' +
      'collection also runs automatically, after removals and periodically. The data of deleted objects is kept ' +
      'for two hours, so that running downloads can finish. Entries in the trash keep their space. In the ' +
      'minute after the object index has changed its owner, --now also fails the uploads of unresponsive gateways.',
    options: [
      new Option('--now', 'also reclaim recently deleted objects; running downloads of them fail'),
      new Option('--no-wait', 'only start the cycle; `gc status` shows its result'),
    ],
    examples: ['gc run', 'gc run --now --json', 'gc run --no-wait'],
    async run({ options, api, clock, asJson }) {
      const run = new GcRun({ api, clock, now: options.now, onWait: asJson ? () => undefined : printWaitNotice });
      if (!options.wait) {
        const started = await run.request();
        return { json: started, text: `Requested garbage collection cycle ${started.cycle}.` };
      }
      const progress = progressOf('Collecting', clock, asJson ? 'none' : 'bar');
      const done = await interruptible('waiting for garbage collection', (signal) =>
        run.complete(signal, (freedBytes) => progress.update(freedBytes, null)),
      ).finally(() => progress.stop());
      return { json: done, text: `Freed ${freedText(done)}.` };
    },
  });
  addLeaf(gc, session, {
    usage: 'status',
    summary: 'Show the running and the last GC cycle, and the total space freed',
    examples: ['gc status', 'gc status --json'],
    async run({ api }) {
      const view = await api('collectionStatus');
      return { json: view, text: gcReport(view) };
    },
  });
}

function addAdopt(gc: Command, session: CliSession): void {
  addLeaf<{ dryRun?: true; iAcceptLoss?: true }>(gc, session, {
    usage: 'adopt',
    summary: 'After a recovery, adopt volumes that are in the store but not in the registry',
    details:
      'Names, sizes and snapshots are taken from the registry backup in the store. ' +
      'Garbage collection then resumes, and keeps all adopted data. The command is idempotent. ' +
      'Afterwards, check `trash ls` and `schedule ls`: existing entries no longer expire, and schedules stay ' +
      'paused until `backup confirm`.',
    options: [
      new Option('--dry-run', 'show the plan without changing anything'),
      new Option(
        '--i-accept-loss',
        'discard unreadable logs of unknown volumes and, if the store has no registry ' +
          'backup, snapshots that are not in the registry; if the recovery base (the initial state of the ' +
          "recovery) is missing, also drop a newer backup's users, volume protection and trash retention",
      ),
    ],
    examples: ['gc adopt --dry-run', 'gc adopt'],
    async run({ options, api }) {
      const { dryRun = false, iAcceptLoss: acceptLoss = false } = options;
      const view = await api('adopt', { body: { dryRun, acceptLoss } });
      return { json: view, text: adoptionReport(view) };
    },
  });
}

function adoptionReport({
  copy,
  problems,
  adopted,
  changed,
  gone,
  doubtful = [],
  warnings = [],
  users = [],
  unconfirmedUsers,
  keys = [],
  unconfirmedKeys,
  unconfirmedSignOns,
  secretRotated,
  s3SecretChanged,
  revokedTokens = [],
  revokedGrants = [],
  unprunedSchedules,
  collects,
}: AdoptionView): string {
  const taken = (name: string, was: string) => (name === was ? 'adopted' : `adopted; formerly '${was}'`);
  const rows = [
    ...adopted.map(({ name, was, kind, size, from }) => [
      name,
      kind,
      formatSize(size),
      from === 'log' ? 'adopted from its data alone' : taken(name, was),
    ]),
    ...changed.map(({ name, was, kind, size }) => [
      name,
      kind,
      formatSize(size),
      name === was ? 'size, labels or data updated' : `renamed; formerly '${was}'`,
    ]),
    ...gone.map(({ name, kind, reason }) => [name, kind, '-', `discarded: ${reason}`]),
    ...doubtful.map(({ name, kind, reason }) => [name, kind, '-', `kept, not served: ${reason}`]),
    ...warningRows(warnings),
    ...keys.map(({ account, name, key, change }) => [`${account}:${name}`, 'user', '-', `key ${key} ${change}`]),
    ...users.map(({ account, name, change }) => [
      `${account}:${name}`,
      'user',
      '-',
      change === 'key' ? 'key updated' : change,
    ]),
    ...revokedTokens.map((name) => [name, 'token', '-', 'revoked']),
    ...revokedGrants.map(({ volume, client }) => [volume, 'grant', '-', `revoked for '${client}'`]),
    ...(secretRotated ? [['token signing secret', 'secret', '-', 'value updated']] : []),
    ...(s3SecretChanged ? [['S3 secret', 'secret', '-', 'value updated']] : []),
  ];
  return [
    ...problems.map((problem) => `Not used: ${visible(problem)}`),
    ...(copy === null ? [] : [`The registry backup in the store was saved at ${displayTime(copy.savedAt)}.`]),
    rows.length === 0 ? 'There is nothing to adopt.' : table(['NAME', 'KIND', 'SIZE', 'OUTCOME'], rows, ['SIZE']),
    ...(doubtful.length === 0 ? [] : [DOUBTFUL_ADVICE]),
    collects ? 'Garbage collection is enabled.' : 'Nothing was changed yet, and garbage collection is suspended.',
    ...unconfirmedUserLines(unconfirmedUsers),
    ...keyReviewLines({ unconfirmedKeys, unconfirmedSignOns }),
    ...unprunedScheduleLines(unprunedSchedules),
  ].join('\n');
}

function unprunedScheduleLines(names: readonly string[] = []): string[] {
  if (names.length === 0) return [];
  return [
    '',
    'The recovery has paused the schedules, and may have missed a protection or a longer retention. Check both.',
    'Unless this is a rehearsal, then run `archipelago backup confirm`. These schedules prune nothing now:',
    ...names.map((name) => `  ${name}`),
  ];
}

/** Each backed-up volume causes a warning, and thousands of them would bury the other rows. */
function warningRows(warnings: NonNullable<AdoptionView['warnings']>): string[][] {
  return [...Map.groupBy(warnings, ({ reason }) => reason)].flatMap(([reason, group]) => {
    const names = group.slice(0, MAX_EQUAL_WARNINGS).map(({ name }) => name);
    if (group.length > names.length) names.push(`(${group.length - names.length} more)`);
    return names.map((name) => [name, group[0]!.kind, '-', `kept: ${reason}`]);
  });
}

function freedText({ freedBytes, freedObjects }: { freedBytes: number; freedObjects: number }): string {
  return `${formatSize(freedBytes)} in ${plural(freedObjects, 'object')}`;
}

function runningText({ running, unresponsiveNodes }: GcView): string {
  if (running === null)
    return unresponsiveNodes ? `unknown: no response from ${unresponsiveNodes.join(', ')}` : 'nothing';
  const cycle = `cycle ${running.cycle} at ${running.node}`;
  if (running.phase === 'unknown') return `${cycle}, which has not reported its progress`;
  const { phase, volumesRead, volumes } = running;
  return `${cycle}, ${phase}: ${volumesRead} of ${volumes} maps read, ${freedText(running)} freed`;
}

function skippedText({ scans, lastAt }: NonNullable<GcView['skipped']>): string {
  return `${plural(scans, 'periodic scan')}, most recently ${displayTime(lastAt)}: nothing had changed`;
}

function scopedFailureText({ node, finishedAt, removals, error }: NonNullable<GcView['scopedFailure']>): string {
  return `the cycle after ${plural(removals, 'removal')} at ${node}, ${displayTime(finishedAt)}: ${error.message}`;
}

function gcReport(view: GcView): string {
  const { last, scopedFailure, skipped, pendingRemovals = 0, cycles, freedBytes, freedObjects } = view;
  const before =
    last === null
      ? 'none yet'
      : `cycle ${last.cycle} at ${last.node}, ${displayTime(last.finishedAt)}: ` +
        `${last.error?.message ?? `${freedText(last)} freed`}` +
        (last.removals === undefined ? '' : ` after ${plural(last.removals, 'removal')}`);
  return sheet([
    ['running', runningText(view)],
    ...(pendingRemovals === 0 ? [] : [['pending', plural(pendingRemovals, 'removal')] as const]),
    ['last', before],
    ...(scopedFailure === undefined ? [] : [['failed', scopedFailureText(scopedFailure)] as const]),
    ...(skipped === undefined ? [] : [['skipped', skippedText(skipped)] as const]),
    ['total', `${freedText({ freedBytes, freedObjects })} freed by ${plural(cycles, 'cycle')}`],
  ]);
}
