/** The position in the application. It is the fragment of the URL, as in `#/volumes?search=web`. */
import { computed, signal } from '@preact/signals';

const fragment = signal(location.hash);
addEventListener('hashchange', () => {
  fragment.value = location.hash;
});

export const path = computed(() => /^#(\/[^?]*)/.exec(fragment.value)?.[1]?.replace(/(.)\/$/, '$1') ?? '/');
export const query = computed(() => new URLSearchParams(/\?(.*)/.exec(fragment.value)?.[1] ?? ''));

/** Opens a path such as `/volumes/7`. */
export function navigate(target: string): void {
  location.hash = target;
}

/** Changes parameters of the current page without adding to the history. Null or an empty text removes one. */
export function setQuery(changes: Record<string, string | null>): void {
  const parameters = new URLSearchParams(query.peek());
  for (const [name, value] of Object.entries(changes)) {
    if (value) parameters.set(name, value);
    else parameters.delete(name);
  }
  replaceFragment(parameters.size === 0 ? path.peek() : `${path.peek()}?${parameters}`);
}

export function replaceFragment(target: string): void {
  history.replaceState(null, '', `#${target}`);
  fragment.value = location.hash;
}

/** Returns the values of the pattern's `:name` segments, or null if the path does not match. */
export function matchPath(pattern: string, actual: string): Record<string, string> | null {
  const match = new RegExp(`^${pattern.replace(/:(\w+)/g, '(?<$1>[\\w.~-]+)')}$`).exec(actual);
  return match && { ...match.groups };
}
