/** One run of the Raft scenario: production members on simulated hosts, disks and network, with all checkers. */
import { ArchipelagoError, AssertionFailure, Prng, silentLog } from '../../../src/base/index.ts';
import type { CoreState } from '../../../src/raft/core/state.ts';
import {
  configurationOf,
  type Entry,
  RaftNode,
  type RaftOptions,
  type RaftStorage,
  type Role,
} from '../../../src/raft/index.ts';
import { AppliedOnce } from '../../checkers/applied-once.ts';
import { type Checker, type DiskObserver, type Observed, Violation } from '../../checkers/checker.ts';
import { CommittedSurvives } from '../../checkers/committed-survives.ts';
import { checkLinearizable } from '../../checkers/linearizability.ts';
import { LogMatching } from '../../checkers/log-matching.ts';
import { MembershipSafety } from '../../checkers/membership-safety.ts';
import { MembershipsAgree } from '../../checkers/memberships-agree.ts';
import { Monotonic } from '../../checkers/monotonic.ts';
import { OneLeaderATerm } from '../../checkers/one-leader-a-term.ts';
import { PreVotes } from '../../checkers/pre-votes.ts';
import { StatesAgree } from '../../checkers/states-agree.ts';
import { Host } from '../host.ts';
import { Network, type NetworkCounts } from '../network.ts';
import { Scheduler } from '../scheduler.ts';
import { eachTurn } from '../turns.ts';
import type { Bug } from './bugs/bug.ts';
import { Clients } from './clients.ts';
import { converge } from './convergence.ts';
import { Disk, type DiskCounts, NO_DISK_COUNTS, SimulatedDiskError } from './disk.ts';
import { entriesOf, inside, onTransmit } from './inside.ts';
import { LevelDisk } from './level-disk.ts';
import { Nemesis, type NemesisCounts } from './nemesis.ts';
import { Registers, type RegistersObserver } from './registers.ts';
import { MemberStatusRecords } from './restores.ts';
import { drawSetting, type Setting } from './setting.ts';

export interface SimulationReport {
  readonly seed: number;
  /** Delivered frames, finished disk operations and client operations. */
  readonly events: number;
  readonly faults: NemesisCounts;
  readonly network: NetworkCounts;
  readonly disk: DiskCounts;
  readonly elections: number;
  readonly acknowledgedWrites: number;
  readonly snapshotsInstalled: number;
  /** Simulated time until all agreed after the faults ended. */
  readonly convergedMs: number;
}

type Hook = Exclude<keyof Checker, 'name'>;

/** A running member. */
export interface Member {
  readonly node: RaftNode;
  readonly registers: Registers;
  /** Called when the process crashes. */
  readonly waiting: Set<() => void>;
}

const NOTHING_SEEN: Seen = { state: null, role: 'follower', term: 0, committed: 0, baseIndex: 0, end: undefined };

/** The events that the nemesis can wait for. */
export interface Watch {
  /** Called when a member sends a frame. */
  sent(id: string, to: string, kind: string): void;
  /** Called when a member becomes the leader. */
  leads(id: string): void;
}

/** The state that the checkers depend on. They run only when it changes. */
interface Seen {
  state: CoreState | null;
  role: Role;
  term: number;
  committed: number;
  baseIndex: number;
  end: Entry | undefined;
}

interface Place {
  readonly id: string;
  readonly host: Host;
  disk: Disk;
  /** An older copy that replaces the disk at the next start. */
  putBack: Disk | null;
  readonly keepEntries: number;
  member: Member | null;
  /** The process was started and is reading its disk. */
  booting: boolean;
  /** The checkers' view of the member while it runs. */
  observed: Observed | null;
  ledTerm: number;
  /** The state at the last check. */
  readonly seen: Seen;
  /** The kind of the frame being sent. */
  sending: string;
}

export class RaftSimulation implements DiskObserver {
  readonly scheduler = new Scheduler();
  readonly setting: Setting;
  readonly network: Network;
  readonly ids: readonly string[];
  readonly initialVoters: readonly string[];
  /** The nemesis, while it is active. */
  watch: Watch | null = null;
  private readonly seed: number;
  private readonly random: Prng;
  private readonly bug: Bug | null;
  private readonly places = new Map<string, Place>();
  /** The checkers, by the hooks that they implement. */
  private readonly checkers: Readonly<Record<Hook, readonly Checker[]>>;
  private readonly leaders = new OneLeaderATerm();
  private readonly clients: Clients;
  private readonly diskCounts: DiskCounts = { ...NO_DISK_COUNTS };
  private readonly notes: MemberStatusRecords | null;
  /** Members with events since the last check. */
  private readonly touched: Place[] = [];
  private snapshotsInstalled = 0;
  private problem: Error | null = null;

  constructor(seed: number, bug: Bug | null) {
    this.seed = seed;
    this.random = new Prng(seed);
    this.bug = bug;
    this.setting = drawSetting(this.random.fork());
    const { voters, spares, clients } = this.setting;
    this.ids = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].slice(0, voters + spares);
    this.initialVoters = this.ids.slice(0, voters);
    const checkers: readonly Checker[] = [
      this.leaders,
      new CommittedSurvives(),
      new LogMatching(),
      new StatesAgree(),
      new AppliedOnce(),
      new MembershipSafety(),
      new MembershipsAgree(),
      new PreVotes(),
      new Monotonic(),
    ];
    const of = (hook: Hook) => checkers.filter((checker) => checker[hook] !== undefined);
    this.checkers = {
      afterEvent: of('afterEvent'),
      sent: of('sent'),
      refused: of('refused'),
      ran: of('ran'),
      loaded: of('loaded'),
      applied: of('applied'),
    };
    this.network = new Network(this.scheduler, this.random.fork(), (from, to, frame) => this.deliver(from, to, frame));
    for (const id of this.ids) this.found(id);
    const noteRefused = (operation: number) => this.check('refused', (checker) => checker.refused?.(operation));
    this.clients = new Clients(this.scheduler, this.random.fork(), () => this.pickMember(), noteRefused, clients);
    this.notes = this.setting.restores ? new MemberStatusRecords(this.random.fork(), bug?.acceptsLoss ?? false) : null;
  }

  /** Throws a `Violation`, `Stuck`, or an error of the code under test. */
  async run(): Promise<SimulationReport> {
    for (const id of this.ids) this.restart(id);
    const nemesis = new Nemesis(this, this.random.fork());
    nemesis.start();
    this.clients.start();
    await this.pass(this.setting.faultsMs);
    this.clients.stop();
    nemesis.stop();
    const healedAtMs = this.scheduler.nowMs;
    await converge(this);
    const convergedMs = this.scheduler.nowMs - healedAtMs;
    checkLinearizable(this.clients.history);
    const { acknowledgedWrites, completed } = this.clients;
    const { network, diskCounts, leaders, snapshotsInstalled, seed } = this;
    return {
      seed,
      events: network.counts.delivered + diskCounts.completed + completed,
      faults: nemesis.counts,
      network: network.counts,
      disk: diskCounts,
      elections: leaders.elections,
      acknowledgedWrites,
      snapshotsInstalled,
      convergedMs,
    };
  }

  // --- for the nemesis ---

  isUp(id: string): boolean {
    return this.place(id).member !== null;
  }

  member(id: string): Member | null {
    return this.place(id).member;
  }

  host(id: string): Host {
    return this.place(id).host;
  }

  disk(id: string): Disk {
    return this.place(id).disk;
  }

  /** Returns the number of entries that the member retains for lagging followers. */
  keptEntries(id: string): number {
    return this.place(id).keepEntries;
  }

  crash(id: string): void {
    const place = this.place(id);
    const { member } = place;
    if (member === null && !place.booting) return;
    place.host.crash();
    place.disk.crash();
    place.member = null;
    place.booting = false;
    place.observed = null;
    for (const end of member?.waiting ?? []) end();
  }

  /** Returns null if this run keeps no status records. */
  copyDisk(id: string): Disk | null {
    const { disk } = this.place(id);
    return this.notes?.copied(disk, disk.copy()) ?? null;
  }

  /** Restores this copy of the member's disk at its next start. */
  putBack(id: string, copy: Disk): void {
    this.place(id).putBack = copy;
  }

  restart(id: string): void {
    const place = this.place(id);
    if (place.member === null && !place.booting) this.boot(place).catch((error: unknown) => this.fail(error));
  }

  // --- for the checkers ---

  durableAt(id: string, index: number, term: number): boolean {
    return this.place(id).disk.holds(index, term);
  }

  private place(id: string): Place {
    const place = this.places.get(id);
    if (place === undefined) throw new Error(`no host ${id}`);
    return place;
  }

  private found(id: string): void {
    const touched = () => {
      if (this.touched.at(-1) !== place) this.touched.push(place);
    };
    const host = new Host(id, this.scheduler, 0.9 + this.random.unit() * 0.2, touched);
    const voters = this.initialVoters.includes(id) ? this.initialVoters : [];
    const disk = new (this.setting.records ? LevelDisk : Disk)(
      host,
      configurationOf(voters),
      this.random.fork(),
      this.diskCounts,
    );
    disk.conditions.writeMs = this.setting.diskMs;
    const { keepEntries: choice } = this.setting;
    const keepEntries = choice[this.random.below(choice.length)] as number;
    const place: Place = {
      id,
      host,
      disk,
      putBack: null,
      keepEntries,
      member: null,
      booting: false,
      observed: null,
      ledTerm: 0,
      seen: { ...NOTHING_SEEN },
      sending: '',
    };
    this.places.set(id, place);
  }

  private async boot(place: Place): Promise<void> {
    const { id, host } = place;
    const disk = place.putBack ?? place.disk;
    const alive = host.lifeline();
    place.booting = true;
    const registers = this.registersOf(place, alive);
    const admission = Promise.withResolvers<void>();
    let node: RaftNode;
    try {
      node = await RaftNode.open(this.optionsOf(place, disk, registers, alive, this.notes && admission.promise));
      if (this.notes !== null && alive() && !(await this.notes.admit(node, host, disk))) {
        if (alive()) this.restoreNewest(place);
        return;
      }
    } catch (error) {
      if (alive()) this.onFatal(id, error);
      return;
    }
    if (!alive()) return;
    place.booting = false;
    place.putBack = null;
    place.disk = disk;
    const { state } = inside(node);
    const observed: Observed = {
      id,
      state,
      get entries() {
        return entriesOf(state);
      },
    };
    place.member = { node, registers: registers.machine, waiting: new Set() };
    place.observed = observed;
    place.ledTerm = 0;
    onTransmit(node, (to, kind, message) => {
      if (!alive()) return;
      place.sending = kind;
      if (message !== null) this.check('sent', (checker) => checker.sent?.(observed, message));
      this.watch?.sent(id, to, kind);
    });
    this.bug?.plant({ id, node, disk, inside: inside(node) });
    admission.resolve();
  }

  /** Switches back to the newest disk, as an administrator does after a member was rejected for an outdated one. */
  private restoreNewest(place: Place): void {
    place.putBack = null;
    this.crash(place.id);
    this.restart(place.id);
  }

  private registersOf(
    { id }: Place,
    alive: () => boolean,
  ): { readonly machine: Registers; storage: RaftStorage | null } {
    const observer: RegistersObserver = {
      ran: (index, write) => {
        if (alive()) this.check('ran', (checker) => checker.ran?.(id, index, write));
      },
      loaded: (values) => {
        const { storage } = registers;
        if (storage === null || !alive()) return;
        if (storage.applied > storage.initial.applied) this.snapshotsInstalled++;
        this.check('loaded', (checker) => checker.loaded?.(id, storage.applied, values));
      },
    };
    const registers = { machine: new Registers(observer), storage: null as RaftStorage | null };
    return registers;
  }

  private optionsOf(
    place: Place,
    disk: Disk,
    registers: { readonly machine: Registers; storage: RaftStorage | null },
    alive: () => boolean,
    admission: Promise<void> | null,
  ): RaftOptions {
    const { id, host, keepEntries } = place;
    const { electionTicks, heartbeatTicks, core, snapshotChunkBytes } = this.setting;
    return {
      id,
      directory: '',
      bootstrap: [],
      stateMachine: registers.machine,
      transport: {
        send: (to, frame) => {
          if (alive()) this.network.send(id, to, frame, place.sending);
        },
      },
      clock: host.clock,
      log: silentLog,
      random: this.random.fork(),
      electionTicks,
      heartbeatTicks,
      keepEntries,
      core,
      snapshotChunkBytes,
      openStorage: async () => {
        registers.storage = await disk.open();
        return registers.storage;
      },
      ...(admission && { admission }),
      onApplied: (index) => {
        if (alive()) this.check('applied', (checker) => checker.applied?.(id, index));
      },
      fatal: (error) => {
        if (alive()) this.onFatal(id, error);
      },
    };
  }

  private deliver(from: string, to: string, frame: Uint8Array): void {
    const place = this.place(to);
    const { host, member } = place;
    if (member === null) return;
    // A paused process receives the frame when it resumes.
    if (host.isPaused) {
      host.in(0, () => this.receive(member, from, frame));
    } else {
      host.touched();
      this.receive(member, from, frame);
    }
  }

  private receive(member: Member, from: string, frame: Uint8Array): void {
    this.network.counts.delivered++;
    member.node.receive(from, frame);
  }

  /** An injected disk error crashes the process, as designed. Any other error fails the run. */
  private onFatal(id: string, error: unknown): void {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') {
      this.fail(new Violation('recovery', `${id} cannot reopen its disk after a crash: ${error.message}`));
    } else if (isInjected(error)) {
      this.crash(id);
      this.scheduler.in(100, () => this.restart(id));
    } else {
      this.fail(error);
    }
  }

  private check(hook: Hook, ask: (checker: Checker) => void): void {
    try {
      for (const checker of this.checkers[hook]) ask(checker);
    } catch (error) {
      this.fail(error);
    }
  }

  private fail(error: unknown): void {
    if (error instanceof AssertionFailure) this.problem ??= new Violation('assertions', error.message);
    else this.problem ??= error instanceof Error ? error : new Error(String(error));
  }

  private pickMember(): Member | null {
    const { ids } = this;
    const start = this.random.below(ids.length);
    for (let at = 0; at < ids.length; at++) {
      const member = this.member(ids[(start + at) % ids.length] as string);
      if (member !== null) return member;
    }
    return null;
  }

  /** Advances simulated time. Throws the first failure. */
  pass(durationMs: number): Promise<void> {
    const endMs = this.scheduler.nowMs + durationMs;
    return eachTurn(() => {
      this.look();
      if (this.problem !== null) throw this.problem;
      return this.scheduler.step(endMs);
    });
  }

  /** Runs the checkers on the members that the last event has touched. */
  private look(): void {
    const { touched } = this;
    for (const place of touched) {
      const { observed } = place;
      if (observed === null || !hasNews(place.seen, observed)) continue;
      this.check('afterEvent', (checker) => checker.afterEvent?.(observed, this));
      const { role, term } = observed.state;
      if (role !== 'leader' || place.ledTerm === term) continue;
      place.ledTerm = term;
      this.watch?.leads(place.id);
    }
    touched.length = 0;
  }
}

/** Returns true if the state that the checkers depend on has changed, and updates `seen`. */
function hasNews(seen: Seen, { state, entries }: Observed): boolean {
  const { role, term, log } = state;
  const end = entries[entries.length - 1];
  const { committed, baseIndex } = log;
  const isOld =
    seen.state === state &&
    seen.role === role &&
    seen.term === term &&
    seen.committed === committed &&
    seen.baseIndex === baseIndex &&
    seen.end === end;
  if (isOld) return false;
  seen.state = state;
  seen.role = role;
  seen.term = term;
  seen.committed = committed;
  seen.baseIndex = baseIndex;
  seen.end = end;
  return true;
}

/** Returns true if the error, or one of its causes, was injected by the simulator. */
function isInjected(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return error instanceof SimulatedDiskError || isInjected(error.cause);
}
