/** The progress of all uploads, which stays in view on every page. */
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { formatBytes, formatCount, formatPercent, plural } from '../../../web/format.ts';
import { Button, confirmAction, Icon, type IconName, Meter, Name, Notice, type Tone } from '../../../web/ui.ts';
import { displayName, hrefOf, parentOf } from '../places.ts';
import { showConflicts } from './conflicts.tsx';
import { describeProblem } from './problems.ts';
import type { Upload, UploadQueue, UploadState } from './queue.ts';
import { uploads } from './state.ts';

const ROWS_PER_STEP = 30;

export function UploadPanel() {
  const { queue, isReading } = uploads.value;
  const isOpen = useSignal(true);
  const limit = useSignal(ROWS_PER_STEP);
  useConflictPrompt(queue);
  if (queue === null || (queue.count() === 0 && !isReading)) return null;
  const isBusy = queue.count('running', 'waiting') > 0;
  const toggle = () => {
    isOpen.value = !isOpen.value;
  };
  const showMore = () => {
    limit.value += 10 * ROWS_PER_STEP;
  };
  const rows = queue.first(limit.value);
  // Rows keep their order while their states change, so that a button stays under the pointer.
  if (isBusy) rows.sort((a, b) => a.id - b.id);
  return (
    <section class="uploads" aria-label="Uploads" ref={publishHeight}>
      <header>
        <h2 class="grow" aria-live="polite">
          {isReading ? 'Looking for files…' : titleOf(queue)}
        </h2>
        <Button
          kind="quiet"
          small
          icon={isOpen.value ? 'down' : 'up'}
          label={isOpen.value ? 'Hide the list' : 'Show the list'}
          onClick={toggle}
        />
        <Button
          kind="quiet"
          small
          icon="close"
          label={isBusy ? 'Cancel all uploads' : 'Close uploads'}
          onClick={() => close(queue)}
        />
      </header>
      {isBusy && (queue.count() > 1 || !isOpen.value) && renderTotal(queue)}
      {renderNotices(queue)}
      {isOpen.value && (
        <ul>
          {rows.map((upload) => renderRow(queue, upload))}
          {queue.count() > rows.length && (
            <li>
              <Button kind="quiet" small onClick={showMore}>
                Show more ({formatCount(queue.count() - rows.length)})
              </Button>
            </li>
          )}
        </ul>
      )}
    </section>
  );
}

/** The style sheet keeps this much space free. */
function publishHeight(panel: HTMLElement | null) {
  if (panel === null) return undefined;
  const { style } = document.documentElement;
  const observer = new ResizeObserver(() => style.setProperty('--uploads-height', `${panel.offsetHeight}px`));
  observer.observe(panel);
  return () => observer.disconnect();
}

/** Opens the question once all conflicts are known, unless the user is typing or in another dialog. */
function useConflictPrompt(queue: UploadQueue | null): void {
  const asked = useRef(new WeakSet<object>());
  useEffect(() => {
    if (queue === null || queue.count('waiting') > 0) return;
    if ([...queue.byState.running].some(({ progress }) => progress.stage === 'checking')) return;
    const fresh = [...queue.byState.conflict]
      .map((each) => each.existing ?? each)
      .filter((each) => !asked.current.has(each));
    for (const each of fresh) asked.current.add(each);
    if (fresh.length > 0 && document.querySelector('dialog[open], input:focus') === null) showConflicts(queue);
  });
}

function titleOf(queue: UploadQueue): string {
  const [done, all] = [queue.count('stored', 'unchanged'), queue.count()];
  if (queue.count('running', 'waiting') > 0)
    return `Uploading ${plural(all - queue.count('skipped', 'cancelled'), 'file')}`;
  return `${done === all ? '' : `${formatCount(done)} of `}${plural(all, 'file')} uploaded`;
}

function renderTotal(queue: UploadQueue) {
  const { stored, unchanged, running, waiting } = queue.bytesByState;
  const [done, left] = [queue.count('stored', 'unchanged'), queue.count('running', 'waiting')];
  let bytes = stored + unchanged;
  const total = bytes + running + waiting;
  for (const { source, progress } of queue.byState.running)
    if (progress.stage === 'sending') bytes += progress.fraction * source.bytes;
  return (
    <div class="uploads-total">
      <Meter progress label="All uploads" value={bytes + done} max={total + done + left} />
      <p class="row spread muted small">
        <span>
          {formatBytes(bytes)} of {formatBytes(total)}
        </span>
        <span>{plural(left, 'file')} left</span>
      </p>
    </div>
  );
}

function renderNotices(queue: UploadQueue) {
  const { conflict, failed } = queue.byState;
  const button = (text: string, onClick: () => void) => (
    <Button small onClick={onClick}>
      {text}
    </Button>
  );
  return (
    <>
      {conflict.size > 0 && (
        <Notice tone="warning" action={button('Review', () => showConflicts(queue))}>
          {plural(conflict.size, 'file already exists', 'files already exist')}.
        </Notice>
      )}
      {failed.size > 0 && (
        <Notice tone="danger" action={button('Try again', () => queue.retry(failed))}>
          {plural(failed.size, 'upload')} failed.
        </Notice>
      )}
    </>
  );
}

function close(queue: UploadQueue): void {
  const unfinished = queue.count('running', 'waiting', 'conflict');
  if (unfinished > 0)
    confirmAction({
      title: `Stop ${plural(unfinished, 'upload')}?`,
      body: <p>The files that have already been uploaded will stay.</p>,
      action: 'Stop uploading',
      danger: true,
      run: () => queue.cancel(),
    });
  else {
    queue.cancel();
    queue.forgetEnded();
    document.querySelector('main')?.focus({ preventScroll: true });
  }
}

const LOOKS: Readonly<Record<UploadState, readonly [IconName, Tone, (upload: Upload) => string]>> = {
  waiting: ['job', 'neutral', ({ source }) => `Waiting · ${formatBytes(source.bytes)}`],
  running: ['upload', 'info', describeProgress],
  conflict: ['warning', 'warning', () => 'A file with this name exists'],
  failed: ['danger', 'danger', ({ error }) => describeProblem(error)],
  stored: ['good', 'good', describeResult],
  unchanged: ['good', 'good', () => 'Already up to date'],
  skipped: ['neutral', 'neutral', () => 'Skipped'],
  cancelled: ['neutral', 'neutral', () => 'Cancelled'],
};

function describeProgress({ source: { bytes }, progress: { stage, fraction, isRetrying }, transfer }: Upload): string {
  if (transfer!.isCancelled) return 'Cancelling…';
  if (isRetrying) return 'The server does not respond. Trying again…';
  if (stage !== 'sending') return `Preparing · ${formatPercent(fraction)}`;
  return fraction < 1 ? `${formatBytes(fraction * bytes)} of ${formatBytes(bytes)}` : 'Finishing…';
}

function describeResult({ source: { bytes, path }, progress: { sentBytes } }: Upload): string {
  if (path.endsWith('/')) return 'Empty folder';
  const saving = sentBytes === 0 ? 'no data' : `only ${formatBytes(sentBytes)}`;
  return `${formatBytes(bytes)}${sentBytes < 0.9 * bytes ? ` · ${saving} had to be sent` : ''}`;
}

function renderRow(queue: UploadQueue, upload: Upload) {
  const { id, state, target, progress } = upload;
  const [icon, tone, describe] = LOOKS[state];
  const name = displayName(target);
  const cancel = () => {
    // The button is about to disappear.
    document.activeElement?.closest('li')?.querySelector('a')?.focus();
    queue.cancel([upload]);
  };
  return (
    <li key={id} class={tone}>
      <Icon name={icon} />
      <div class="grow">
        <Name text={name} href={hrefOf(parentOf(target))} />
        {state === 'running' && (
          <Meter
            progress
            label={name}
            value={progress.fraction}
            max={1}
            tone={progress.stage === 'sending' ? 'info' : 'neutral'}
          />
        )}
        <p class="muted small">{describe(upload)}</p>
      </div>
      {(state === 'running' || state === 'waiting') && (
        <Button kind="quiet" small icon="close" label={`Cancel ${name}`} onClick={cancel} />
      )}
    </li>
  );
}
