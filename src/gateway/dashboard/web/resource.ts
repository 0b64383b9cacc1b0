/** Loads data for a view, and keeps it current. */
import { signal } from '@preact/signals';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { nowMs, setTimer } from './clock.ts';
import { Refresher } from './refresher.ts';
import { generation, onEvent } from './stream.ts';
import type { EventView } from './views.ts';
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

interface ResourceOptions {
  /** Selects the events that outdate the data: a prefix of their type, such as `volume.`, or a predicate. */
  refreshOn?: string | ((event: EventView) => boolean);
  /** Also refreshes at this interval, while the tab is visible. */
  everyMs?: number;
  /** Shows the data of the previous inputs until the new data arrives, as a search should. */
  keepPrevious?: boolean;
}

/** Calls `fetch` at first, when `inputs` change, on matching events, and after a cut of the stream. */
export function useResource<Data>(
  fetch: (signal: AbortSignal) => Promise<Data>,
  inputs: readonly unknown[],
  options: ResourceOptions = {},
): Resource<Data> {
  const latest = useRef({ fetch, options });
  latest.current = { fetch, options };
  const shown = useRef<Data | undefined>(undefined);
  const { state, refresher } = useMemo(() => {
    const data = options.keepPrevious ? shown.current : undefined;
    const state = signal({ data, error: null as unknown, isPrevious: data !== undefined });
    const refresher = new Refresher<Data>({
      fetch: (signal) => latest.current.fetch(signal),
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
    // A subscription calls back at once, which starts the first request. A tab that becomes visible connects again.
    const unsubscribe = generation.subscribe(() => refresher.demand());
    const removeListener = onEvent((event) => {
      const { refreshOn } = latest.current.options;
      if (typeof refreshOn === 'string' ? event.type.startsWith(refreshOn) : refreshOn?.(event)) refresher.demand();
    });
    return () => {
      unsubscribe();
      removeListener();
      refresher.stop();
    };
  }, [refresher]);

  shown.current = state.value.data;
  return { ...state.value, reload: () => refresher.reload() };
}
