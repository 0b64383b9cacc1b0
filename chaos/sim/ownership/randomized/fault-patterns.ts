/**
 * Multi-step fault patterns. Each tests one unsafe assumption: that a lease is still valid, that a node is still the
 * leader, that the previous owner is dead, or that a write is durable. A run repeats one pattern.
 */
import type { Nemesis } from './nemesis.ts';
import type { SimNode } from './node.ts';
import type { GuestSetting } from './setting.ts';

/** The nodes that a fault pattern acts on. */
export interface Roles {
  readonly leader: SimNode;
  /** May be the same node as the leader. */
  readonly owner: SimNode;
  /** Neither the leader nor the owner. */
  readonly third: SimNode;
}

type Play = (nemesis: Nemesis, roles: Roles) => void;

export interface FaultPattern {
  readonly play: Play;
  /** The time after which all faults are healed, before the pattern repeats. */
  readonly lastsMs: number;
  /** The leader and the owner must be different nodes. */
  readonly apart?: boolean;
  /** Guest settings that the pattern requires. */
  readonly guests?: Partial<GuestSetting>;
}

/** Assigns the roles. Returns null if that is not possible yet, and migrates the volume if necessary. */
export function assignRoles(nemesis: Nemesis, { apart = false }: FaultPattern): Roles | null {
  const { leader, owner } = nemesis.sim;
  if (leader === null || owner === null) return null;
  if (leader === owner && apart) {
    const to = nemesis.oneOf(nemesis.others(leader)).name;
    nemesis.ask(leader, (control) => control.migrate(to));
    return null;
  }
  return { leader, owner, third: nemesis.oneOf(nemesis.others(leader).filter((node) => node !== owner)) };
}

/** Cuts the control traffic from one node to another. */
function silence(nemesis: Nemesis, from: SimNode, to: SimNode): void {
  nemesis.cut(from, to, { control: true, data: false });
}

/** Delays heartbeat responses by almost a lease period, then drops all heartbeats. */
const lateHeartbeatResponses: Play = (nemesis, roles) => {
  const { random, sim } = nemesis;
  const { leader } = roles;
  const node = nemesis.oneOf(nemesis.others(leader));
  sim.network.troubles.set('heartbeat answer', { does: 'delay', chance: 1, delayMs: 1_000 });
  nemesis.later(100 + 400 * random.unit(), () => silence(nemesis, node, leader));
};

/** Drops heartbeats until about the end of the lease. Slow Raft logs may delay the expiry. */
const lastBeat: Play = (nemesis, roles) => {
  const { random, sim } = nemesis;
  const { leader } = roles;
  silence(nemesis, nemesis.oneOf(nemesis.others(leader)), leader);
  const writeMs = nemesis.oneOf([sim.setting.logDiskMs, 100, 300]);
  for (const { disk } of sim.nodes) disk.conditions.writeMs = writeMs;
  nemesis.later(1_100 + 500 * random.unit(), () => sim.network.heal());
};

/** Isolates and pauses the leader during an election. It resumes while still in the leader role. */
const wakingLeader: Play = (nemesis, roles) => {
  const { leader } = roles;
  for (const other of nemesis.others(leader)) {
    silence(nemesis, leader, other);
    silence(nemesis, other, leader);
  }
  nemesis.counts.controlPauses++;
  leader.controlHost.pause(1_000 + 1_500 * nemesis.random.unit());
};

/**
 * The leader proposes an expiry during a leadership transfer. Its successor renews the lease before it receives the
 * proposal.
 */
const endOfTheTerm: Play = (nemesis, roles) => {
  const { random, sim } = nemesis;
  const { leader } = roles;
  const [node, heir] = nemesis.shuffled().filter((each) => each !== leader) as [SimNode, SimNode];
  silence(nemesis, node, leader);
  nemesis.later(1_000 + 400 * random.unit(), () => {
    sim.network.slowLink(leader.name, heir.name, 50 + 200 * random.unit());
    nemesis.counts.leaderChanges++;
    leader.control?.raft?.transferLeadership(heir.name);
  });
};

/** An owner whose lock is broken receives log entries late, while its lease is still renewed. */
const laggingLockHolder: Play = (nemesis, roles) => {
  const { random, sim } = nemesis;
  const { leader, owner, third } = roles;
  sim.holdsUsed = true;
  nemesis.counts.locks++;
  nemesis.ask(owner, (control) => control.lock());
  nemesis.later(300 + 200 * random.unit(), () => {
    for (const other of nemesis.others(owner))
      sim.network.troubles.set(`append ${other.name} ${owner.name}`, { does: 'lose', chance: 1, delayMs: 0 });
    nemesis.counts.brokenLocks++;
    nemesis.ask(nemesis.oneOf([leader, third]), (control) => control.unlock(true));
  });
};

/** An isolated or paused owner has writes in flight, which land long after the takeover. */
const lateWrites: Play = (nemesis, roles) => {
  const { random } = nemesis;
  const { owner } = roles;
  nemesis.counts.slowStores++;
  Object.assign(owner.storeConditions, { slowChance: nemesis.oneOf([0.3, 0.8]), slowMs: 5_000 });
  nemesis.later(30 + 300 * random.unit(), () => {
    for (const other of nemesis.others(owner)) {
      nemesis.cut(owner, other, { control: true, data: true });
      nemesis.cut(other, owner, { control: true, data: true });
    }
    owner.storeConditions.slowChance = 0;
    if (random.chance(0.5)) return;
    nemesis.counts.dataPauses++;
    owner.dataHost.pause(1_500 + 2_000 * random.unit());
  });
};

/** An owner loses the volume and regains it before it has applied the loss. The content changes in between. */
const thereAndBack: Play = (nemesis, roles) => {
  const { random, sim } = nemesis;
  const { leader, owner, third } = roles;
  silence(nemesis, leader, owner);
  const back = () => {
    nemesis.counts.migrations++;
    nemesis.ask(third, (control) => control.migrate(owner.name));
    whenOwner(nemesis, leader, owner, () => nemesis.later(random.unit() * 30, () => sim.network.heal()));
  };
  nemesis.counts.migrations++;
  nemesis.ask(third, (control) => control.migrate(third.name));
  whenOwner(nemesis, third, third, () => {
    nemesis.ask(third, (control) => sim.snapshots.take(control));
    nemesis.later(50 + 200 * random.unit(), back);
  });
};

/** Calls `then` once the given node's registry shows `owner` as the owner. */
function whenOwner(nemesis: Nemesis, observer: SimNode, owner: SimNode, then: () => void): void {
  when(nemesis, () => observer.control?.registry.byName('v')?.owner?.node === owner.name, then);
}

/** Polls until the condition holds, and calls `then` before other nodes can react. Gives up after a limit. */
function when(nemesis: Nemesis, isSo: () => boolean, then: () => void): void {
  let tries = 20_000;
  const poll = () => {
    if (isSo()) then();
    else if (--tries > 0) nemesis.later(0.1, poll);
  };
  poll();
}

/** Fails the power right after a forwarded flush is acknowledged. */
const flushedByOthers: Play = (nemesis, roles) => {
  const { owner } = roles;
  const others = nemesis.others(owner);
  for (const guest of nemesis.sim.guests) guest.sit(nemesis.oneOf(others));
  nemesis.later(300 + 500 * nemesis.random.unit(), () => failAfterFlush(nemesis, () => true));
};

/** Fails the power right after a flush of writes that went through the previous owner. */
const flushedByTheNext: Play = (nemesis, roles) => {
  const { sim } = nemesis;
  const { handovers } = sim;
  const { owner } = roles;
  const to = nemesis.oneOf(nemesis.others(owner)).name;
  nemesis.counts.migrations++;
  nemesis.ask(
    owner,
    (control) => control.migrate(to),
    () => {
      sim.handovers++;
    },
  );
  nemesis.later(nemesis.random.unit() * 20, () => failAfterFlush(nemesis, () => sim.handovers > handovers));
};

/** Restricts guests to flushes, and fails the power after the first flush that started once `from` returned true. */
function failAfterFlush(nemesis: Nemesis, from: () => boolean): void {
  const { sim } = nemesis;
  sim.guestsOnly = 'flush';
  let first = Number.POSITIVE_INFINITY;
  let tries = 400;
  const poll = () => {
    if (first === Number.POSITIVE_INFINITY && from()) first = sim.flushes;
    // The flushes that were in flight at the start, plus one.
    const failed = sim.flushes > first + sim.guests.length;
    if (!failed && --tries > 0) {
      nemesis.later(2, poll);
      return;
    }
    sim.guestsOnly = null;
    if (!failed || sim.isSettling) return;
    nemesis.counts.powerFailures++;
    sim.losePower(() => nemesis.random.unit() * 200);
  };
  poll();
}

/**
 * An owner has writes in flight when its lease expires, and returns them to the forwarding node. That node receives no
 * log entries, so it still accepts the previous owner's responses.
 */
const staleOwnerResponses: Play = (nemesis, roles) => {
  const { random, sim } = nemesis;
  const { leader, owner, third } = roles;
  for (const [at, guest] of sim.guests.entries()) guest.sit(at === 0 ? leader : third);
  nemesis.later(200, () => {
    nemesis.counts.slowStores++;
    Object.assign(owner.storeConditions, { slowChance: nemesis.oneOf([0.05, 0.3]), slowMs: 3_000, slowKind: 'write' });
  });
  nemesis.later(200 + 300 * random.unit(), () => {
    loseHeartbeats(nemesis, owner, leader);
    nemesis.counts.lags++;
    sim.network.troubles.set(`append ${leader.name} ${third.name}`, { does: 'lose', chance: 1, delayMs: 0 });
  });
  whenExpired(nemesis, owner, leader, () => undefined);
};

/**
 * An owner cannot report a store failure before its lease expires. By the time it can, it has a new lease, and writes
 * are still in flight.
 */
const failedOwner: Play = (nemesis, roles) => {
  const { sim } = nemesis;
  const { leader, owner } = roles;
  const { data, storeConditions } = owner;
  if (data === null) return;
  const proposals = `propose ${owner.name} ${leader.name}`;
  loseHeartbeats(nemesis, owner, leader);
  sim.network.troubles.set(proposals, { does: 'lose', chance: 1, delayMs: 0 });
  nemesis.counts.slowStores++;
  Object.assign(storeConditions, { slowChance: 0.7, slowMs: 2_500, slowKind: 'write' });
  const { store } = data;
  const { slow } = store;
  // Only a few writes are slow. If all were, no further operation would reach the store and fail.
  when(
    nemesis,
    () => store.slow > slow + 2,
    () => {
      storeConditions.slowChance = 0;
      nemesis.counts.storeErrors++;
      sim.storeFailed = true;
      store.faults.ioError = 1;
      nemesis.later(400, () => owner.applyStoreFaults());
    },
  );
  whenExpired(nemesis, owner, leader, () => {
    // The owner's first proposal is for its new lease. It retries the earlier proposals later.
    sim.network.troubles.clear();
    const isAlive = () => leader.control?.registry.node(owner.name)?.alive === true;
    when(nemesis, isAlive, () => sim.network.troubles.set(proposals, { does: 'lose', chance: 1, delayMs: 0 }));
  });
};

/**
 * Calls `then` once the leader has expired the node. From then on guests only read, because new writes would hide the
 * outcome of those in flight.
 */
function whenExpired(nemesis: Nemesis, node: SimNode, leader: SimNode, then: () => void): void {
  const isExpired = () => leader.control?.registry.node(node.name)?.alive === false;
  when(nemesis, isExpired, () => {
    nemesis.sim.guestsOnly = 'read';
    then();
  });
}

/** Drops a node's heartbeats. The node still receives log entries. */
function loseHeartbeats({ sim }: Nemesis, of: SimNode, leader: SimNode): void {
  sim.network.troubles.set(`heartbeat ${of.name} ${leader.name}`, { does: 'lose', chance: 1, delayMs: 0 });
}

/** The fault patterns, selected by seed. Null means random faults of any kind. */
export const FAULT_PATTERNS: readonly (FaultPattern | null)[] = [
  { play: lateHeartbeatResponses, lastsMs: 2_600 },
  { play: staleOwnerResponses, lastsMs: 4_000, apart: true, guests: { depth: 2, blocks: 6 } },
  { play: lateWrites, lastsMs: 5_500 },
  { play: wakingLeader, lastsMs: 3_500 },
  { play: flushedByTheNext, lastsMs: 1_500 },
  { play: lastBeat, lastsMs: 2_500 },
  { play: thereAndBack, lastsMs: 4_000, apart: true },
  { play: endOfTheTerm, lastsMs: 2_500 },
  { play: failedOwner, lastsMs: 4_500, apart: true, guests: { depth: 4, blocks: 6, empties: 0.2 } },
  null,
  { play: flushedByOthers, lastsMs: 1_500 },
  { play: laggingLockHolder, lastsMs: 4_000, apart: true },
  null,
];

/** Even seeds have random faults, which include reverts and store errors. */
export const HALF_RANDOM_PATTERNS = FAULT_PATTERNS.flatMap((pattern) => [null, pattern]);
