/** The results of restores, and the confirmation that some of them need. */
import type { ObjectCounts } from '../../../../../api/backups/objects.ts';
import type { RestoredVolume } from '../../../../../api/backups/restore-views.ts';
import type { SiteRestore } from '../../../../../api/backups/site.ts';
import { formatBytes, formatCount, formatList, plainText, plural } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { Button, confirmAction, type Fact, Facts, Name, Notice, Time, toast } from '../../ui.ts';
import { type Outcome, warningFact } from './outcome.ts';

/** The download has all of them. */
const MAX_NAMED = 20;

export function describeVolumeRestore(volumes: readonly RestoredVolume[]): Outcome {
  const omitted = [...new Set(volumes.flatMap(({ omitted }) => omitted))];
  return {
    facts: [
      ...volumes.map(({ id, name }): Fact => ['Volume', <Name text={name} href={`#/volumes/${id}`} />]),
      omitted.length > 0 && ['Left out', omitted.join(', ')],
      ...[...new Set(volumes.flatMap(({ warnings }) => warnings))].map(warningFact),
    ],
    problems: volumes.flatMap(lostRangesOf),
    advice: 'These ranges read as zeros. Check the file system before you use the volume.',
  };
}

export function describeSiteRestore(result: SiteRestore): Outcome {
  const { run, volumes, objects, settings, dryRun } = result;
  const items = [...settings, ...volumes];
  const summarize = (state: string, counts: ObjectCounts | undefined, added = 0) => {
    const kinds = items.filter((item) => item.state === state).map(({ kind }) => kind);
    const totals = [...new Set(kinds)].map((kind) => plural(kinds.filter((each) => each === kind).length, kind));
    return [...totals, ...(counts ? describeCounts(counts, added) : [])].join(', ');
  };
  const present = summarize('present', objects?.present);
  const restored = summarize(dryRun ? 'planned' : 'restored', objects?.restored, objects?.addedSettings);
  const problemsIn = (...states: string[]) =>
    items.flatMap(({ kind, name, state, problem }) => (states.includes(state) ? `${kind} ${name}: ${problem}` : []));
  const warnings = [
    ...result.warnings,
    ...problemsIn('skipped'),
    ...volumes.flatMap(({ name, warnings }) => warnings.map((warning) => `${name}: ${warning}`)),
    ...objectProblems(objects?.changed),
  ];
  return {
    facts: [
      run !== null && ['Backed up', <Time exact value={run.startedAt} />],
      [dryRun ? 'Would restore' : 'Restored', restored || 'Nothing'],
      present !== '' && ['Already present', present],
      unconfirmedAccessFact(result),
      ...result.omitted.map((text): Fact => ['Left out', plainText(text)]),
      ...warnings.slice(0, MAX_NAMED).map(warningFact),
      warnings.length > MAX_NAMED && warningFact(`The download lists ${warnings.length - MAX_NAMED} more.`),
    ],
    problems: [
      ...result.failures,
      ...problemsIn('conflict', 'failed'),
      ...volumes.flatMap(lostRangesOf),
      ...[objects?.conflicts, objects?.lost].flatMap(objectProblems),
    ],
    advice: 'Nothing was overwritten. Resolve these problems, and repeat the restore: it skips what is done.',
    followUp: result.needsConfirmation && !dryRun && <UnconfirmedNotice />,
  };
}

/** Grants come before links, because there are fewer of them and each opens more. */
function unconfirmedAccessFact({ keys = [], objects }: SiteRestore): Fact | false {
  const lists = [objects?.unconfirmedGrants, objects?.unconfirmedLinks].flatMap((list) => list ?? []);
  const ofUsers = keys.flatMap(({ user, unconfirmed }) => unconfirmed.map((key) => `${user}: key ${key}`));
  const ofPaths = lists.flatMap(({ first }) => first.map(({ path, problem }) => `${path}: ${problem}`));
  const named = [...ofUsers, ...ofPaths].slice(0, MAX_NAMED);
  const more = lists.reduce((sum, { count }) => sum + count, ofUsers.length) - named.length;
  const review = (
    <>
      <p>This access may have been revoked after the backup. Its owners must review it.</p>
      <ul class="small" aria-label="Unconfirmed access">
        {named.map((access) => (
          <li>
            <Name wrap text={access} />
          </li>
        ))}
        {more > 0 && <li class="muted">{formatCount(more)} more. See the download.</li>}
      </ul>
    </>
  );
  return named.length > 0 && ['Unconfirmed', review];
}

function lostRangesOf({ name, lostRanges = [] }: Pick<RestoredVolume, 'name' | 'lostRanges'>): string[] {
  return lostRanges.map(({ offset, length }) => `${name}: ${formatBytes(length)} lost at offset ${offset}`);
}

function describeCounts({ buckets, objects, versions }: ObjectCounts, settings: number): string[] {
  const counts = Object.entries({
    bucket: buckets,
    object: objects,
    'old version': versions,
    'account or bucket setting': settings,
  });
  return counts.flatMap(([noun, count]) => (count > 0 ? plural(count, noun) : []));
}

function objectProblems(problems: NonNullable<SiteRestore['objects']>['lost'] | undefined): string[] {
  const { count = 0, first = [] } = problems ?? {};
  const listed = first.map(({ path, problem }) => `${path}: ${problem}`);
  return count > first.length ? [`${plural(count, 'object')} are affected, among them:`, ...listed] : listed;
}

export function UnconfirmedNotice() {
  const action = (
    <Button small onClick={reviewPaused}>
      Review
    </Button>
  );
  return (
    <Notice action={action}>Restored schedules, lifecycle rules and expiry times wait for your confirmation.</Notice>
  );
}

async function reviewPaused(): Promise<void> {
  const { schedules, buckets, source, recovery } = await api('confirmSiteRestore', { body: { dryRun: true } });
  // The request would also give a rehearsal the targets of the original.
  if (recovery)
    return toast(
      'The recovery of this cluster is not confirmed. Unless it is a rehearsal, run backup confirm.',
      'danger',
    );
  const list = (names: string[]) => <Name wrap text={names.length === 0 ? 'None' : formatList(names, MAX_NAMED)} />;
  const facts: (Fact | false)[] = [
    ['Schedules', list(schedules)],
    ['Buckets', list(buckets)],
    source?.isAdopted === false && [
      'Not pruned',
      'The backups of the original cluster, until backup confirm --adopt-backups',
    ],
  ];
  confirmAction({
    title: 'Resume what restores have paused?',
    body: (
      <>
        <p>These schedules will prune old backups, and these buckets will permanently delete their expired objects.</p>
        <Facts items={facts} />
      </>
    ),
    action: 'Resume',
    danger: true,
    async run() {
      const resumed = await api('confirmSiteRestore', { body: {} });
      toast(`Resumed ${plural(resumed.schedules.length, 'schedule')} and ${plural(resumed.buckets.length, 'bucket')}.`);
    },
  });
}
