/** Values that outlive a page load and are shared by the tabs of one origin. */
import { type Signal, signal } from '@preact/signals';

/** Returns a signal that mirrors an item of `localStorage`; null stands for no item. */
export function storedSignal(key: string): Signal<string | null> {
  const value = signal<string | null>(null);
  const read = () =>
    withStorage((storage) => {
      value.value = storage.getItem(key);
    });
  read();
  value.subscribe((text) =>
    withStorage((storage) => (text === null ? storage.removeItem(key) : storage.setItem(key, text))),
  );
  addEventListener('storage', read);
  return value;
}

function withStorage(use: (storage: Storage) => void): void {
  try {
    use(localStorage);
  } catch {
    // The browser denies storage. The value then lasts as long as the page.
  }
}
