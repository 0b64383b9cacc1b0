/** Actions on several volumes, with a result for each. */
import { type Signal, signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { quotePadded } from '../../../../../base/portable.ts';
import { formatCount, formatList, plainText, plural, sentence } from '../../../../web/format.ts';
import { parseLabels } from '../../../../web/texts.ts';
import { api } from '../../api.ts';
import {
  Button,
  Checkbox,
  type Column,
  closeDialog,
  confirmAction,
  Dialog,
  describeError,
  Field,
  FormDialog,
  type FormValues,
  Meter,
  Name,
  Notice,
  Status,
  showDialog,
  Table,
  toast,
  toastWarnings,
} from '../../ui.ts';
import { migrate } from './changing.tsx';
import { timeSuffix } from './creating.tsx';
import { NodeField } from './fields.tsx';
import { ChangedTermsNotice, removalTerms } from './protecting.tsx';
import { addressOf, type Target } from './target.ts';

/** A browser has six connections to a host, and the event stream and the page need theirs. */
const CONCURRENCY = 3;

const OUTCOMES = {
  failed: ['danger', 'Failed'],
  running: ['info', 'Running'],
  waiting: ['neutral', 'Waiting'],
  stopped: ['warning', 'Not started'],
  skipped: ['neutral', 'Skipped'],
  warned: ['warning', 'Done'],
  done: ['good', 'Done'],
} as const;

interface Result {
  target: Target;
  outcome: keyof typeof OUTCOMES;
  detail: string;
}

interface BulkAction {
  title: string;
  /** Snapshots are skipped, with this reason. */
  notForSnapshots?: string;
  /** Returns what it has done, and appends warnings for the operator to `warnings`. */
  apply(target: Target, warnings: string[]): Promise<string>;
}

interface Run {
  results: Signal<readonly Result[]>;
  warnings: Set<string>;
  isStopped: boolean;
  isShown: boolean;
}

const countOf = (results: readonly Result[], ...outcomes: Result['outcome'][]) =>
  results.filter(({ outcome }) => outcomes.includes(outcome)).length;

const namesOf = (results: readonly Result[], wanted: Result['outcome']) =>
  results.flatMap(({ target, outcome }) => (outcome === wanted ? target.name : []));

function summaryOf({ results: { value: results }, warnings }: Run): string {
  const others = (['failed', 'stopped', 'skipped'] as const)
    .filter((outcome) => countOf(results, outcome) > 0)
    .map((outcome) => `, ${countOf(results, outcome)} ${OUTCOMES[outcome][1].toLowerCase()}`);
  const counts = `${countOf(results, 'done', 'warned')} of ${results.length} done${others.join('')}.`;
  if (warnings.size === 0) return counts;
  return `${counts} ${sentence(`warning for ${formatList(namesOf(results, 'warned'))}: ${[...warnings].join('; ')}`)}`;
}

/** Shows the results as they arrive. The work continues if the dialog is closed. */
async function runBulk(targets: readonly Target[], action: BulkAction): Promise<void> {
  const results = signal<readonly Result[]>(targets.map((target) => ({ target, outcome: 'waiting', detail: '' })));
  const run: Run = { results, warnings: new Set(), isStopped: false, isShown: true };
  const report = (target: Target, outcome: Result['outcome'], detail = '') => {
    results.value = results.value.map((result) => (result.target === target ? { target, outcome, detail } : result));
  };
  const applyTo = async (target: Target) => {
    if (target.kind === 'snapshot' && action.notForSnapshots) return report(target, 'skipped', action.notForSnapshots);
    if (run.isStopped) return report(target, 'stopped');
    report(target, 'running');
    const warnings: string[] = [];
    await action.apply(target, warnings).then(
      (detail) => {
        for (const warning of warnings) run.warnings.add(warning);
        if (warnings.length === 0) report(target, 'done', sentence(detail));
        else report(target, 'warned', sentence(`${detail}, with a warning`));
      },
      (error) => report(target, 'failed', describeError(error)),
    );
  };
  showDialog(<BulkResults title={action.title} run={run} />);
  const queue = targets.values();
  const work = async () => {
    for (const target of queue) await applyTo(target);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  if (run.isShown) return;
  const failed = namesOf(results.value, 'failed');
  const names = failed.length > 0 ? ` Failed: ${formatList(failed)}.` : '';
  toast(`${action.title}: ${summaryOf(run)}${names}`, failed.length > 0 || run.warnings.size > 0 ? 'danger' : 'good');
}

const RESULT_COLUMNS: Column<Result>[] = [
  { header: 'Name', kind: 'main', cell: ({ target }) => <Name text={target.name} /> },
  {
    header: 'Result',
    cell: ({ outcome }) => <Status tone={OUTCOMES[outcome][0]}>{OUTCOMES[outcome][1]}</Status>,
  },
  { header: 'Detail', kind: 'text', cell: ({ detail }) => detail },
];

function BulkResults({ title, run }: { title: string; run: Run }) {
  useEffect(
    () => () => {
      run.isShown = false;
    },
    [],
  );
  const results = run.results.value;
  const left = countOf(results, 'waiting', 'running');
  const hasFailed = (result: Result) => Number(left === 0 && result.outcome === 'failed');
  const stop = () => {
    run.isStopped = true;
  };
  // "Close" comes first, so that a repeated Enter key cannot stop the work.
  const actions = (
    <>
      <Button kind={left === 0 ? 'primary' : undefined} onClick={closeDialog}>
        Close
      </Button>
      {left > 0 && <Button onClick={stop}>Stop</Button>}
    </>
  );
  return (
    <Dialog title={title} wide actions={actions}>
      <div role="status">
        {left > 0 ? (
          <Meter label="Progress" progress value={results.length - left} max={results.length} />
        ) : (
          <Notice tone={countOf(results, 'failed', 'stopped', 'warned') > 0 ? 'warning' : 'good'}>
            {summaryOf(run)}
          </Notice>
        )}
      </div>
      <Table
        label="Results"
        columns={RESULT_COLUMNS}
        stacked
        rowKey={({ target }) => target.id}
        rows={results.toSorted((a, b) => hasFailed(b) - hasFailed(a))}
      />
    </Dialog>
  );
}

/** Returns, for example, "2 volumes and 1 snapshot". */
function describeTargets(targets: readonly Target[]): string {
  const counts = ['volume', 'snapshot'].map(
    (kind) => [targets.filter((each) => each.kind === kind).length, kind] as const,
  );
  return formatList(counts.flatMap(([count, kind]) => (count > 0 ? plural(count, kind) : [])));
}

function targetList(targets: readonly Target[]) {
  return (
    <ul class="targets" tabindex={0} aria-label="Selection">
      {targets.map(({ name }) => (
        <li>
          <bdi>{plainText(quotePadded(name))}</bdi>
        </li>
      ))}
    </ul>
  );
}

/** `prepare` turns the values of the form into the action, or throws. */
function askThenRun(
  targets: readonly Target[],
  verb: 'Label' | 'Migrate',
  fields: ComponentChildren,
  prepare: (values: FormValues) => Omit<BulkAction, 'title'>,
): void {
  const affected = verb === 'Label' ? targets : targets.filter(({ kind }) => kind === 'volume');
  const title = `${verb} ${describeTargets(affected)}`;
  const submit = (values: FormValues) => void runBulk(targets, { title, ...prepare(values) });
  showDialog(
    <FormDialog title={title} action={verb} onSubmit={submit}>
      {fields}
      {targetList(affected)}
    </FormDialog>,
  );
}

export function snapshotAll(targets: readonly Target[]): void {
  const volumes = targets.filter(({ kind }) => kind === 'volume');
  const title = `Snapshot ${describeTargets(volumes)}`;
  const submit = async ({ suffix = '', group }: FormValues) => {
    if (group) return snapshotGroup(volumes, suffix);
    const apply = async (target: Target, warnings: string[]) => {
      const body = { name: `${target.name}@${suffix}` };
      const snapshot = await api('snapshotVolume', { name: await addressOf(target), body });
      warnings.push(...(snapshot.warnings ?? []));
      return `created ${snapshot.name}`;
    };
    void runBulk(targets, { title, notForSnapshots: 'It is a snapshot.', apply });
  };
  showDialog(
    <FormDialog title={title} action="Snapshot" onSubmit={submit}>
      <Field
        name="suffix"
        label="Suffix"
        initial={timeSuffix()}
        required
        hint="Each snapshot is named VOLUME@SUFFIX."
      />
      <Checkbox
        name="group"
        label="At one instant"
        hint="A group snapshot of up to 32 volumes, such as the disks of one VM: crash-consistent, all or none."
      />
      {targetList(volumes)}
    </FormDialog>,
  );
}

async function snapshotGroup(targets: readonly Target[], suffix: string): Promise<void> {
  const volumes = await Promise.all(targets.map(addressOf));
  const snapshots = await api('snapshotGroup', { body: { suffix, volumes } });
  toast(`Created ${formatList(snapshots.map(({ name }) => name))}.`);
  toastWarnings(snapshots.flatMap(({ warnings = [] }) => warnings));
}

export function labelAll(targets: readonly Target[]): void {
  const hint = 'One change on each line: KEY=VALUE sets a label, and KEY- removes it. Other labels are kept.';
  const field = <Field name="labels" label="Labels" rows={3} hint={hint} required />;
  askThenRun(targets, 'Label', field, ({ labels = '' }) => {
    const body = parseLabels(labels);
    const apply = async (target: Target, warnings: string[]) => {
      const view = await api('labelVolume', { name: await addressOf(target), body });
      warnings.push(...(view.warnings ?? []));
      return 'labels saved';
    };
    return { apply };
  });
}

export function migrateAll(targets: readonly Target[]): void {
  askThenRun(targets, 'Migrate', <NodeField />, ({ node = '' }) => ({
    notForSnapshots: 'Every node serves a snapshot.',
    apply: (target) => migrate(target, node),
  }));
}

export const removeAll = (targets: readonly Target[]) => confirmRemoval(targets, false);

async function confirmRemoval(targets: readonly Target[], isRepeated: boolean): Promise<void> {
  const what = describeTargets(targets);
  const terms = await removalTerms(what, 'their');
  const apply = async (target: Target) => {
    await api('removeVolume', { name: await addressOf(target), query: terms.query });
    return 'removed it';
  };
  confirmAction({
    title: `Remove ${what}?`,
    body: (
      <>
        {isRepeated && <ChangedTermsNotice />}
        <p>
          {terms.effect} Those that are protected or have clients are not removed. Snapshots and clones that are not
          selected keep their data.
        </p>
        {targetList(targets)}
      </>
    ),
    action: 'Remove',
    danger: true,
    typed: `remove ${formatCount(targets.length)}`,
    async run() {
      if (await terms.stillHold()) void runBulk(targets, { title: `Remove ${what}`, apply });
      else await confirmRemoval(targets, true);
    },
  });
}
