/** The faults and admin requests of the `writers` scenario. Each run draws some of them. */
import type { Prng } from '../../../src/base/index.ts';
import { type Command, LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import type { ClusterNemesis, WeightedMove } from '../ownership/randomized/cluster-nemesis.ts';
import { CLUSTER_MOVES } from '../ownership/randomized/moves.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import type { WritersSimulation } from './simulation.ts';

export type Nemesis = ClusterNemesis<WritersSimulation>;
type Move = (nemesis: Nemesis) => void;

/** Proposes a command for the volume at a random node. */
function propose(nemesis: Nemesis, commandFor: (record: VolumeRecord) => Command, then?: () => void): void {
  nemesis.ask(nemesis.pick(), async (control) => control.propose(commandFor(await control.find())), then);
}

const losePower: Move = (nemesis) => {
  nemesis.counts.powerFailures++;
  nemesis.sim.losePower(() => 500 * nemesis.random.unit());
};

/** Cuts all control links. The owner continues to serve. */
const loseQuorum: Move = (nemesis) => {
  const { sim, random } = nemesis;
  sim.counts.lostQuorums++;
  for (const node of sim.nodes)
    for (const other of nemesis.others(node)) nemesis.cut(node, other, { control: true, data: false });
  nemesis.later(1_000 + 3_000 * random.unit(), () => nemesis.heal());
};

const fillStore: Move = (nemesis) => {
  const { sim, random } = nemesis;
  if (sim.disk.isFull) return;
  sim.counts.fullStores++;
  sim.wasFull = true;
  sim.disk.isFull = true;
  nemesis.later(nemesis.oneOf([500, 2_000, 12_000]) * random.unit(), () => {
    sim.disk.isFull = false;
  });
};

const loseConnections: Move = (nemesis) => {
  nemesis.sim.counts.lostConnections++;
  for (const guest of nemesis.sim.guests.running) if (nemesis.random.chance(0.7)) guest.loseConnections();
};

const handOver: Move = (nemesis) => {
  const to = nemesis.pick().name;
  nemesis.ask(
    nemesis.pick(),
    (control) => control.migrate(to),
    () => nemesis.counts.migrations++,
  );
};

const checkpoint: Move = ({ sim }) => {
  const { owner } = sim;
  owner?.dataHost.in(0, () => {
    const record = owner.data?.volumes.catalog.find('v');
    if (record == null) return;
    owner.data?.volumes.root(record.id).then(
      () => {
        sim.counts.checkpoints++;
        sim.reached('checkpoint', owner);
      },
      // The volume has moved, or the store is full.
      () => undefined,
    );
  });
};

const snapshot: Move = (nemesis) => {
  const name = `s${++nemesis.counts.snapshots}`;
  nemesis.ask(
    nemesis.pick(),
    (control) => control.snapshot(name),
    () => nemesis.sim.snapshots.push(name),
  );
};

const throttle: Move = (nemesis) => {
  const limit = (iops: number, then?: () => void) =>
    propose(nemesis, ({ id }) => ({ type: 'limit', id, iops, bandwidth: null, burstSeconds: null }), then);
  limit(nemesis.oneOf([10, 40]), () => nemesis.sim.counts.throttles++);
  nemesis.later(2_000 * nemesis.random.unit(), () => limit(0));
};

const disconnect: Move = (nemesis) =>
  propose(
    nemesis,
    ({ id }) => ({ type: 'disconnect', id, client: null }),
    () => nemesis.sim.counts.disconnects++,
  );

/** Reverts the volume under guests that have lost their connections, and return afterwards. */
const revert: Move = (nemesis) => {
  const { sim } = nemesis;
  const name = sim.snapshots.at(-1);
  if (name === undefined) return snapshot(nemesis);
  sim.reconnectFromMs = sim.scheduler.nowMs + 500;
  for (const guest of sim.guests.running) guest.loseConnections();
  nemesis.later(100, () =>
    nemesis.ask(
      nemesis.pick(),
      (control) => control.revert(name),
      () => nemesis.counts.reverts++,
    ),
  );
};

const share: Move = (nemesis) => {
  const set = (manyWriters: boolean, then?: () => void) =>
    propose(nemesis, ({ id }) => ({ type: 'setWriters', id, manyWriters }), then);
  set(true, () => nemesis.sim.counts.sharings++);
  nemesis.later(1_500 * nemesis.random.unit(), () => set(false));
};

/** Finishes the upgrade of a run that has started at the floor. */
export function upgrade(nemesis: Nemesis): void {
  if (nemesis.sim.nodes.some(({ control }) => control?.registry.level === LATEST_LEVEL)) return;
  propose(
    nemesis,
    () => ({ type: 'raiseLevel', level: LATEST_LEVEL }),
    () => nemesis.sim.counts.upgrades++,
  );
  nemesis.later(1_000, () => upgrade(nemesis));
}

/** Makes a move right after a step of the protocol, at whose node its state is most likely still volatile. */
export function strike(nemesis: Nemesis, node: SimNode): void {
  const killData: Move = () => {
    nemesis.counts.dataDeaths++;
    node.killData();
  };
  const move = nemesis.oneOf([killData, killData, killData, losePower, handOver, checkpoint, loseConnections]);
  nemesis.later(30 * nemesis.random.unit() ** 2, () => move(nemesis));
}

const OWN_MOVES = [losePower, loseQuorum, fillStore, loseConnections, handOver, checkpoint, snapshot, throttle];
/** These excuse refusals, or suspend the rule. */
const RARE_MOVES = [disconnect, revert, share];

export function drawMoves(random: Prng): WeightedMove<Nemesis>[] {
  const some = (moves: readonly Move[], chance: number) =>
    moves.filter(() => random.chance(chance)).map((move) => ({ move, weight: 1 + random.below(3) }));
  const drawn = [...some(Object.values(CLUSTER_MOVES), 0.25), ...some(OWN_MOVES, 0.35), ...some(RARE_MOVES, 0.2)];
  return [...drawn, { move: CLUSTER_MOVES.heal, weight: 1 + (drawn.length >> 1) }];
}
