/** Loads data for a view, again after each change that the page makes, and when the user returns to the tab. */
import { signal } from '@preact/signals';
import { type RefreshOptions, type Resource, useRefreshed } from '../../web/resource.ts';
import { isVisible } from '../../web/visibility.ts';

const changes = signal(0);
isVisible.subscribe(notifyChange);

/** Reloads every view. A burst of calls causes few requests. */
export function notifyChange(): void {
  changes.value++;
}

export function useResource<Data>(
  fetch: (signal: AbortSignal) => Promise<Data>,
  inputs: readonly unknown[],
  options: RefreshOptions = {},
): Resource<Data> {
  return useRefreshed(fetch, inputs, options, (demand) => changes.subscribe(demand));
}
