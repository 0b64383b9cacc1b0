/** Carries the load history across a reload of the tab. The nodes keep none. */
import { nowMs } from './clock.ts';
import { HISTORY_MS, type Sample } from './history.ts';
import type { Rates } from './views.ts';

const KEY = 'archipelago.samples';

export function saveSamples(samples: readonly Sample<Rates>[]): void {
  try {
    sessionStorage.setItem(KEY, JSON.stringify(samples));
  } catch {
    // The browser denies storage, so the charts will start empty.
  }
}

export function restoreSamples(): Sample<Rates>[] {
  try {
    const samples: Sample<Rates>[] = JSON.parse(sessionStorage.getItem(KEY) ?? '[]');
    return samples.filter(({ timeMs }) => timeMs > nowMs() - HISTORY_MS);
  } catch {
    // The browser denies storage, or the item is not ours.
    return [];
  }
}
