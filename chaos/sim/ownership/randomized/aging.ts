/** Ages the volume: takes snapshots throughout the faults. */
import type { Nemesis } from './nemesis.ts';

const MEAN_INTERVAL_MS = 150;

export function startAging(nemesis: Nemesis): void {
  const { sim, random } = nemesis;
  /** The nodes with a request in flight. A restarted node has a new control process. */
  const busy = new WeakSet<object>();
  const turn = () => {
    nemesis.ask(sim.owner ?? nemesis.pick(), async (control) => {
      if (busy.has(control)) return;
      busy.add(control);
      try {
        await sim.snapshots.take(control);
      } finally {
        busy.delete(control);
      }
    });
    nemesis.later(2 * MEAN_INTERVAL_MS * random.unit(), turn);
  };
  turn();
}
