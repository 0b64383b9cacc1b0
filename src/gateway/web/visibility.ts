/** Whether the tab is visible, and a coarse clock that runs only then. */
import { effect, signal } from '@preact/signals';
import { nowMs, setTimer } from './clock.ts';

const TICK_MS = 10_000;

export const isVisible = signal(!document.hidden);
document.addEventListener('visibilitychange', () => {
  isVisible.value = !document.hidden;
});

/** A view that reads this is rendered again every ten seconds, which keeps relative times current. */
export const tick = signal(nowMs());
effect(() => {
  if (!isVisible.value) return undefined;
  let cancel = () => {};
  const advance = () => {
    tick.value = nowMs();
    cancel = setTimer(TICK_MS, advance);
  };
  advance();
  return () => cancel();
});
