/** Values that outlive a page load. The tabs of one origin share those in `localStorage`. */
import { type Signal, signal } from '@preact/signals';

type Area = 'localStorage' | 'sessionStorage';

/** Returns a signal that mirrors a stored item; null stands for no item. */
export function storedSignal(key: string, area: Area = 'localStorage'): Signal<string | null> {
  const value = signal<string | null>(null);
  const read = () =>
    withStorage(area, (storage) => {
      value.value = storage.getItem(key);
    });
  read();
  value.subscribe((text) =>
    withStorage(area, (storage) => (text === null ? storage.removeItem(key) : storage.setItem(key, text))),
  );
  addEventListener('storage', read);
  return value;
}

function withStorage(area: Area, use: (storage: Storage) => void): void {
  try {
    use(window[area]);
  } catch {
    // The browser denies storage. The value then lasts as long as the page.
  }
}
