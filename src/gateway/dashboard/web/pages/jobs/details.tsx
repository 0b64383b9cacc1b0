/** The dialog with the facts and the result of one job. */

import type { IndexCheckView, Output, ScrubView } from '../../../../../api/admin.ts';
import type { Promotion } from '../../../../../api/standby.ts';
import { describeVerified } from '../../../../../api/text/verifications.ts';
import { formatBytes, formatCount, formatDuration, formatList, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { hasRole } from '../../session.ts';
import {
  Button,
  closeDialog,
  Dialog,
  describeError,
  download,
  type Fact,
  Facts,
  Loaded,
  Name,
  Notice,
  Status,
  Time,
} from '../../ui.ts';
import type { JobView } from '../../views.ts';
import { type Outcome, warningFact } from './outcome.ts';
import { JobProgress, JobState, kindTitle, progressText } from './parts.tsx';
import { describeSiteRestore, describeVolumeRestore } from './restore-outcomes.tsx';
import { type Contact, useJob } from './tracking.ts';

/** The download has all of them. */
const MAX_PROBLEMS = 20;

const OUTCOMES = new Map<string, (result: never) => Outcome>([
  [
    'check',
    ({ blocks, pages, problems }: Output<'checkVolume'>) => ({
      facts: [['Checked', `${formatCount(blocks)} blocks, ${formatCount(pages)} map pages`]],
      problems,
      advice: 'Revert the volume to an intact snapshot, or restore it from a backup.',
    }),
  ],
  ['hash', ({ hash }: Output<'hashSnapshot'>) => ({ facts: [['Hash', <span class="mono">{hash}</span>]] })],
  [
    'clone',
    ({ id, name, warnings }: Output<'cloneFile'>) => ({
      facts: [['Volume', <Name text={name} href={`#/volumes/${id}`} />], ...warnings.map(warningFact)],
    }),
  ],
  [
    'backup-create',
    ({ id, readBytes, transferredBytes, warnings }: Output<'createBackup'>) => ({
      facts: [
        ['Backup', <span class="mono">{id}</span>],
        ['Read', formatBytes(readBytes)],
        ['Transferred', formatBytes(transferredBytes)],
        ...warnings.map(warningFact),
      ],
    }),
  ],
  ['backup-restore', (volume: Output<'restoreBackup'>) => describeVolumeRestore([volume])],
  ['backup-restore-group', describeVolumeRestore],
  ['site-restore', describeSiteRestore],
  [
    'site-backup',
    ({ backups, objects, transferredBytes, failures, omitted, warnings }: Output<'createSiteBackup'>) => ({
      facts: [
        ['Backed up', `${plural(backups.length, 'volume')}, ${plural(objects?.objects ?? 0, 'object')}`],
        ['Transferred', formatBytes(transferredBytes)],
        omitted.length > 0 && ['Left out', <Name wrap text={omitted.join('; ')} />],
        ...warnings.map(warningFact),
      ],
      problems: failures.map(({ volume, error }) => (volume === null ? '' : `${volume}: `) + error.message),
      advice: 'Resolve these problems, and back up again.',
    }),
  ],
  [
    'backup-verify',
    ({ backups, chunks, warnings }: Output<'verifyBackups'>) => ({
      facts: [['Verified', `${describeVerified(backups)}, ${plural(chunks, 'chunk')}`], ...warnings.map(warningFact)],
      problems: backups.flatMap(({ id, part, problems }) =>
        problems.map((problem) => `${part ? 'Part' : 'Backup'} ${id}: ${problem}`),
      ),
      advice: 'Back up the volumes again, which resends the damaged chunks that they still have. Then verify again.',
    }),
  ],
  [
    'backup-remove',
    ({ freedBytes, warnings }: Output<'removeBackups'>) => ({
      facts: [['Freed', formatBytes(freedBytes)], ...warnings.map(warningFact)],
    }),
  ],
  [
    'standby-sync',
    ({ appliedRun, problem }: Output<'syncStandby'>) => ({
      facts: [appliedRunFact(appliedRun)],
      problems: problem === null ? [] : [describeError(problem)],
      advice: 'The standby continues by itself once the cause is resolved.',
    }),
  ],
  ['standby-promote', describePromotion],
  ['objects-check', describeIndex],
  ['objects-repair', describeIndex],
  ['drain', ({ moved }: Output<'drainNode'>) => ({ facts: [['Volumes moved', formatCount(moved)]] })],
  [
    'gc',
    ({ freedBytes, freedObjects }: { freedBytes: number; freedObjects: number }) => ({
      facts: [['Freed', `${formatBytes(freedBytes)} in ${formatCount(freedObjects)} objects`]],
    }),
  ],
  [
    'scrub',
    ({ objects, snapshots, bytes, damaged }: NonNullable<ScrubView['last']>) => ({
      facts: [
        ['Verified', `${formatCount(objects)} objects, ${formatCount(snapshots)} snapshots, ${formatBytes(bytes)}`],
      ],
      problems: damaged.map(({ name, problem }) => `${name}: ${problem}`),
      advice: 'Upload a damaged object again. Restore or clone a damaged volume or snapshot again.',
    }),
  ],
]);

const appliedRunFact = (run: string | null): Fact => ['Applied run', run ? <span class="mono">{run}</span> : 'None'];

function describePromotion({ appliedRun, dryRun, volumes, resumedSchedules, warnings }: Promotion): Outcome {
  const problems = volumes.flatMap(({ name, problem }) => (problem === null ? [] : `${name}: ${problem}`));
  const all = [...warnings, ...volumes.flatMap(({ name, warnings }) => warnings.map((text) => `${name}: ${text}`))];
  return {
    facts: [
      appliedRunFact(appliedRun),
      [dryRun ? 'Would promote' : 'Promoted', plural(volumes.length - problems.length, 'volume')],
      resumedSchedules.length > 0 && [dryRun ? 'Would resume' : 'Resumed', formatList(resumedSchedules)],
      ...all.slice(0, MAX_PROBLEMS).map(warningFact),
      all.length > MAX_PROBLEMS && warningFact(`The download lists ${all.length - MAX_PROBLEMS} more.`),
    ],
    problems,
    advice: 'Resolve these problems, and repeat the promotion: it skips what is done.',
  };
}

function describeIndex({ objects, pages, repaired, problems }: IndexCheckView): Outcome {
  return {
    facts: [['Checked', `${formatCount(objects)} objects, ${formatCount(pages)} pages`]],
    problems,
    advice: repaired ? 'The index was repaired.' : 'To repair the index, run `archipelago objects repair`.',
  };
}

export const durationText = ({ startedAt, finishedAt }: JobView) =>
  formatDuration(finishedAt === null ? null : Math.max(0, Date.parse(finishedAt) - Date.parse(startedAt)));

export function JobDetails({ job: opened }: { job: JobView }) {
  const { id } = opened;
  const { job, contact } = useJob(opened);
  const hasResult = job.state === 'done' && hasRole(job.role);
  const result = useResource(
    async (signal) => (hasResult ? (await api('jobInfo', { id }, signal)).result : null),
    [id, hasResult],
  );
  const save = () => download(`${id}.json`, JSON.stringify(result.data, null, 2));
  const actions = (
    <>
      {result.data != null && (
        <Button icon="download" onClick={save}>
          Download result
        </Button>
      )}
      <Button kind="primary" onClick={closeDialog}>
        Close
      </Button>
    </>
  );
  const showResult = (value: unknown) => <Result job={job} value={value} />;
  const isRunning = job.state === 'running';
  return (
    <Dialog title={kindTitle(job)} actions={actions} wide>
      {job.error && <Notice tone={job.state === 'failed' ? 'danger' : 'info'}>{describeError(job.error)}</Notice>}
      {contact !== 'current' && <Notice tone="warning">{lossText(job, contact)}</Notice>}
      <Facts
        items={[
          job.target !== null && ['Target', <Name wrap text={job.target} />],
          [
            'State',
            contact === 'current' ? (
              <JobState job={job} />
            ) : (
              <Status tone="warning">{contact === 'lost' ? 'Lost' : 'Unknown'}</Status>
            ),
          ],
          isRunning &&
            (contact === 'current' ? ['Progress', <JobProgress job={job} />] : ['Last progress', progressText(job)]),
          job.error !== null && job.progress !== null && ['Stopped at', progressText(job)],
          ['Started by', job.caller === null ? 'the leader' : <Name wrap text={job.caller} />],
          ['Started', <Time exact value={job.startedAt} />],
          !isRunning && ['Duration', durationText(job)],
          ['Node', job.node],
          ['Id', <span class="mono">{id}</span>],
        ]}
      />
      {job.state === 'done' && !hasResult && <p class="muted">The result needs the role {job.role}.</p>}
      {hasResult && <Loaded resource={result}>{showResult}</Loaded>}
    </Dialog>
  );
}

function lossText({ node }: JobView, contact: Contact): string {
  return contact === 'lost'
    ? `Node ${node} does not respond, or has restarted. A job ends with its node: check its effect, and start it again.`
    : 'The page has lost its connection. If the node of this job has stopped, the job has ended with it.';
}

function Result({ job, value }: { job: JobView; value: unknown }) {
  const outcome = value == null ? undefined : OUTCOMES.get(job.kind)?.(value as never);
  if (outcome === undefined) return null;
  const { facts, problems = [], advice, followUp } = outcome;
  const more = problems.length - MAX_PROBLEMS;
  return (
    <>
      <Facts items={facts} />
      {followUp}
      {problems.length > 0 && (
        <>
          <Notice tone="warning">{advice}</Notice>
          <ul class="small" aria-label="Problems">
            {problems.slice(0, MAX_PROBLEMS).map((problem) => (
              <li>
                <Name wrap text={problem} />
              </li>
            ))}
            {more > 0 && <li class="muted">The download lists {formatCount(more)} more.</li>}
          </ul>
        </>
      )}
    </>
  );
}
