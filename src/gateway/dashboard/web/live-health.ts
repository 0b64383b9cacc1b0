/** The health that all pages show. It arrives with the cluster status, and expires unless the node renews it. */
import { computed, effect, signal } from '@preact/signals';
import type { AdminRequest } from '../../../api/client/client.ts';
import { healthOf } from '../../../api/client/health.ts';
import type { HealthView } from '../../../api/health/health.ts';
import { api } from './api.ts';
import { nowMs, setTimer } from './clock.ts';
import { summarizeHealth } from './health.ts';
import { Refresher } from './refresher.ts';
import { cluster, connection, isLagging, load } from './stream.ts';
import { isVisible } from './visibility.ts';

const STALE_MS = 15_000;
/** The sum of these two must stay below `STALE_MS`. */
const GATHER_EVERY_MS = 5000;
const GATHER_TIMEOUT_MS = 5000;

/** A node before version 0.5.0 sends no assessment, so the page gathers the facts and applies the same rules. */
const gathered = signal<HealthView | null>(null);
const assessment = computed(() => cluster.value?.health ?? gathered.value);
const hasExpired = signal(false);

/** The first status of a stream can already be old. Both times are those of the node. */
const isBehindLoad = computed(() => {
  const checkedAt = cluster.value?.health?.checkedAt;
  return (
    checkedAt !== undefined && load.value !== null && Date.parse(load.value.time) - Date.parse(checkedAt) > STALE_MS
  );
});
const isStale = computed(() => hasExpired.value || (connection.value === 'live' && isBehindLoad.value));

/** Unless this is true, `cluster` holds only the last known state. */
export const isStatusCurrent = computed(() => connection.value === 'live' && !isStale.value);

export const health = computed(() =>
  summarizeHealth({
    connection: connection.value,
    isLagging: isLagging.value,
    isStale: isStale.value,
    cluster: cluster.value,
    assessment: assessment.value,
  }),
);

/** Keeps `health` current until the returned function is called. */
export function watchHealth(): () => void {
  const stops = [expireAssessments(), gatherFromOlderNode()];
  return () => {
    for (const stop of stops) stop();
  };
}

function expireAssessments(): () => void {
  // Each change of this value restarts the timer. A hidden tab has no stream, and thus no timer.
  const renewal = computed(() => isVisible.value && (assessment.value?.checkedAt ?? 'none'));
  return effect(() => {
    hasExpired.value = false;
    if (renewal.value === false) return undefined;
    return setTimer(STALE_MS, () => {
      hasExpired.value = true;
    });
  });
}

function gatherFromOlderNode(): () => void {
  // Each change of this value discards the assessment, which must not outlive a node or the quorum.
  const members = computed(() => {
    const view = cluster.value;
    if (connection.value !== 'live' || view === null || view.health !== undefined) return null;
    return [view.quorum, ...view.nodes.map(({ up }) => up)].join();
  });
  const publish = (view: HealthView | null) => {
    gathered.value = view;
  };
  return effect(() => {
    publish(null);
    if (members.value === null) return undefined;
    const refresher = new Refresher({
      fetch: gather,
      onData: publish,
      onError: () => publish(null),
      nowMs,
      setTimer,
      isActive: () => true,
      everyMs: GATHER_EVERY_MS,
    });
    refresher.demand();
    return () => refresher.stop();
  });
}

function gather(stopped: AbortSignal): Promise<HealthView> {
  const timeout = new AbortController();
  const cancelTimer = setTimer(GATHER_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([stopped, timeout.signal]);
  const request = (id: Parameters<typeof api>[0]): Promise<unknown> => api(id, {}, signal);
  return healthOf(cluster.peek()!, request as AdminRequest, nowMs()).finally(cancelTimer);
}
