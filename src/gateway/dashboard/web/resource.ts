/** Loads data for a view, and keeps it current with the event stream. */
import { useRef } from 'preact/hooks';
import { type RefreshOptions, type Resource, useRefreshed } from '../../web/resource.ts';
import { generation, onEvent } from './stream.ts';
import type { EventView } from './views.ts';

export type { Resource };

interface ResourceOptions extends RefreshOptions {
  /** Selects the events that outdate the data: a prefix of their type, such as `volume.`, or a predicate. */
  refreshOn?: string | ((event: EventView) => boolean);
}

/** Calls `fetch` at first, when `inputs` change, on matching events, and after a cut of the stream. */
export function useResource<Data>(
  fetch: (signal: AbortSignal) => Promise<Data>,
  inputs: readonly unknown[],
  options: ResourceOptions = {},
): Resource<Data> {
  const latest = useRef(options);
  latest.current = options;
  return useRefreshed(fetch, inputs, options, (demand) => {
    // A subscription calls back at once, which starts the first request. A tab that becomes visible connects again.
    const unsubscribe = generation.subscribe(demand);
    const removeListener = onEvent((event) => {
      const { refreshOn } = latest.current;
      if (typeof refreshOn === 'string' ? event.type.startsWith(refreshOn) : refreshOn?.(event)) demand();
    });
    return () => {
      unsubscribe();
      removeListener();
    };
  });
}
