/** The faults that the nemesis can inject. Each run draws either a broad mix of them, or one theme at a high rate. */
import type { Prng } from '../../../../src/base/index.ts';
import type { ClusterNemesis, WeightedMove } from './cluster-nemesis.ts';
import type { Nemesis } from './nemesis.ts';
import type { SimNode } from './node.ts';
import type { Setting } from './setting.ts';

export type Move = (nemesis: Nemesis) => void;

/** A move that needs no guests. */
type ClusterMove = (nemesis: ClusterNemesis) => void;

/** The kinds of control frames that affect leases and ownership. */
const FRAME_KINDS = [
  'heartbeat',
  'heartbeat',
  'heartbeat answer',
  'heartbeat answer',
  'append',
  'appendReply',
  'propose',
  'readIndex',
  'readIndexReply',
];

const heal: ClusterMove = (nemesis) => {
  nemesis.heal();
  nemesis.sim.network.troubles.clear();
};

const crash: ClusterMove = (nemesis) => nemesis.crash(nemesis.target());

const crashLeader: ClusterMove = (nemesis) => {
  const { leader } = nemesis.sim;
  if (leader !== null) nemesis.crash(leader);
};

/** Kills the data process. Its guests survive. */
const killData: ClusterMove = (nemesis) => {
  nemesis.counts.dataDeaths++;
  nemesis.target().killData();
};

const losePower: Move = (nemesis) => {
  nemesis.counts.powerFailures++;
  const downMs = nemesis.random.unit() * 1_000;
  nemesis.sim.losePower(() => downMs * nemesis.random.unit());
};

function pause(node: SimNode, ms: number): void {
  node.controlHost.pause(ms);
  node.dataHost.pause(ms);
}

const pauseNode: ClusterMove = (nemesis) => {
  nemesis.counts.pauses++;
  pause(nemesis.target(), nemesis.pauseMs());
};

/** Pauses only the data process. The control process detects it late or not at all. */
const pauseData: ClusterMove = (nemesis) => {
  nemesis.counts.dataPauses++;
  nemesis.target().dataHost.pause(nemesis.pauseMs());
};

const pauseControl: ClusterMove = (nemesis) => {
  nemesis.counts.controlPauses++;
  nemesis.target().controlHost.pause(nemesis.pauseMs());
};

const partition: ClusterMove = (nemesis) => {
  nemesis.counts.partitions++;
  nemesis.heal();
  const nodes = nemesis.shuffled();
  const at = 1 + nemesis.random.below(Math.max(1, nodes.length - 1));
  nemesis.cutBetween(nodes.slice(0, at), nodes.slice(at));
};

const isolate: ClusterMove = (nemesis) => {
  nemesis.counts.partitions++;
  const node = nemesis.target();
  nemesis.cutBetween([node], nemesis.others(node));
};

/** Cuts a node's inbound or outbound traffic. */
const oneWay: ClusterMove = (nemesis) => {
  nemesis.counts.oneWayPartitions++;
  const node = nemesis.target();
  const isDeaf = nemesis.random.chance(0.5);
  const layers = nemesis.layers();
  for (const other of nemesis.others(node))
    if (nemesis.random.chance(0.8)) nemesis.cut(isDeaf ? other : node, isDeaf ? node : other, layers);
};

/** Splits the cluster into two halves that only one node connects. */
const bridge: ClusterMove = (nemesis) => {
  nemesis.counts.bridgePartitions++;
  nemesis.heal();
  const [, ...others] = nemesis.shuffled();
  const at = others.length >> 1;
  nemesis.cutBetween(others.slice(0, at), others.slice(at));
};

/** Delays a node's inbound or outbound traffic. */
const lag: ClusterMove = (nemesis) => {
  const { random, sim } = nemesis;
  nemesis.counts.lags++;
  const node = nemesis.target();
  const layers = nemesis.layers();
  const isLateIn = random.chance(0.6);
  const isLateOut = !isLateIn || random.chance(0.5);
  const delayMs = random.unit() * 700;
  for (const other of nemesis.others(node)) {
    for (const [from, to, isLate] of [
      [other, node, isLateIn],
      [node, other, isLateOut],
    ] as const) {
      if (!isLate) continue;
      if (layers.control) sim.network.slowLink(from.name, to.name, delayMs);
      if (layers.data) sim.pair(from.name, to.name).slow(from.name, delayMs);
    }
  }
};

const breakConnections: ClusterMove = (nemesis) => {
  nemesis.counts.brokenConnections++;
  for (const pair of nemesis.sim.everyPair) if (nemesis.random.chance(0.7)) pair.break();
};

const badNetwork: ClusterMove = (nemesis) => {
  nemesis.counts.badNetworks++;
  const { random, sim } = nemesis;
  const sometimes = (atMost: number) => (random.chance(0.5) ? random.unit() * atMost : 0);
  sim.network.conditions = {
    loss: sometimes(0.2),
    duplication: sometimes(0.3),
    straggling: sometimes(0.1),
    delayMs: random.chance(0.2) ? 40 : sim.setting.networkMs,
  };
};

/** Delays, drops or replays the messages of one kind. */
const troubleMessages: ClusterMove = (nemesis) => {
  const { random, sim } = nemesis;
  nemesis.counts.troubledMessages++;
  const kind = nemesis.oneOf(FRAME_KINDS);
  const does = nemesis.oneOf(['delay', 'delay', 'lose', 'echo'] as const);
  sim.network.troubles.set(kind, {
    does,
    chance: 0.2 + 0.8 * random.unit(),
    delayMs: random.chance(0.5) ? 400 : 2_000,
  });
  nemesis.later(500 + random.unit() * 3_000, () => sim.network.troubles.delete(kind));
};

const slowStore: ClusterMove = (nemesis) => {
  const { random } = nemesis;
  nemesis.counts.slowStores++;
  const { storeConditions } = nemesis.target();
  storeConditions.slowChance = nemesis.oneOf([0.02, 0.1, 0.5]);
  storeConditions.slowMs = nemesis.oneOf([100, 1_500, 4_000]);
  nemesis.later(500 + random.unit() * 3_000, () => {
    storeConditions.slowChance = 0;
  });
};

const storeErrors: Move = (nemesis) => {
  const { random, sim } = nemesis;
  nemesis.counts.storeErrors++;
  sim.storeFailed = true;
  Object.assign(sim.storeFaults, {
    noSpace: nemesis.oneOf([0, 0.02, 0.2]),
    ioError: nemesis.oneOf([0, 0, 0.01]),
    syncError: nemesis.oneOf([0, 0, 0.1]),
    ambiguousAppend: sim.setting.isAged ? 0.1 : 0,
  });
  for (const node of sim.nodes) node.applyStoreFaults();
  nemesis.later(200 + random.unit() * 1_500, () => {
    Object.assign(sim.storeFaults, { noSpace: 0, ioError: 0, syncError: 0, ambiguousAppend: 0 });
    for (const node of sim.nodes) node.applyStoreFaults();
  });
};

/** Slows a node's Raft log writes for a while, so it applies committed entries late. */
const slowLog: ClusterMove = (nemesis) => {
  nemesis.counts.slowLogs++;
  const { disk } = nemesis.target();
  disk.conditions.writeMs = 50 + nemesis.random.unit() * 500;
  nemesis.later(300 + nemesis.random.unit() * 2_000, () => {
    disk.conditions.writeMs = nemesis.sim.setting.logDiskMs;
  });
};

const changeLeader: ClusterMove = (nemesis) => {
  const { leader } = nemesis.sim;
  if (leader === null) return;
  nemesis.counts.leaderChanges++;
  leader.control?.raft.transferLeadership(nemesis.pick().name);
};

const migrate: Move = (nemesis) => {
  nemesis.counts.migrations++;
  const to = nemesis.pick().name;
  nemesis.ask(
    nemesis.pick(),
    (control) => control.migrate(to),
    () => {
      nemesis.sim.handovers++;
    },
  );
};

const drain: ClusterMove = (nemesis) => {
  nemesis.counts.drains++;
  const node = nemesis.target();
  const targets = nemesis.others(node).filter(({ data }) => data?.serving);
  nemesis.ask(node, (control) => control.drain(nemesis.random.chance(0.8) ? targets.map(({ name }) => name) : []));
};

const snapshot: Move = (nemesis) => {
  const { snapshots } = nemesis.sim;
  nemesis.counts.snapshots++;
  nemesis.ask(nemesis.pick(), (control) => snapshots.take(control));
  // Reads the snapshot soon, while a stale write may still be in flight.
  for (const laterMs of [100, 800])
    nemesis.later(laterMs * nemesis.random.unit() * 2, () => snapshots.look(nemesis.pick()));
};

const revert: Move = (nemesis) => {
  nemesis.counts.reverts++;
  nemesis.ask(nemesis.pick(), (control) => nemesis.sim.reverts.revert(control));
};

const openOrClose: Move = (nemesis) => {
  nemesis.counts.opens++;
  const { random, sim } = nemesis;
  sim.holdsUsed = true;
  const lot = random.below(4);
  nemesis.ask(nemesis.target(), (control) => (lot < 2 ? control.close() : control.open(lot === 2)));
};

const lock: Move = (nemesis) => {
  nemesis.counts.locks++;
  nemesis.sim.holdsUsed = true;
  const node = nemesis.target();
  nemesis.ask(node, (control) => control.lock());
  // Later, an administrator breaks the lock from any node, or the holder unlocks.
  nemesis.later(200 + nemesis.random.unit() * 3_000, () => {
    const isForced = nemesis.random.chance(0.7);
    if (isForced) nemesis.counts.brokenLocks++;
    nemesis.ask(isForced ? nemesis.pick() : node, (control) => control.unlock(isForced));
  });
};

const moveGuest: Move = (nemesis) => {
  nemesis.counts.guestMoves++;
  nemesis.oneOf(nemesis.sim.guests).move(nemesis.pick());
};

/** The moves that other scenarios share. */
export const CLUSTER_MOVES = {
  heal,
  crash,
  crashLeader,
  killData,
  pauseNode,
  pauseData,
  pauseControl,
  partition,
  isolate,
  oneWay,
  bridge,
  lag,
  breakConnections,
  badNetwork,
  troubleMessages,
  slowStore,
  slowLog,
  changeLeader,
  drain,
};

/** The faults of a mixed run. Each is enabled at random. */
const ANYTHING: readonly Move[] = [
  crash,
  crashLeader,
  killData,
  losePower,
  pauseNode,
  pauseData,
  pauseControl,
  partition,
  isolate,
  oneWay,
  bridge,
  lag,
  breakConnections,
  badNetwork,
  troubleMessages,
  slowStore,
  slowLog,
  changeLeader,
  migrate,
  drain,
  snapshot,
  openOrClose,
  lock,
  moveGuest,
];

const THEMES: readonly (readonly (readonly [Move, number])[])[] = [
  // Paused owners and takeovers.
  [
    [pauseNode, 4],
    [pauseData, 2],
    [slowStore, 3],
    [snapshot, 1],
  ],
  // Interrupted lease renewals.
  [
    [isolate, 3],
    [oneWay, 2],
    [lag, 1],
    [troubleMessages, 2],
    [heal, 4],
  ],
  // Leader changes.
  [
    [crashLeader, 2],
    [changeLeader, 3],
    [isolate, 1],
    [pauseControl, 2],
    [heal, 2],
  ],
  // Handovers with slow storage.
  [
    [migrate, 6],
    [drain, 1],
    [slowStore, 2],
    [slowLog, 1],
    [breakConnections, 1],
    [pauseNode, 1],
  ],
  // Power failures.
  [
    [losePower, 2],
    [migrate, 3],
    [killData, 2],
    [pauseNode, 1],
    [snapshot, 1],
  ],
  // Data process crashes under running guests.
  [
    [killData, 4],
    [crash, 1],
    [slowStore, 2],
    [moveGuest, 2],
  ],
  // Broken locks.
  [
    [lock, 4],
    [openOrClose, 2],
    [slowStore, 2],
    [slowLog, 2],
    [lag, 1],
    [moveGuest, 2],
    [heal, 1],
  ],
];

export function drawMoves(random: Prng, { storeErrors: fails, reverts }: Setting): readonly WeightedMove<Nemesis>[] {
  const moves = new Map(THEMES[random.below(THEMES.length + 4)] ?? []);
  if (moves.size === 0) {
    let sum = 0;
    for (const move of ANYTHING) {
      if (!random.chance(0.4)) continue;
      const weight = 1 + random.below(3);
      moves.set(move, weight);
      sum += weight;
    }
    moves.set(heal, 1 + Math.floor(sum / 4));
  }
  if (fails) moves.set(storeErrors, 1);
  if (reverts) moves.set(snapshot, 4).set(revert, 6);
  return [...moves].map(([move, weight]) => ({ move, weight }));
}
