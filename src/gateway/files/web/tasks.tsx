/** Moves, copies and deletions in progress. The tab performs them, so it asks before it is closed. */
import { type Signal, signal } from '@preact/signals';
import type { Session } from '../../../object-client/protocol.ts';
import { formatCount, plainText, plural } from '../../web/format.ts';
import { Button, Meter } from '../../web/ui.ts';
import { client } from './api.ts';
import { displayName, type Place } from './places.ts';
import { notifyChange } from './resource.ts';

interface Task {
  readonly label: string;
  readonly progress: Signal<{ done: number; total: number } | null>;
  stop(): void;
}

type Work<Result> = (session: Session, onProgress: (done: number, total: number) => void) => Promise<Result>;

const tasks = signal<readonly Task[]>([]);

addEventListener('beforeunload', (event) => {
  if (tasks.value.length > 0) event.preventDefault();
});

export const describeItems = (places: readonly Place[]): string =>
  places.length === 1 ? `“${displayName(places[0]!)}”` : plural(places.length, 'item');

export async function runTask<Result>(label: string, work: Work<Result>): Promise<Result> {
  const controller = new AbortController();
  const stop = () => controller.abort(new Error(`${label} was stopped. What was done so far stays`));
  const task: Task = { label, progress: signal(null), stop };
  tasks.value = [...tasks.value, task];
  try {
    return await work(client(controller.signal), (done, total) => {
      task.progress.value = { done, total };
    });
  } finally {
    tasks.value = tasks.value.filter((each) => each !== task);
    notifyChange();
  }
}

export function Tasks() {
  return tasks.value.map(({ label, progress: { value: progress }, stop }) => (
    <div class="toast">
      <div class="grow">
        {plainText(label)}…{' '}
        <span class="muted" aria-hidden="true">
          {progress && `${formatCount(progress.done)} of ${formatCount(progress.total)}`}
        </span>
        <Meter progress label={label} value={progress?.done ?? 0} max={progress?.total ?? null} />
      </div>
      <Button small onClick={stop}>
        Stop
      </Button>
    </div>
  ));
}
