/** Loads data for a view, and keeps it current. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { nowMs, setTimer } from './clock.ts';
import { Refresher } from './refresher.ts';
import { isVisible } from './visibility.ts';

export interface Resource<Data> {
  /** Undefined until the first response. After a failed refresh it is the last known data. */
  data: Data | undefined;
  /** Null unless the latest request has failed. */
  error: unknown;
  /** The data belongs to earlier inputs; see `keepPrevious`. */
  isPrevious: boolean;
  /** Loads at once, for example after a change. Never rejects. */
  reload(): Promise<void>;
}

export interface RefreshOptions {
  /** Also refreshes at this interval, while the tab is visible. */
  everyMs?: number;
  /** Shows the data of the previous inputs until the new data arrives, as a search should. */
  keepPrevious?: boolean;
}

/**
 * Calls `fetch` whenever `subscribe` demands it, which it must also do at once. A change of `inputs` starts again.
 * `subscribe` returns a function that ends the subscription.
 */
export function useRefreshed<Data>(
  fetch: (signal: AbortSignal) => Promise<Data>,
  inputs: readonly unknown[],
  options: RefreshOptions,
  subscribe: (demand: () => void) => () => void,
): Resource<Data> {
  const latest = useRef(fetch);
  latest.current = fetch;
  const shown = useRef<Data | undefined>(undefined);
  const { state, refresher } = useMemo(() => {
    const data = options.keepPrevious ? shown.current : undefined;
    const state = signal({ data, error: null as unknown, isPrevious: data !== undefined });
    const refresher = new Refresher<Data>({
      fetch: (signal) => latest.current(signal),
      onData: (data) => {
        state.value = { data, error: null, isPrevious: false };
      },
      onError: (error) => {
        state.value = { data: state.value.isPrevious ? undefined : state.value.data, error, isPrevious: false };
      },
      nowMs,
      setTimer,
      isActive: () => isVisible.peek(),
      everyMs: options.everyMs,
    });
    return { state, refresher };
  }, inputs);

  useLayoutEffect(() => {
    const unsubscribe = subscribe(() => refresher.demand());
    return () => {
      unsubscribe();
      refresher.stop();
    };
  }, [refresher]);

  shown.current = state.value.data;
  return { ...state.value, reload: () => refresher.reload() };
}
