/**
 * The optional `native/trim.c`, which returns free memory to the kernel. Loading the modules leaves free pages between
 * live allocations, in malloc's heaps and in V8's, and so does each burst of work.
 */
import { loadAddon } from './addon.ts';
import { installation } from './installation.ts';

export interface Trimmer {
  /** Returns malloc's free pages, on another thread. A worker must not call it, because its exit unloads the addon. */
  trimMalloc(): void;
  /** Starts an incremental garbage collection that compacts the caller's heap and returns its free pages. */
  compactHeap(): void;
}

export function loadTrimmer(): Trimmer | null {
  try {
    return loadAddon(installation().directory, 'src/base/native/trim.c', 'build/archipelago_trim.node');
  } catch {
    // The addon is missing, stale or does not load. The process only takes more memory.
    return null;
  }
}
