/** Multi-step fault patterns. Each tests that a member persists some state or distrusts a stale message. */
import { campaignNow } from './inside.ts';
import type { Move } from './moves.ts';
import type { Nemesis } from './nemesis.ts';

/**
 * All members restart, and two campaign simultaneously. The others receive the second one's request late, are cut off
 * from the first during its election, and crash. A member that forgets its vote then votes twice.
 */
export const rivals: Move = (nemesis) => {
  const { sim, random } = nemesis;
  if (sim.initialVoters.length === 1) return;
  nemesis.counts.rivalries++;
  sim.network.heal();
  for (const id of sim.initialVoters) nemesis.crash(id, random.unit() * 10);
  const [one = '', other = '', ...rest] = nemesis.shuffled().filter((id) => sim.initialVoters.includes(id));
  const readyMs = 30 + 2 * sim.setting.diskMs;
  nemesis.later(readyMs, () => campaign(nemesis, [one, other]));
  const lateMs = (sim.setting.diskMs + sim.setting.networkMs) * (2 + 4 * random.unit()) + random.unit() * 40;
  const delayVotes = (id: string) => {
    if (id !== other) return false;
    for (const third of rest) sim.network.slowLink(other, third, lateMs);
    return true;
  };
  nemesis.trap({ on: 'sent', kind: 'vote', spring: delayVotes }, 2_000);
  const loseOne = (id: string) => {
    if (!rest.includes(id)) return false;
    for (const third of [other, ...rest]) sim.network.cutLink(one, third);
    nemesis.later(0, () => nemesis.crash(id, random.unit() * 10));
    return true;
  };
  for (const _ of rest) nemesis.trap({ on: 'sent', kind: 'voteReply', spring: loseOne }, 2_000);
};

/**
 * All members restart, and one campaigns. Its votes are delayed until it campaigns again, against a rival that wins the
 * votes of that second term.
 */
export const lateVotes: Move = (nemesis) => {
  const { sim, random } = nemesis;
  const { network, setting, initialVoters } = sim;
  if (initialVoters.length < 3) return;
  nemesis.counts.lateVotes++;
  network.heal();
  for (const id of initialVoters) nemesis.crash(id, random.unit() * 10);
  const [late = '', other = '', ...rest] = nemesis.shuffled().filter((id) => initialVoters.includes(id));
  const stepMs = setting.diskMs + setting.networkMs;
  const secondMs = 4 * stepMs + random.unit() * 60;
  const delayMs = secondMs + stepMs * (2 + 5 * random.unit());
  const isLate = (id: string) => id === late;
  const second = (id: string) => {
    if (!isLate(id)) return false;
    network.cutLink(other, late);
    return true;
  };
  const first = (id: string) => {
    if (!isLate(id)) return false;
    for (const each of [other, ...rest]) network.slowLink(each, late, delayMs);
    nemesis.later(secondMs, () => {
      network.slowLink(other, late, 0);
      for (const each of rest) network.slowLink(late, each, stepMs * 4);
      nemesis.trap({ on: 'sent', kind: 'vote', spring: second }, 1_000);
      campaign(nemesis, [late, other]);
    });
    return true;
  };
  nemesis.trap({ on: 'sent', kind: 'vote', spring: first }, 1_000);
  nemesis.later(30 + 2 * setting.diskMs, () => campaign(nemesis, [late]));
};

/**
 * The sender of a snapshot crashes before it arrives. A new leader with a lower commit index replicates entries beyond
 * the snapshot to the receiver. The snapshot then arrives before any commit index does.
 */
export const lateSnapshot: Move = (nemesis) => {
  const { sim, random } = nemesis;
  const { network, setting } = sim;
  // The member that retains the fewest entries sends a snapshot soonest. The one that retains the most can continue
  // from its end.
  const voters = nemesis.shuffled().filter((id) => sim.initialVoters.includes(id));
  const [leader = '', ...others] = voters.sort((a, b) => sim.keptEntries(a) - sim.keptEntries(b));
  const heir = others.pop() ?? '';
  const behind = others.pop();
  if (behind === undefined || sim.keptEntries(leader) === sim.keptEntries(heir)) return;
  const end = nemesis.startPattern(6_000);
  if (end === null) return;
  nemesis.counts.lateSnapshots++;
  const roles: Roles = { leader, behind, heir, others };
  const rest = [heir, ...others];
  const deafen = () => {
    for (const id of rest) network.cutLink(leader, id);
  };
  const takeUp = () => {
    network.heal();
    deafen();
    const spring = (id: string, to: string) => {
      if (id !== leader || to !== behind) return false;
      network.holdLink(leader, behind);
      nemesis.later(random.unit() * 30, () => {
        nemesis.crash(leader, 1_000 + random.unit() * 2_000);
        overtake(nemesis, roles, end);
      });
      return true;
    };
    nemesis.trap({ on: 'sent', kind: 'chunk', spring }, 2_000);
  };
  // The entries that they acknowledge commit without their learning of it. The leader then stores its applied state, so
  // that the snapshot includes it.
  const spring = (id: string) => {
    if (id !== heir) return false;
    deafen();
    nemesis.later(3 * (setting.diskMs + setting.networkMs) + random.unit() * 60, takeUp);
    return true;
  };
  network.heal();
  handOver(nemesis, leader, () => {
    nemesis.cutBetween([behind], [leader, ...rest]);
    nemesis.keepBusy(leader, 1_500);
    nemesis.later(200 + random.unit() * 1_000, () => nemesis.trap({ on: 'written', kind: 'append', spring }, 1_000));
  });
};

interface Roles {
  readonly leader: string;
  readonly behind: string;
  readonly heir: string;
  readonly others: readonly string[];
}

/**
 * Elects `heir`, and delivers the snapshot from `leader` to `behind` once that has entries from `heir`. Its responses
 * to `heir` are delayed.
 */
function overtake(nemesis: Nemesis, { leader, behind, heir, others }: Roles, end: () => void): void {
  const { random } = nemesis;
  const { network } = nemesis.sim;
  const spring = (id: string) => {
    if (id !== behind) return false;
    nemesis.later(random.chance(0.5) ? 0 : random.unit() * 200, () => network.releaseLink(leader, behind));
    return true;
  };
  // A restart clears their current leader.
  for (const id of [behind, heir, ...others]) nemesis.crash(id, random.unit() * 10);
  lead(nemesis, heir, () => {
    nemesis.cutBetween([heir], others);
    network.slowLink(behind, heir, 100 + random.unit() * 200);
    nemesis.trap({ on: 'written', kind: 'append', spring }, 1_500);
    nemesis.later(1_500, end);
  });
}

/**
 * Figure 8 of the Raft paper. Two leaders of successive terms each append an entry without replicating it. The first is
 * re-elected, replicates only part of its log, and crashes. The second is re-elected, and the others must accept its
 * log.
 */
export const olderTerm: Move = (nemesis) => {
  const { sim, random } = nemesis;
  const { network, setting, initialVoters } = sim;
  const end = initialVoters.length < 3 ? null : nemesis.startPattern(6_000);
  if (end === null) return;
  nemesis.counts.olderTerms++;
  network.heal();
  const writeMs = () => 2 * setting.diskMs + random.unit() * 60;
  const spring = (one: string) => {
    if (!initialVoters.includes(one)) return false;
    const [two = '', ...rest] = nemesis.shuffled().filter((id) => id !== one && initialVoters.includes(id));
    // A restart clears their current leader, so that they can elect another.
    const forget = (ids: readonly string[]) => {
      for (const id of ids) nemesis.crash(id, random.unit() * 10);
    };
    const isolate = (id: string) => nemesis.cutBetween([id], nemesis.others(id));
    const leadFirst = () => {
      network.heal();
      isolate(two);
      lead(nemesis, one, () => {
        cutAfterAppends(nemesis, one, rest);
        nemesis.later(6 * (setting.diskMs + setting.networkMs) + random.unit() * 40, () => {
          nemesis.crash(one, 500 + random.unit() * 1_500);
          network.heal();
          forget(rest);
          lead(nemesis, two, end);
        });
      });
    };
    isolate(one);
    nemesis.later(writeMs(), () => {
      forget([two, ...rest]);
      lead(nemesis, two, () => {
        isolate(two);
        nemesis.later(writeMs(), leadFirst);
      });
    });
    return true;
  };
  nemesis.trap({ on: 'sent', kind: 'append', spring }, 1_000);
};

/** Cuts the leader's link to each of the others after a few more appends. */
function cutAfterAppends(nemesis: Nemesis, leader: string, others: readonly string[]): void {
  const { sim, random } = nemesis;
  const left = new Map(others.map((id) => [id, 1 + random.below(3)]));
  const spring = (id: string, to: string) => {
    const appends = left.get(to);
    if (id !== leader || appends === undefined) return false;
    left.set(to, appends - 1);
    if (appends > 1) return false;
    sim.network.cutLink(leader, to);
    left.delete(to);
    return left.size === 0;
  };
  nemesis.trap({ on: 'sent', kind: 'append', spring }, 1_000);
}

/** Makes a member the leader by a leadership transfer. */
function handOver(nemesis: Nemesis, to: string, then: () => void): void {
  const now = nemesis.leader();
  if (now === to) {
    then();
    return;
  }
  if (now !== null) nemesis.sim.member(now)?.node.transferLeadership(to);
  lead(nemesis, to, then);
}

/** Makes a member campaign repeatedly, and calls `then` as soon as it is elected. */
function lead(nemesis: Nemesis, who: string, then: () => void): void {
  const { sim } = nemesis;
  let tries = 30;
  const spring = (id: string) => {
    if (id !== who) return false;
    tries = 0;
    then();
    return true;
  };
  nemesis.trap({ on: 'leads', kind: null, spring }, 2_000);
  const attempt = () => {
    if (--tries <= 0) return;
    if (sim.member(who)?.node.status().role === 'follower') campaign(nemesis, [who]);
    nemesis.later(15 + sim.setting.diskMs, attempt);
  };
  nemesis.later(0, attempt);
}

function campaign({ sim }: Nemesis, ids: readonly string[]): void {
  for (const id of ids) {
    const node = sim.member(id)?.node;
    if (node !== undefined) campaignNow(node);
  }
}
