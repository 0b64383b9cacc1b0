/**
 * Simulates leases on three nodes with clock drift, pauses, leader changes, and lost, duplicated and delayed messages.
 * Invariant: no node has a valid lease for an ownership that the registry has given to another node. The lease cores
 * and the registry are production code. Raft is a model with only the properties that leases rely on.
 */
import { describe, expect, it } from 'vitest';
import { type LivenessEpoch, Prng, type VolumeId } from '../../../src/base/index.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import type { Command } from '../../../src/registry/commands.ts';
import { LeaseHolder } from '../../../src/registry/leases/core/holder.ts';
import { LeaseTable } from '../../../src/registry/leases/core/table.ts';
import type { HeartbeatResponse } from '../../../src/registry/leases/core/types.ts';
import { Registry } from '../../../src/registry/registry.ts';

const TIMING = { leaseMs: 2000, driftMs: 100 };
const RENEW_MS = 500;
const TICK_MS = 50;
const NAMES = ['a', 'b', 'c'];
const VOLUME = 1 as VolumeId;

type Bug =
  | 'counts from the answer'
  | 'new leader expires at once'
  | 'no round'
  | 'not bound to the liveness epoch'
  | 'carried on by the next leader';

interface LogEntry {
  readonly bytes: Uint8Array;
  readonly term: number;
}

/** A node: its replica, its clock and its local view. */
class Member {
  readonly name: string;
  readonly registry = new Registry();
  readonly holder = new LeaseHolder();
  readonly rate: number;
  applied = 0;
  /** The term in which it acts as leader, possibly a stale one. */
  leads: number | null = null;
  /** The latest term that it has seen, and so voted in. */
  term = 0;
  table: LeaseTable | null = null;
  pausedUntilMs = 0;
  /** Partitioned from the others. */
  cutUntilMs = 0;
  /** Exchanges messages but receives no log entries. */
  lagsUntilMs = 0;
  life: LivenessEpoch | null = null;

  constructor(name: string, rate: number) {
    this.name = name;
    this.rate = rate;
  }
}

class World {
  now = 0;
  readonly members: Member[];
  readonly log: LogEntry[] = [];
  violations = 0;
  takeovers = 0;
  private readonly prng: Prng;
  private readonly bug: Bug | null;
  private readonly truth = new Registry();
  private events: { atMs: number; order: number; work: () => void }[] = [];
  private order = 0;
  private term = 0;

  constructor(seed: number, bug: Bug | null) {
    this.prng = new Prng(seed);
    this.bug = bug;
    this.members = NAMES.map((name) => new Member(name, 0.985 + this.prng.unit() * 0.03));
    for (const name of NAMES)
      this.commit(
        { type: 'startNode', name, peerId: `peer${name}`, controlAddresses: [], dataAddresses: [], version: '1' },
        0,
      );
    this.commit(
      {
        type: 'create',
        name: 'v',
        sizeBytes: 1 << 20,
        blockSizeBytes: 1 << 16,
        labels: {},
        importer: null,
        createdAt: '2026-01-31T12:00:00Z',
      },
      0,
    );
    for (const member of this.members) this.catchUp(member);
    this.elect();
    for (const member of this.members) this.beat(member);
    for (const member of this.members) this.tick(member);
    this.trouble();
  }

  run(ms: number): void {
    while (this.now < ms) {
      let first = 0;
      for (let i = 1; i < this.events.length; i++) {
        const [a, b] = [this.events[i]!, this.events[first]!];
        if (a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)) first = i;
      }
      const [event] = this.events.splice(first, 1);
      this.now = event!.atMs;
      event!.work();
      this.check();
    }
  }

  private check(): void {
    const owner = this.truth.byId(VOLUME)?.owner;
    for (const member of this.members) {
      const mine = member.registry.byId(VOLUME)?.owner;
      if (mine?.node !== member.name || this.clock(member) >= member.holder.deadline) continue;
      if (owner && owner.epoch !== mine.epoch) this.violations++;
    }
  }

  private pick(members: readonly Member[]): Member {
    return members[this.prng.below(members.length)] as Member;
  }

  private clock({ rate }: Member): number {
    return this.now * rate;
  }

  private after(ms: number, work: () => void): void {
    this.events.push({ atMs: this.now + ms, order: this.order++, work });
  }

  /** Runs the action once the member is not paused. */
  private at(member: Member, delayMs: number, work: () => void): void {
    this.after(delayMs, () => {
      if (member.pausedUntilMs > this.now) this.at(member, member.pausedUntilMs - this.now, work);
      else work();
    });
  }

  /** Returns a message delay: usually short, sometimes a second or two. */
  private delay(): number {
    return this.prng.chance(0.03) ? this.prng.below(2500) : 1 + this.prng.below(20);
  }

  private reaches(from: Member, to: Member): boolean {
    return from === to || (from.cutUntilMs <= this.now && to.cutUntilMs <= this.now);
  }

  /** Delivers a message zero, one or two times. */
  private send(from: Member, to: Member, work: () => void): void {
    if (!this.reaches(from, to) || this.prng.chance(0.05)) return;
    this.at(to, this.delay(), work);
    if (this.prng.chance(0.05)) this.at(to, this.delay(), work);
  }

  // ---- the log ----

  private commit(command: Command, term: number): void {
    const entry = { bytes: encodeCommand(command), term };
    this.log.push(entry);
    const before = this.truth.byId(VOLUME)?.owner;
    this.truth.apply(entry.bytes, this.log.length, this.termOf(command, term));
    const now = this.truth.byId(VOLUME)?.owner;
    if (before == null && now != null) this.takeovers++;
    for (const member of this.members) this.at(member, this.delay(), () => this.follow(member));
  }

  /** Applies committed entries as soon as the member can. */
  private follow(member: Member): void {
    const untilMs = Math.max(member.cutUntilMs, member.lagsUntilMs);
    if (untilMs <= this.now) this.catchUp(member);
    else this.at(member, untilMs - this.now + 1, () => this.follow(member));
  }

  private termOf(command: Command, term: number): number {
    return this.bug === 'carried on by the next leader' && 'term' in command ? command.term : term;
  }

  private catchUp(member: Member): void {
    while (member.applied < this.log.length) {
      const { bytes, term } = this.log[member.applied]!;
      const command = JSON.parse(new TextDecoder().decode(bytes.subarray(1))) as Command;
      member.registry.apply(bytes, ++member.applied, this.termOf(command, term));
      this.noteOwnRecord(member);
    }
    member.holder.applied(member.applied);
  }

  /** Mirrors the control process. */
  private noteOwnRecord(member: Member): void {
    const record = member.registry.node(member.name);
    if (!record) return;
    if (record.alive && record.livenessEpoch !== member.life) {
      member.life = record.livenessEpoch;
      if (this.bug !== 'not bound to the liveness epoch') member.holder.begin(member.life);
      else if (member.life === 1) member.holder.begin(member.life);
    } else if (!record.alive && record.livenessEpoch === member.life) {
      const { livenessEpoch } = record;
      this.at(member, this.delay(), () =>
        this.propose(member, { type: 'reviveNode', node: member.name, livenessEpoch }),
      );
    }
  }

  /** A proposal goes to the leader at its arrival time, so a deposed leader's proposals reach its successor. */
  private propose(from: Member, command: Command): void {
    this.after(this.delay(), () => {
      const leader = this.members.find(({ leads }) => leads === this.term);
      if (leader && leader.pausedUntilMs <= this.now && this.reaches(from, leader)) this.commit(command, this.term);
      else if (this.prng.chance(0.95)) this.after(200, () => this.propose(from, command));
    });
  }

  private elect(): void {
    const awake = this.members.filter((member) => Math.max(member.pausedUntilMs, member.cutUntilMs) <= this.now);
    if (awake.length < 2) return;
    this.term++;
    const leader = this.pick(awake);
    const voters = awake.filter((member) => member === leader || this.prng.chance(0.5));
    if (voters.length === 1) voters.push(this.pick(awake.filter((member) => member !== leader)));
    for (const voter of voters) {
      voter.term = this.term;
      // A member that votes for another one steps down.
      voter.leads = null;
    }
    leader.leads = this.term;
    // The new leader's no-op: all entries of earlier terms are in its log and applied.
    this.catchUp(leader);
    const { term } = this;
    for (const member of this.members) {
      if (member === leader) continue;
      // A deposed leader steps down late.
      this.at(member, this.delay() * 20, () => this.hearOf(member, term));
    }
  }

  private hearOf(member: Member, term: number): void {
    if (member.cutUntilMs > this.now) {
      this.at(member, member.cutUntilMs - this.now + 1, () => this.hearOf(member, term));
      return;
    }
    member.term = Math.max(member.term, term);
    if (member.leads !== null && member.leads < member.term) member.leads = null;
  }

  private trouble(): void {
    this.after(500 + this.prng.below(3000), () => {
      const member = this.pick(this.members);
      const leader = this.members.find(({ leads }) => leads === this.term);
      const ms = 1000 + this.prng.below(5000);
      const what = this.prng.below(6);
      if (what === 0) {
        member.pausedUntilMs = this.now + ms;
        member.lagsUntilMs = this.now + ms + this.prng.below(3000);
      } else if (what === 1) {
        member.lagsUntilMs = this.now + ms;
      } else if (what === 2) {
        member.cutUntilMs = this.now + ms;
      } else if (leader && what === 3) {
        // Another member becomes leader. The old one steps down when it returns.
        leader.cutUntilMs = this.now + ms;
      } else if (leader && what === 4) {
        leader.pausedUntilMs = this.now + ms;
      }
      this.elect();
      this.trouble();
    });
  }

  // ---- leases ----

  private beat(member: Member): void {
    this.at(member, RENEW_MS / member.rate, () => this.beat(member));
    const { life } = member;
    const leader =
      this.members.find((each) => each.leads !== null && this.reaches(member, each) && this.prng.chance(0.8)) ?? member;
    if (life === null) return;
    const sentMs = this.clock(member);
    this.send(member, leader, () => this.answer(leader, member, life, sentMs));
    // Any node that sees the volume unowned acquires it.
    const record = member.registry.byId(VOLUME);
    if (record?.owner === null && member.registry.node(member.name)?.alive)
      this.propose(member, {
        type: 'acquire',
        id: VOLUME,
        node: member.name,
        livenessEpoch: life,
        epoch: record.epoch,
      });
  }

  private tableOf(member: Member): LeaseTable | null {
    if (member.leads === null) member.table = null;
    else if (member.table?.term !== member.leads) {
      const term = member.leads;
      member.table = new LeaseTable(term, TIMING, this.clock(member));
      if (this.bug === 'new leader expires at once') {
        for (const { name, livenessEpoch } of member.registry.nodes()) {
          if (name !== member.name) this.propose(member, { type: 'expireNode', node: name, livenessEpoch, term });
        }
      }
    }
    return member.table;
  }

  private answer(leader: Member, node: Member, life: LivenessEpoch, sentMs: number): void {
    const table = this.tableOf(leader);
    if (table === null) return;
    const cameMs = this.clock(leader);
    const { term } = table;
    const others = this.members.filter((member) => member !== leader);
    let done = this.bug === 'no round';
    const confirm = (): void => {
      if (this.tableOf(leader) !== table) return;
      if (this.bug !== 'no round') this.catchUp(leader);
      let registered = leader.registry.node(node.name);
      if (registered && this.bug === 'not bound to the liveness epoch')
        registered = { ...registered, alive: true, livenessEpoch: life };
      const answer = table.renew(registered, life, cameMs, leader.applied);
      if (answer !== null)
        this.send(leader, node, () =>
          this.answered(node, answer, this.bug === 'counts from the answer' ? this.clock(node) : sentMs),
        );
    };
    if (done) {
      confirm();
      return;
    }
    for (const voter of others) {
      this.send(leader, voter, () => {
        if (voter.term > term) return;
        voter.term = term;
        this.send(voter, leader, () => {
          if (done) return;
          done = true;
          confirm();
        });
      });
    }
  }

  private answered(node: Member, answer: HeartbeatResponse, sentMs: number): void {
    if (this.bug === 'not bound to the liveness epoch')
      node.holder.handleResponse({ ...answer, livenessEpoch: 1 as LivenessEpoch, appliedIndex: 0 }, sentMs, 0);
    else node.holder.handleResponse(answer, sentMs, node.applied);
  }

  private tick(member: Member): void {
    this.at(member, TICK_MS / member.rate, () => this.tick(member));
    const table = this.tableOf(member);
    if (table === null) return;
    const { term } = table;
    for (const { node, livenessEpoch } of table.tick(this.clock(member), member.registry.nodes(), []).nodes)
      this.propose(member, { type: 'expireNode', node, livenessEpoch, term });
  }
}

function simulate(seed: number, bug: Bug | null): World {
  const world = new World(seed, bug);
  world.run(60_000);
  return world;
}

/** Returns the first of 100 seeds at which a lease is valid for a volume that another node owns. */
function searchSeed(bug: Bug): number | null {
  for (let seed = 1; seed <= 100; seed++) if (simulate(seed, bug).violations > 0) return seed;
  return null;
}

describe('leases under clock drift, pauses and leader changes', () => {
  it('are never valid for a volume that another node owns', () => {
    let takeovers = 0;
    for (let seed = 1; seed <= 10; seed++) {
      const world = simulate(seed, null);
      expect(world.violations, `seed ${seed}`).toBe(0);
      takeovers += world.takeovers;
    }
    expect(takeovers).toBeGreaterThan(20);
  });

  it.each<[Bug, number]>([
    ['counts from the answer', 0],
    ['new leader expires at once', 0],
    ['no round', 0],
    ['not bound to the liveness epoch', 4],
    ['carried on by the next leader', 0],
  ])('violate the invariant when a rule is missing: %s, at seed %i', (bug, seed) => {
    if (simulate(seed, bug).violations === 0)
      expect.fail(`Seed ${seed} no longer exposes '${bug}'. Record this seed instead: ${searchSeed(bug)}`);
    expect(simulate(seed, null).violations).toBe(0);
  });
});
