/**
 * Progress reporting on standard error: on a terminal, a bar that appears after one second; for programs, one JSON line
 * per second and one at the end.
 */
import { ArchipelagoError, type Clock, pause, type Timer } from '../../base/index.ts';
import { printDiagnostic } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { visible } from '../../terminal/text.ts';

const EVERY_MS = 1_000;
const NOTICE_MS = 30_000;
const POLL_MS = 500;
const UPDATES_A_SECOND = 8;
/** Window over which throughput is averaged, so that a stall becomes visible. */
const RATE_SECONDS = 10;

export type ProgressForm = 'bar' | 'json' | 'none';

export interface ProgressDisplay {
  /** `totalBytes` is null if the total is unknown. `waiting` is the cause of an outage of a backup target. */
  update(doneBytes: number, totalBytes: number | null, waiting?: string): void;
  stop(): void;
}

interface State {
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  readonly bytesPerSecond: number;
  /** Null if there is no estimate. */
  readonly secondsLeft: number | null;
  readonly waiting: string | undefined;
}

interface Display {
  show(state: State): void;
  stop(state: State): void;
}

/** `formatAmount` is for work that is not measured in bytes. */
export function progressOf(
  title: string,
  clock: Clock,
  form: ProgressForm,
  formatAmount: (amount: number) => string = formatSize,
): ProgressDisplay {
  if (form === 'none') return { update() {}, stop() {} };
  const notify = form === 'bar' ? outageNotices(clock) : null;
  if (notify && !process.stderr.isTTY) return { update: (_done, _total, waiting) => notify(waiting), stop() {} };
  const display = form === 'json' ? lines() : bar(visible(title), formatAmount);
  const samples = [{ atMs: clock.nowMs(), doneBytes: 0 }];
  let latest = { doneBytes: 0, totalBytes: null as number | null, waiting: undefined as string | undefined };
  const state = (): State => {
    const { doneBytes, totalBytes, waiting } = latest;
    const first = samples[0]!;
    const bytesPerSecond = Math.round(((doneBytes - first.doneBytes) * 1000) / Math.max(1, clock.nowMs() - first.atMs));
    const leftBytes = totalBytes === null ? null : Math.max(0, totalBytes - doneBytes);
    const secondsLeft =
      leftBytes === 0 ? 0 : leftBytes === null || bytesPerSecond === 0 ? null : Math.ceil(leftBytes / bytesPerSecond);
    return { doneBytes, totalBytes, bytesPerSecond, secondsLeft, waiting };
  };
  const tick = () => {
    display.show(state());
    samples.push({ atMs: clock.nowMs(), doneBytes: latest.doneBytes });
    if (samples.length > RATE_SECONDS) samples.shift();
    timer = clock.setTimer(EVERY_MS, tick);
  };
  let timer: Timer = clock.setTimer(EVERY_MS, tick);
  return {
    update(doneBytes, totalBytes, waiting) {
      latest = { doneBytes, totalBytes, waiting };
      notify?.(waiting);
    },
    stop() {
      timer.cancel();
      display.stop(state());
    },
  };
}

/** Shows a bar while a node runs a job. `poll` returns null while the job reports no progress. */
export async function withProgress<View>(
  title: string,
  { clock, asJson, options = {} }: { readonly clock: Clock; readonly asJson: boolean; readonly options?: object },
  work: Promise<View>,
  poll: () => Promise<{ readonly done: number; readonly total: number | null; readonly waiting?: string } | null>,
  formatAmount?: (amount: number) => string,
): Promise<View> {
  const form = 'progress' in options && options.progress === 'json' ? 'json' : asJson ? 'none' : 'bar';
  const progress = progressOf(title, clock, form, formatAmount);
  let isRunning = form === 'json' || (form === 'bar' && process.stderr.isTTY);
  const follow = async () => {
    for (await pause(clock, POLL_MS); isRunning; await pause(clock, POLL_MS)) {
      // Ignore errors here: the main request reports a node failure.
      const view = await poll().catch(() => null);
      if (view !== null) progress.update(view.done, view.total, view.waiting);
    }
  };
  if (isRunning) void follow();
  try {
    return await work;
  } finally {
    isRunning = false;
    progress.stop();
  }
}

/** Also prints to a pipe, where a command would otherwise be silent for minutes. */
export function outageNotices(clock: Clock): (waiting: string | undefined) => void {
  let printedMs = Number.NEGATIVE_INFINITY;
  return (waiting) => {
    if (waiting === undefined || clock.nowMs() - printedMs < NOTICE_MS) return;
    printedMs = clock.nowMs();
    // Erases the bar, which its next update draws again.
    if (process.stderr.isTTY) process.stderr.write('\r\x1b[K');
    printDiagnostic(`warning: waiting for the target, and retrying: ${visible(waiting)}`, 'warn');
  };
}

function lines(): Display {
  const print = (progress: State) => void process.stderr.write(`${JSON.stringify({ progress })}\n`);
  return { show: print, stop: print };
}

function bar(title: string, formatAmount: (amount: number) => string): Display {
  let shown: { update(value: number, payload: object): void; setTotal(total: number): void; stop(): void } | null =
    null;
  let started = false;
  let stopped = false;
  const start = async () => {
    // Imported lazily: short operations never show a bar.
    const { Format, SingleBar, Presets } = (await import('cli-progress')).default;
    if (stopped) return;
    const withTotal = `${title} [{bar}] {percentage}% | {done} of {all} | {rate}/s | {left} left`;
    // Without a total, the bar would always be full.
    const withoutTotal = `${title} {done} | {rate}/s`;
    const format: typeof Format.Formatter = (options, state, payload) =>
      Format.Formatter({ ...options, format: payload.all === '?' ? withoutTotal : withTotal }, state, payload);
    const single = new SingleBar(
      { format, stream: process.stderr, clearOnComplete: true, fps: UPDATES_A_SECOND, hideCursor: true },
      Presets.shades_classic,
    );
    single.start(1, 0, { done: '0', all: '?', rate: '0', left: '?' });
    shown = single;
  };
  return {
    show({ doneBytes, totalBytes, bytesPerSecond, secondsLeft }) {
      if (!started) {
        started = true;
        void start();
      }
      shown?.setTotal(Math.max(totalBytes ?? doneBytes, 1));
      shown?.update(doneBytes, {
        done: formatAmount(doneBytes),
        all: totalBytes === null ? '?' : formatAmount(totalBytes),
        rate: formatAmount(bytesPerSecond),
        left: secondsLeft === null ? '?' : duration(secondsLeft),
      });
    },
    stop() {
      stopped = true;
      shown?.stop();
    },
  };
}

function duration(seconds: number): string {
  const minutes = Math.floor(seconds / 60);
  if (minutes === 0) return `${seconds}s`;
  return minutes < 60
    ? `${minutes}m${String(seconds % 60).padStart(2, '0')}s`
    : `${Math.floor(minutes / 60)}h${String(minutes % 60).padStart(2, '0')}m`;
}

/** Runs work that SIGINT, SIGTERM or SIGHUP aborts. The work cleans up, and the error names the signal. */
export async function interruptible<T>(what: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const stop = (signal: NodeJS.Signals) =>
    controller.abort(new ArchipelagoError('io-error', `${what} was stopped by ${signal}`));
  process.on('SIGINT', stop).on('SIGTERM', stop).on('SIGHUP', stop);
  try {
    return await work(controller.signal);
  } catch (error) {
    if (controller.signal.aborted) throw controller.signal.reason;
    throw error;
  } finally {
    process.removeListener('SIGINT', stop).removeListener('SIGTERM', stop).removeListener('SIGHUP', stop);
  }
}
