/**
 * The faults that the nemesis can inject. Some runs draw a broad mix, and others one theme at a high rate, because many
 * bugs show only if a fault repeats before the group has recovered.
 */
import { ArchipelagoError, type Prng } from '../../../src/base/index.ts';
import type { WriteKind } from './disk.ts';
import { lateSnapshot, lateVotes, olderTerm, rivals } from './fault-patterns.ts';
import type { Nemesis } from './nemesis.ts';

export type Move = (nemesis: Nemesis) => void;

export interface WeightedMove {
  readonly move: Move;
  readonly weight: number;
}

const FRAME_KINDS = [
  'vote',
  'voteReply',
  'voteReply',
  'preVote',
  'preVoteReply',
  'append',
  'append',
  'appendReply',
  'appendReply',
  'heartbeat',
  'heartbeatReply',
  'propose',
  'propose',
  'readIndex',
  'readIndexReply',
  'timeoutNow',
  'chunk',
  'chunkReply',
] as const;
const WRITE_KINDS: readonly WriteKind[] = [
  'vote',
  'append',
  'overwrite',
  'overwrite',
  'state',
  'compaction',
  'installation',
];

const heal: Move = ({ sim, isPatternRunning }) => {
  if (isPatternRunning) return;
  sim.network.heal();
  if (sim.network.troubles.size > 1) sim.network.troubles.clear();
};

const crash: Move = (nemesis) => nemesis.crash(nemesis.pick(), nemesis.downMs());

const crashLeader: Move = (nemesis) => {
  const leader = nemesis.leader();
  if (leader !== null) nemesis.crash(leader, nemesis.downMs());
};

/** Crashes several voters and restarts them quickly, so that they receive the same requests again. */
const crashVoters: Move = (nemesis) => {
  for (const id of nemesis.sim.initialVoters)
    if (nemesis.random.chance(0.6)) nemesis.crash(id, nemesis.random.unit() * 200);
};

const crashAll: Move = (nemesis) => {
  nemesis.counts.restartsOfAll++;
  for (const id of nemesis.sim.ids) nemesis.crash(id, nemesis.downMs());
};

/** Crashes a member right after it sends a frame, when the state that the frame implies may not be durable. */
const crashAfterSending: Move = (nemesis) => {
  const kind = nemesis.oneOf(FRAME_KINDS);
  const spring = (id: string) => {
    nemesis.later(0, () => {
      nemesis.counts.crashesAfterSending++;
      nemesis.crash(id, nemesis.downMs());
    });
    return true;
  };
  nemesis.trap({ on: 'sent', kind, spring }, 3_000);
};

/** Crashes a member during or just after a disk write of one kind. */
const crashAtWrite: Move = (nemesis) => {
  const { random } = nemesis;
  const on = random.chance(0.4) ? 'writes' : 'written';
  const spring = (id: string) => {
    nemesis.later(random.chance(0.5) ? 0 : random.unit() * 20, () => {
      nemesis.counts.crashesAtWrites++;
      nemesis.crash(id, nemesis.downMs());
    });
    return true;
  };
  nemesis.trap({ on, kind: nemesis.oneOf(WRITE_KINDS), spring }, 3_000);
};

const partition: Move = (nemesis) => {
  nemesis.counts.partitions++;
  nemesis.sim.network.heal();
  const ids = nemesis.shuffled();
  const at = 1 + nemesis.random.below(Math.max(1, ids.length - 1));
  nemesis.cutBetween(ids.slice(0, at), ids.slice(at));
};

const isolateLeader: Move = (nemesis) => {
  const leader = nemesis.leader();
  if (leader === null) return;
  nemesis.counts.partitions++;
  nemesis.cutBetween([leader], nemesis.others(leader));
};

const isolateSomeone: Move = (nemesis) => {
  nemesis.counts.partitions++;
  const id = nemesis.pick();
  nemesis.cutBetween([id], nemesis.others(id));
};

/** Cuts the leader's outbound links, while delayed responses still reach it. */
const muteLeader: Move = (nemesis) => {
  const { sim, random } = nemesis;
  const leader = nemesis.leader();
  if (leader === null) return;
  nemesis.counts.oneWayPartitions++;
  const delayMs = random.unit() * 3_500;
  const untilMs = random.unit() * 500;
  for (const id of nemesis.others(leader)) {
    sim.network.slowLink(id, leader, delayMs);
    // The requests whose responses will be late still get through.
    nemesis.later(untilMs, () => sim.network.cutLink(leader, id));
  }
};

const oneWay: Move = (nemesis) => {
  nemesis.counts.oneWayPartitions++;
  const [deaf = '', ...others] = nemesis.shuffled();
  for (const other of others) if (nemesis.random.chance(0.7)) nemesis.sim.network.cutLink(other, deaf);
};

/** Splits the group into two halves that only one member connects. */
const bridge: Move = (nemesis) => {
  nemesis.counts.bridgePartitions++;
  nemesis.sim.network.heal();
  const [, ...others] = nemesis.shuffled();
  const at = others.length >> 1;
  nemesis.cutBetween(others.slice(0, at), others.slice(at));
};

/** Delays a member's inbound traffic, outbound traffic or both. */
const lag: Move = (nemesis) => {
  const { sim, random } = nemesis;
  nemesis.counts.lags++;
  const id = nemesis.pick();
  const [inMs, outMs] = nemesis
    .oneOf([
      [1, 0],
      [0, 1],
      [1, 1],
    ] as const)
    .map((on) => on * random.unit() * 800) as [number, number];
  for (const other of nemesis.others(id)) {
    sim.network.slowLink(other, id, inMs);
    sim.network.slowLink(id, other, outMs);
  }
};

const pause: Move = (nemesis) => {
  nemesis.counts.pauses++;
  const id = nemesis.random.chance(0.5) ? nemesis.leader() : nemesis.pick();
  if (id !== null) nemesis.sim.host(id).pause(50 + nemesis.random.unit() * 3_000);
};

const slowDisk: Move = (nemesis) => {
  nemesis.counts.slowDisks++;
  const { conditions } = nemesis.sim.disk(nemesis.pick());
  conditions.slowChance = conditions.slowChance > 0 ? 0 : 0.3;
};

/** Slows all disk writes of a member for a while, and may isolate it so that the others continue without it. */
const stuckDisk: Move = (nemesis) => {
  const { sim, random } = nemesis;
  const id = random.chance(0.6) ? nemesis.leader() : nemesis.pick();
  if (id === null) return;
  nemesis.counts.stuckDisks++;
  const { conditions } = sim.disk(id);
  conditions.writeMs = 100 + random.unit() * 1_000;
  nemesis.later(300 + random.unit() * 2_000, () => {
    conditions.writeMs = sim.setting.diskMs;
  });
  if (random.chance(0.4)) nemesis.cutBetween([id], nemesis.others(id));
};

const failingDisk: Move = (nemesis) => {
  nemesis.counts.failingDisks++;
  const { conditions } = nemesis.sim.disk(nemesis.pick());
  conditions.errorChance = conditions.errorChance > 0 ? 0 : 0.02;
};

const badReads: Move = (nemesis) => {
  nemesis.counts.badReads++;
  const { conditions } = nemesis.sim.disk(nemesis.pick());
  conditions.readErrorChance = conditions.readErrorChance > 0 ? 0 : 0.2;
};

const badNetwork: Move = (nemesis) => {
  nemesis.counts.badNetworks++;
  const { random, sim } = nemesis;
  const sometimes = (atMost: number) => (random.chance(0.5) ? random.unit() * atMost : 0);
  sim.network.conditions = {
    loss: sometimes(0.2),
    duplication: sometimes(0.3),
    straggling: sometimes(0.3),
    delayMs: random.chance(0.2) ? 40 : sim.setting.networkMs,
  };
};

/** Delays, drops or replays the messages of one kind. */
const troubleMessages: Move = (nemesis) => {
  const { random, sim } = nemesis;
  nemesis.counts.troubledMessages++;
  const kind = nemesis.oneOf(FRAME_KINDS);
  const does = nemesis.oneOf(['delay', 'delay', 'lose', 'echo', 'echo'] as const);
  sim.network.troubles.set(kind, {
    does,
    chance: 0.2 + 0.8 * random.unit(),
    delayMs: random.chance(0.5) ? 300 : 3_000,
  });
  nemesis.later(500 + random.unit() * 3_000, () => sim.network.troubles.delete(kind));
};

/** Crashes or isolates each of the next few leaders right after its election. */
const ambush: Move = (nemesis) => {
  const { sim, random } = nemesis;
  let rounds = 1 + random.below(5);
  const reachMs = random.unit() * (4 * sim.setting.networkMs + 4 * sim.setting.diskMs);
  const spring = (id: string) => {
    nemesis.later(random.unit() * reachMs, () => {
      nemesis.counts.ambushes++;
      if (random.chance(0.7)) sim.network.heal();
      if (random.chance(0.3)) nemesis.crash(id, nemesis.downMs());
      else nemesis.cutBetween([id], nemesis.others(id));
    });
    return --rounds === 0;
  };
  nemesis.trap({ on: 'leads', kind: null, spring }, 8_000);
};

const transfer: Move = (nemesis) => {
  const leader = nemesis.leader();
  if (leader === null) return;
  nemesis.counts.transfers++;
  nemesis.sim.member(leader)?.node.transferLeadership(nemesis.pick());
};

const changeMembers: Move = (nemesis) => {
  const { sim, random } = nemesis;
  const { initialVoters } = sim;
  const ids = nemesis.shuffled();
  const voters = ids.slice(0, random.chance(0.7) ? initialVoters.length : 1 + random.below(ids.length));
  const learners = ids.filter((id) => !voters.includes(id) && random.chance(0.5));
  // Sends the change to every member in the leader role, including deposed leaders, as an operator might.
  for (const id of sim.ids) {
    const node = sim.member(id)?.node;
    if (node?.status().role !== 'leader') continue;
    try {
      node.changeMembers({ voters, learners });
      nemesis.counts.membershipChanges++;
    } catch (error) {
      // The leader may reject the change.
      if (!(error instanceof ArchipelagoError)) throw error;
    }
  }
};

/** Crashes or isolates the leader during a membership change. */
const changeAndLose: Move = (nemesis) => {
  changeMembers(nemesis);
  nemesis.later(nemesis.random.unit() * 100, () => (nemesis.random.chance(0.5) ? crashLeader : isolateLeader)(nemesis));
};

/** Requests a membership change right after an election. */
const changeAtElection: Move = (nemesis) => {
  nemesis.trap(
    {
      on: 'leads',
      kind: null,
      spring: () => {
        changeMembers(nemesis);
        return true;
      },
    },
    5_000,
  );
};

const weighted = (weights: ReadonlyMap<Move, number>): WeightedMove[] =>
  [...weights].map(([move, weight]) => ({ move, weight }));

/** The faults of a mixed run. Each is enabled at random. */
const ANYTHING: readonly Move[] = [
  crash,
  crashLeader,
  crashVoters,
  crashAll,
  crashAfterSending,
  crashAtWrite,
  partition,
  isolateLeader,
  isolateSomeone,
  muteLeader,
  oneWay,
  bridge,
  lag,
  pause,
  slowDisk,
  stuckDisk,
  failingDisk,
  badReads,
  badNetwork,
  troubleMessages,
  ambush,
  rivals,
  lateVotes,
  lateSnapshot,
  olderTerm,
  transfer,
  changeMembers,
  changeAndLose,
  changeAtElection,
];

const THEMES: readonly (readonly (readonly [Move, number])[])[] = [
  // Elections.
  [
    [rivals, 4],
    [lateVotes, 3],
    [crashVoters, 1],
    [crashLeader, 1],
    [isolateLeader, 1],
    [oneWay, 1],
    [troubleMessages, 2],
    [heal, 3],
  ],
  // Frequent leader changes.
  [
    [ambush, 4],
    [crashLeader, 1],
    [isolateLeader, 1],
    [heal, 3],
  ],
  // Stale leaders.
  [
    [isolateLeader, 1],
    [muteLeader, 2],
    [bridge, 1],
    [pause, 1],
    [heal, 3],
  ],
  // Lagging followers.
  [
    [crash, 1],
    [crashAtWrite, 2],
    [isolateLeader, 2],
    [isolateSomeone, 2],
    [lag, 2],
    [lateSnapshot, 2],
    [troubleMessages, 3],
    [heal, 4],
  ],
  // Delayed snapshots.
  [
    [lateSnapshot, 3],
    [heal, 1],
  ],
  // Entries of older terms.
  [[olderTerm, 1]],
  // High-latency members.
  [
    [lag, 4],
    [troubleMessages, 1],
    [heal, 1],
  ],
  // Membership changes.
  [
    [changeMembers, 3],
    [changeAndLose, 2],
    [changeAtElection, 2],
    [crash, 2],
    [crashAtWrite, 1],
    [isolateLeader, 1],
    [transfer, 1],
    [heal, 3],
  ],
  // Disks.
  [
    [crashAtWrite, 4],
    [crashAfterSending, 2],
    [stuckDisk, 2],
    [slowDisk, 1],
    [failingDisk, 1],
    [badReads, 1],
    [isolateLeader, 2],
    [heal, 3],
  ],
];

export function drawMoves(random: Prng): readonly WeightedMove[] {
  const theme = random.below(THEMES.length + 3);
  const moves = new Map(THEMES[theme] ?? []);
  if (moves.size > 0) return weighted(moves);
  let sum = 0;
  for (const move of ANYTHING) {
    if (!random.chance(0.4)) continue;
    const weight = 1 + random.below(3);
    moves.set(move, weight);
    sum += weight;
  }
  return weighted(moves.set(heal, 1 + Math.floor(sum / 4)));
}
