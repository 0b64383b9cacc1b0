/** Ages the volume: takes snapshots throughout the faults, and raises the feature level after the first few. */
import { LATEST_LEVEL } from '../../../../src/registry/index.ts';
import { LEVEL_BEFORE_EXTENTS } from '../../levels.ts';
import type { Nemesis } from './nemesis.ts';

const MEAN_INTERVAL_MS = 150;

export function startAging(nemesis: Nemesis): void {
  const { sim, random } = nemesis;
  const snapshotsBeforeUpgrade = random.below(4);
  /** The nodes with a request in flight. A restarted node has a new control process. */
  const busy = new WeakSet<object>();
  const turn = () => {
    nemesis.ask(sim.owner ?? nemesis.pick(), async (control) => {
      if (busy.has(control)) return;
      busy.add(control);
      const level = sim.snapshots.taken < snapshotsBeforeUpgrade ? LEVEL_BEFORE_EXTENTS : LATEST_LEVEL;
      try {
        if (control.registry.level < level) await control.propose<'raiseLevel'>({ type: 'raiseLevel', level });
        else await sim.snapshots.take(control);
      } finally {
        busy.delete(control);
      }
    });
    nemesis.later(2 * MEAN_INTERVAL_MS * random.unit(), turn);
  };
  turn();
}
