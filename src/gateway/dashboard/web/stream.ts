/** The tab's one event stream, and the live state that it feeds. A hidden tab has no stream. */
import { batch, effect, signal } from '@preact/signals';
import type { EventSourceMessage } from 'eventsource-parser';
import { nowMs, setTimer } from '../../web/clock.ts';
import { isVisible } from '../../web/visibility.ts';
import { api } from './api.ts';
import { follow } from './follow.ts';
import { addSample, MAX_EVENTS, mergeEvents, type Sample } from './history.ts';
import { errorOf, relative } from './http.ts';
import { OPERATIONS } from './operations.ts';
import { endSession, session, sessionHeaders } from './session.ts';
import type { AssessedCluster, EventView, JobList, LoadView, Rates } from './views.ts';

/** Events are published in batches, so that a burst causes few renders. */
const EVENT_BATCH_MS = 100;
/** Every second sample is rendered, because painting costs CPU time that a guest on the same host may need. */
const MIN_LOAD_PAUSE_MS = 1500;
const HISTORY_RETRY_MS = 5000;

/** Unless this is `live`, the other signals hold the last known state. */
export const connection = signal<'connecting' | 'live' | 'cut'>('connecting');
/** The time of the last message before the current cut, and the error of the last attempt to connect. */
export const lastCut = signal<{ sinceMs: number | null; error: unknown } | null>(null);
/** The node cannot confirm its state with a quorum, so events may be missing. */
export const isLagging = signal(false);
export const cluster = signal<AssessedCluster | null>(null);
export const jobs = signal<JobList | null>(null);
/** Null while the stream is cut, because rates are only true for a moment. */
export const load = signal<LoadView | null>(null);
export const loadHistory = signal<readonly Sample<Rates>[]>([]);
/** The latest events, newest first; null until the history is loaded. */
export const events = signal<readonly EventView[] | null>(null);
/** Increases whenever data that a page has loaded may be out of date: on each connection, and on `reset`. */
export const generation = signal(0);

const listeners = new Set<(event: EventView) => void>();
let lastEventId: string | null = null;
let lastMessageMs: number | null = null;
let pending: EventView[] = [];
let samples: readonly Sample<Rates>[] = [];
let hasHistory = false;
let historyRequest = new AbortController();

/** Calls the listener for each new event, in order. Returns a function that removes it. */
export function onEvent(listener: (event: EventView) => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Keeps a stream open whenever the tab is visible and signed in. */
export function startStream(): void {
  session.subscribe(clearState);
  effect(() => {
    const secret = session.value?.secret;
    if (secret === undefined || !isVisible.value) return undefined;
    const stop = follow({ open: (signal) => open(secret, signal), setTimer, onOpen, onId, onMessage, onCut });
    return () => {
      stop();
      historyRequest.abort();
      connection.value = 'connecting';
      load.value = null;
    };
  });
}

async function open(secret: string, signal: AbortSignal): Promise<ReadableStream<Uint8Array>> {
  const headers = { ...sessionHeaders(secret), ...(lastEventId !== null && { 'last-event-id': lastEventId }) };
  const options = { headers, signal, cache: 'no-store', credentials: 'same-origin' } as const;
  const path = OPERATIONS.followEvents.route.split(' ')[1];
  const response = await fetch(relative(`${path}?include=load,jobs,cluster`), options);
  if (response.status === 401) endSession(secret);
  if (!response.ok) throw await errorOf(response);
  return response.body!;
}

function onOpen(): void {
  isLagging.value = false;
  if (!hasHistory) loadEventHistory();
  generation.value++;
}

function onCut(error: unknown): void {
  historyRequest.abort();
  batch(() => {
    connection.value = 'cut';
    lastCut.value = { sinceMs: lastMessageMs, error };
    load.value = null;
  });
}

function onId(id: string): void {
  lastEventId = id;
}

function onMessage({ event: name, data }: EventSourceMessage): void {
  lastMessageMs = nowMs();
  if (name === 'cluster') receiveCluster(JSON.parse(data));
  else if (name === 'load') receiveLoad(JSON.parse(data));
  else if (name === 'jobs') jobs.value = JSON.parse(data);
  else if (name === 'reset') reset();
  else if (name === 'stale' || name === 'live') isLagging.value = name === 'stale';
  else if (name === undefined) receiveEvent(JSON.parse(data));
}

/** The stream counts as live only from its first cluster status, so that an old status is never shown as current. */
function receiveCluster(view: AssessedCluster): void {
  batch(() => {
    cluster.value = view;
    connection.value = 'live';
    lastCut.value = null;
  });
}

function receiveLoad(view: LoadView): void {
  const timeMs = nowMs();
  samples = addSample(
    samples,
    timeMs,
    view.nodes.length === 0 ? null : view.total,
    view.nodes.length + view.missing.length,
  );
  const shownMs = loadHistory.value.at(-1)?.timeMs ?? 0;
  if (load.value !== null && Math.abs(timeMs - shownMs) < MIN_LOAD_PAUSE_MS) return;
  batch(() => {
    load.value = view;
    loadHistory.value = samples;
  });
}

function receiveEvent(event: EventView): void {
  if (pending.push(event) === 1) setTimer(EVENT_BATCH_MS, publishEvents);
  if (pending.length >= MAX_EVENTS) publishEvents();
}

function publishEvents(): void {
  const added = pending;
  pending = [];
  if (added.length === 0) return;
  batch(() => {
    events.value = mergeEvents(events.value ?? [], added);
    for (const event of added) for (const listener of listeners) listener(event);
  });
}

/** The node cannot resume at our position. After a recovery, ids may even repeat. */
function reset(): void {
  clearEvents();
  loadEventHistory();
  generation.value++;
}

function loadEventHistory(): void {
  historyRequest.abort();
  historyRequest = new AbortController();
  const { signal } = historyRequest;
  Promise.all(
    [true, false].map((skipRoutine) => api('listEvents', { query: { limit: 100, skipRoutine } }, signal)),
  ).then(
    (pages) => {
      if (signal.aborted) return;
      hasHistory = true;
      events.value = mergeEvents(
        events.value ?? [],
        pages.flatMap((page) => page.events),
      );
    },
    () => setTimer(HISTORY_RETRY_MS, () => signal.aborted || loadEventHistory()),
  );
}

function clearEvents(): void {
  pending = [];
  hasHistory = false;
  events.value = null;
}

/** The next session may have another role, and must not see what this one has loaded. */
function clearState(): void {
  batch(() => {
    clearEvents();
    lastEventId = null;
    lastMessageMs = null;
    cluster.value = null;
    jobs.value = null;
    samples = [];
    loadHistory.value = samples;
    lastCut.value = null;
  });
}
