/** Fault patterns in which the owner outlives its lease, and still reaches the store. */
import { FAULT_PATTERNS, type FaultPattern } from './fault-patterns.ts';
import type { Nemesis } from './nemesis.ts';
import type { SimNode } from './node.ts';

type Play = FaultPattern['play'];

function isolate(nemesis: Nemesis, node: SimNode, data: boolean): void {
  nemesis.counts.partitions++;
  for (const other of nemesis.others(node)) {
    nemesis.cut(node, other, { control: true, data });
    nemesis.cut(other, node, { control: true, data });
  }
}

/** No node has a majority. Then the others regain one, and take over from an owner whose store is slow. */
const majorityReturnsElsewhere: Play = (nemesis, { owner }) => {
  const { random, sim } = nemesis;
  for (const node of sim.nodes) isolate(nemesis, node, false);
  nemesis.later(1_200 + 800 * random.unit(), () => {
    nemesis.heal();
    isolate(nemesis, owner, random.chance(0.5));
    Object.assign(owner.storeConditions, { slowChance: nemesis.oneOf([0, 0.05, 0.3]), slowMs: 600 });
  });
};

/** The majority is lost around a handover, a snapshot or a crash of the owner's data process. */
const lostDuringOperation: Play = (nemesis, { owner, third }) => {
  const { random, sim } = nemesis;
  nemesis.oneOf([
    () => nemesis.ask(third, (control) => control.migrate(third.name)),
    () => nemesis.ask(third, (control) => sim.snapshots.take(control)),
    () => nemesis.later(2_000 * random.unit(), () => owner.killData()),
  ])();
  nemesis.later(150 * random.unit(), () => {
    for (const node of sim.nodes) isolate(nemesis, node, false);
  });
};

/** A lock is broken while its holder is being isolated, and the command's node may crash. */
const interruptedUnlock: Play = (nemesis, { owner, third }) => {
  const { random, sim } = nemesis;
  sim.holdsUsed = true;
  nemesis.ask(owner, (control) => control.lock());
  nemesis.later(300, () => {
    nemesis.counts.brokenLocks++;
    nemesis.ask(third, (control) => control.unlock(true));
    nemesis.later(40 * random.unit(), () => isolate(nemesis, owner, random.chance(0.5)));
    if (random.chance(0.5)) nemesis.later(100 * random.unit(), () => nemesis.crash(third));
  });
};

const OWN_PATTERNS: readonly FaultPattern[] = [
  { play: majorityReturnsElsewhere, lastsMs: 5_500 },
  { play: lostDuringOperation, lastsMs: 3_000 },
  { play: interruptedUnlock, lastsMs: 4_500 },
];

/** Odd seeds have the patterns above. Even seeds repeat the general ones, with hot regions and seals. */
export const MAJORITY_PATTERNS = FAULT_PATTERNS.flatMap((general, place) => [
  general,
  OWN_PATTERNS[place % OWN_PATTERNS.length]!,
]);
