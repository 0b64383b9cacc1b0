/** `archipelago gc …`: removing from the store what nothing refers to any more. */
import { type Command, Option } from 'commander';
import type { AdoptionView, CollectionView, FinishedCollectionView } from '../../api/admin.ts';
import { condition } from '../../api/client.ts';
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';
import { sheet, table } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';
import { addGroup, addLeaf, type Call, type CliSession } from './leaf.ts';
import { interruptible, progressOf } from './progress.ts';

const POLL_MS = 200;
const DOUBTFUL_ADVICE =
  'Decide about what is not served: `volume check`, then `volume accept` or `volume rm`. For /files: `objects check`.';

export function addCollectionCommands(program: Command, session: CliSession): void {
  const gc = addGroup(program, 'gc', 'Collection of what nothing refers to any more');
  addAdopt(gc, session);
  addLeaf<{ now?: true }>(gc, session, {
    usage: 'run',
    summary: 'Free the space of removed volumes and snapshots now',
    details:
      'Waits until it is done. The cluster does so by itself, too, after removals and from time to time. Deleted files are kept for two hours, for those who still read them.',
    options: [new Option('--now', 'free the room of deleted files too, and cut off those who still read them')],
    examples: ['gc run', 'gc run --now --json'],
    async run({ options, ask, clock, asJson }) {
      const path = `/v1/gc${condition('now', options.now)}`;
      const done = await interruptible('waiting for the collection', (signal) =>
        waitForCycle(ask, path, clock, asJson, signal),
      );
      return { json: done, text: `Freed ${freedText(done)}.` };
    },
  });
  addLeaf(gc, session, {
    usage: 'status',
    summary: 'Show the collection that runs, the last one, and what was freed in all',
    examples: ['gc status', 'gc status --json'],
    async run({ ask }) {
      const view = await ask<CollectionView>('GET', '/v1/gc');
      return { json: view, text: collectionReport(view) };
    },
  });
}

function addAdopt(gc: Command, session: CliSession): void {
  addLeaf<{ dryRun?: true; iAcceptLoss?: true }>(gc, session, {
    usage: 'adopt',
    summary: 'After a recovery: take in what the store has and the registry does not know',
    details:
      'Names, sizes and snapshots come from the copy of the registry that the store has. Collection goes on then, and removes nothing that was taken in. ' +
      'It may be repeated.',
    options: [
      new Option('--dry-run', 'only show the plan'),
      new Option(
        '--i-accept-loss',
        'give up unreadable logs of unknown volumes and, if the store has no copy, snapshots that the registry does not know',
      ),
    ],
    examples: ['gc adopt --dry-run', 'gc adopt'],
    async run({ options, ask }) {
      const { dryRun = false, iAcceptLoss: acceptLoss = false } = options;
      const view = await ask<AdoptionView>('POST', '/v1/gc/adopt', { dryRun, acceptLoss });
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
  users = [],
  secretRotated,
  collects,
}: AdoptionView): string {
  const taken = (name: string, was: string) => (name === was ? 'taken in' : `taken in; it was '${was}'`);
  const rows = [
    ...adopted.map(({ name, was, kind, size, from }) => [
      name,
      kind,
      formatSize(size),
      from === 'log' ? 'found by its data alone' : taken(name, was),
    ]),
    ...changed.map(({ name, was, kind, size }) => [
      name,
      kind,
      formatSize(size),
      name === was ? 'has its newer size, labels or data' : `has its new name; it was '${was}'`,
    ]),
    ...gone.map(({ name, kind, reason }) => [name, kind, '-', `given up: ${reason}`]),
    ...doubtful.map(({ name, kind, reason }) => [name, kind, '-', `kept, not served: ${reason}`]),
    ...users.map(({ account, name, change }) => [
      `${account}:${name}`,
      'user',
      '-',
      change === 'key' ? 'has its newer key' : change,
    ]),
    ...(secretRotated ? [['token signing secret', 'secret', '-', 'has its newer value']] : []),
  ];
  return [
    ...problems.map((problem) => `Not used: ${visible(problem)}`),
    ...(copy === null ? [] : [`The store's copy of the registry is of ${copy.savedAt}.`]),
    rows.length === 0
      ? 'There is nothing to take in.'
      : table(['NAME', 'KIND', 'SIZE', 'WHAT BECOMES OF IT'], rows, ['SIZE']),
    ...(doubtful.length === 0 ? [] : [DOUBTFUL_ADVICE]),
    collects ? 'Collection runs.' : 'Nothing was changed yet, and nothing is collected.',
  ].join('\n');
}

async function waitForCycle(
  ask: Call<object>['ask'],
  path: string,
  clock: Clock,
  quiet: boolean,
  signal: AbortSignal,
): Promise<FinishedCollectionView> {
  const { cycle } = await ask<{ cycle: number }>('POST', path);
  const progress = progressOf('Collecting', clock, quiet ? 'none' : 'bar');
  try {
    for (;;) {
      signal.throwIfAborted();
      const { running, last } = await ask<CollectionView>('GET', '/v1/gc');
      if (last !== null && last.cycle >= cycle) {
        if (last.error === null) return last;
        throw ArchipelagoError.fromBody(last.error);
      }
      progress.update(running?.freedBytes ?? 0, null);
      await pause(clock, POLL_MS);
    }
  } finally {
    progress.stop();
  }
}

function freedText({ freedBytes, freedObjects }: { freedBytes: number; freedObjects: number }): string {
  return `${formatSize(freedBytes)} in ${freedObjects} object${freedObjects === 1 ? '' : 's'}`;
}

function collectionReport({ running, last, cycles, freedBytes, freedObjects }: CollectionView): string {
  const now =
    running === null
      ? 'nothing'
      : `cycle ${running.cycle} at ${running.node}, ${running.phase}: ${running.volumesRead} of ${running.volumes} maps read, ${freedText(running)} freed`;
  const before =
    last === null
      ? 'none yet'
      : `cycle ${last.cycle} at ${last.node}, ${last.finishedAt}: ${last.error?.message ?? `${freedText(last)} freed`}`;
  return sheet([
    ['running', now],
    ['last', before],
    ['in all', `${freedText({ freedBytes, freedObjects })} freed by ${cycles} cycle${cycles === 1 ? '' : 's'}`],
  ]);
}
