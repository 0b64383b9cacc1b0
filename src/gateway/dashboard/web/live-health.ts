/** The health that all pages show. It arrives with the cluster status, and expires unless the node renews it. */
import { computed, effect, signal } from '@preact/signals';
import { setTimer } from '../../web/clock.ts';
import { isVisible } from '../../web/visibility.ts';
import { summarizeHealth } from './health.ts';
import { cluster, connection, isLagging, load } from './stream.ts';

const STALE_MS = 15_000;

const assessment = computed(() => cluster.value?.health ?? null);
const hasExpired = signal(false);

/** The first status of a stream can already be old. Both times are those of the node. */
const isBehindLoad = computed(() => {
  const checkedAt = cluster.value?.health.checkedAt;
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
