/**
 * The processes around the object index on a simulated disk: owners that crash, pause and lose power, gateways, and GC.
 * A subclass supplies the clients. The seed determines the history.
 */
import { type ArchipelagoError, Prng, silentLog } from '../../../src/base/index.ts';
import { ClosedLogs } from '../../../src/mapper/index.ts';
import type { IndexCaller } from '../../../src/objects/calls.ts';
import { BlockIdAllocator } from '../../../src/objects/data/block-ids.ts';
import { GatewayGenerations } from '../../../src/objects/data/gateway-generations.ts';
import { isEncryptedSeed } from '../encryption.ts';
import { ManualClock } from '../manual-clock.ts';
import { Stuck } from '../scenario.ts';
import { nextTurn } from '../turns.ts';
import { expectNothingDead, SimCollector } from '../volume/collector.ts';
import { SimRegistry } from '../volume/registry.ts';
import type { SteppedStore, StorageBackend } from '../volume/setting.ts';
import { encryptedBackend, simulatedBackend } from '../volume/store.ts';
import type { Hooks } from './bugs.ts';
import { OwnerProcess } from './owner-process.ts';
import { SimRequests } from './requests.ts';

const NODES = ['n1', 'n2'];
const GATEWAYS = 2;
const STEP_MS = 500;
const MOST_STEPS = 10_000;
/** Longer than the retention of tombstones, and of the generations of unresponsive gateways. */
const LONG_MS = 3 * 3_600_000;

export interface IndexSimulationOptions {
  readonly seed: number;
  /** The feature level. */
  readonly level: number;
  readonly steps: number;
  readonly deaths: number;
  readonly faults: boolean;
  /** The run starts with clones of objects that were deleted and reclaimed after their maps were built. */
  readonly hasLateClones?: boolean;
  readonly hooks?: Hooks;
}

/** A process that writes blocks and commits them. */
export interface Gateway {
  readonly store: SteppedStore;
  readonly clock: ManualClock;
  readonly stock: BlockIdAllocator;
  /** True while the gateway is paused, which can last arbitrarily long. */
  isPaused: boolean;
}

export abstract class IndexSimulation {
  readonly faults = { deaths: 0, powerFailures: 0, pauses: 0, collected: 0, digs: 0 };
  readonly requests: SimRequests;
  protected readonly ask: IndexCaller;
  protected readonly options: IndexSimulationOptions;
  protected readonly prng: Prng;
  protected readonly ground: StorageBackend;
  protected readonly registry = new SimRegistry();
  private processes: OwnerProcess[] = [];
  private stale: OwnerProcess[] = [];
  protected gateways: Gateway[] = [];
  private collectors: SimCollector[] = [];
  private readonly closedLogs = new ClosedLogs();
  private readonly waiting: (() => void)[] = [];
  /** The stores of running downloads. */
  protected readonly readers = new Set<SteppedStore>();
  private failure: unknown = null;
  protected isCalm = false;
  protected isPurging = false;
  /** True while an operation waits for a long jump in time. */
  private isHurried = false;
  /**
   * The number of objects being deleted while they are cloned. Owners rarely crash meanwhile, because a new owner
   * restarts the ages of tombstones and maps.
   */
  protected losing = 0;

  constructor(options: IndexSimulationOptions) {
    this.options = options;
    this.prng = new Prng(options.seed);
    const guard = (work: Promise<void>) => this.guard(work);
    this.requests = new SimRequests({
      prng: this.prng,
      deliver: this.deliver,
      turn: () => this.turn(),
      guard,
    });
    this.ask = this.requests.ask;
    const ground = simulatedBackend(this.prng.chance(0.5) ? 'guard' : 'copy');
    this.ground = isEncryptedSeed(options.seed) ? encryptedBackend(ground) : ground;
    this.processes = NODES.map((node) => this.start(node));
    this.registry.apply({ type: 'raiseLevel', level: options.level });
    this.registry.apply({ type: 'createTable', createdAt: new Date(0).toISOString() });
    this.gateways = Array.from({ length: GATEWAYS }, () => this.startGateway());
  }

  get events(): number {
    return this.ground.operations;
  }

  /** Starts one operation of a client. */
  protected abstract act(): Promise<void>;

  // ---- time ----

  protected async step(): Promise<void> {
    const { prng, options } = this;
    if (!this.isCalm) {
      if (prng.chance(0.4)) this.guard(this.act());
      if (prng.chance(options.deaths / (this.losing > 0 ? 10 : 1))) this.replace(prng.below(NODES.length));
      if (prng.chance(0.01)) this.pick(this.gateways).isPaused = true;
      if (prng.chance(0.05)) this.pick(this.gateways).isPaused = false;
      if (prng.chance(0.004)) this.gateways[prng.below(GATEWAYS)] = this.startGateway();
      if (prng.chance(0.02)) this.changeFaultRates();
      if (this.collectors.length < 2 && prng.chance(0.05)) this.collect();
      if (this.readers.size === 0 && !this.isPurging && prng.chance(0.01)) this.guard(this.giveUpGraves());
    }
    for (const { store } of this.processes) for (let i = prng.below(8); i > 0; i--) store.step();
    for (const store of this.readers) store.step();
    for (const { store } of this.stale) if (prng.chance(0.1)) store.step();
    for (const { store, isPaused } of this.gateways)
      if (!isPaused) for (let i = prng.below(4); i > 0; i--) store.step();
    for (const { store } of this.collectors) for (let i = prng.below(20); i > 0; i--) store.step();
    for (const process of this.processes) if (prng.chance(0.3)) process.hear();
    // Time occasionally jumps, but not during a download, which is guaranteed only for two hours.
    const isLong = this.readers.size === 0 && !this.isPurging && (this.isHurried || prng.chance(0.01));
    if (isLong) this.isHurried = false;
    // A purge for free space must happen before the generations of maps close by themselves.
    this.advance(isLong ? LONG_MS : STEP_MS * prng.below(this.isPurging ? 2 : 20));
    for (const wake of this.waiting.splice(0)) wake();
    this.endCollectors();
    await nextTurn();
    if (this.failure) throw this.failure;
  }

  private advance(ms: number): void {
    for (const { clock } of [...this.processes, ...this.stale, this.requests]) clock.advance(ms);
    for (const { clock, isPaused } of this.gateways) if (!isPaused) clock.advance(ms);
  }

  protected turn(): Promise<void> {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  protected async until<Value>(work: Promise<Value>): Promise<Value> {
    let isOver = false;
    const over = work.finally(() => {
      isOver = true;
    });
    // The error is thrown at the end.
    over.catch(() => undefined);
    for (let steps = 0; !isOver; steps++) {
      if (steps > MOST_STEPS) throw new Stuck('an operation did not finish');
      await this.step();
    }
    return over;
  }

  private guard(work: Promise<void>): void {
    work.catch((error: unknown) => {
      this.failure ??= error;
    });
  }

  protected pick<Value>(values: readonly Value[]): Value {
    return values[this.prng.below(values.length)] as Value;
  }

  // ---- processes ----

  private start(node: string): OwnerProcess {
    const process = new OwnerProcess(node, this.ground, this.registry, this.prng.next32());
    this.options.hooks?.owner?.(process.owner);
    return process;
  }

  private startGateway(): Gateway {
    const clock = new ManualClock();
    const stock = new BlockIdAllocator(new GatewayGenerations(this.ask, clock, silentLog), clock);
    return { store: this.ground.open(this.prng.next32()), clock, stock, isPaused: false };
  }

  /** Crashes a process, fails the power of all, or pauses a process beyond its lease. */
  private replace(place: number): void {
    const { prng, stale } = this;
    const process = this.processes[place] as OwnerProcess;
    // By the process's clock a pause outlasts every tombstone, which would end a download in flight.
    if (stale.length < 2 && prng.chance(0.4) && this.readers.size === 0) {
      this.faults.pauses++;
      process.expire();
      stale.push(process);
      this.processes[place] = this.start(process.node);
      return;
    }
    if (prng.chance(0.5)) {
      this.faults.deaths++;
      process.die();
      this.processes[place] = this.start(process.node);
      return;
    }
    this.faults.powerFailures++;
    for (const each of [...this.processes, ...stale]) each.die();
    for (const { store } of [...this.collectors, ...this.gateways]) store.die();
    this.stale = [];
    this.collectors = [];
    this.ground.losePower(prng);
    this.processes = NODES.map((node) => this.start(node));
    this.gateways = this.gateways.map(() => this.startGateway());
  }

  private changeFaultRates(): void {
    for (const { store } of this.processes) {
      store.atOnce = this.pick([0, 0.3, 0.9]);
      const isFaulty = this.options.faults && !this.isCalm;
      store.faults.noSpace = isFaulty ? this.pick([0, 0, 0.1]) : 0;
      store.faults.ioError = isFaulty ? this.pick([0, 0, 0.02]) : 0;
      store.faults.syncError = isFaulty ? this.pick([0, 0, 0.05]) : 0;
    }
  }

  // ---- clients ----

  private readonly deliver = ((name, request) => {
    const owner = this.registry.records().find(({ kind }) => kind === 'table')?.owner;
    return (this.processes.find(({ node }) => node === owner?.node) ?? this.pick(this.processes)).answer(name, request);
  }) as IndexCaller;

  protected async whileAlive(gateway: Gateway, work: Promise<void>): Promise<boolean> {
    let isOver = false;
    const over = work.then(() => {
      isOver = true;
    });
    while (!isOver && this.gateways.includes(gateway)) await Promise.race([over, this.turn()]);
    return isOver;
  }

  /** Jumps in time twice: first the tombstone expires, then the journal that refers to it is checkpointed. */
  protected async outliveTombstones(): Promise<void> {
    for (let times = 2; times > 0; times--) {
      this.isHurried = true;
      while (this.isHurried) await this.turn();
      for (let turns = 20; turns > 0; turns--) await this.turn();
    }
  }

  // ---- garbage collection ----

  private collect(): SimCollector {
    const collector = new SimCollector(
      this.ground,
      this.registry,
      this.prng.next32(),
      this.closedLogs,
      this.options.hooks?.collection,
    );
    this.collectors.push(collector);
    return collector;
  }

  private endCollectors(): void {
    for (const { outcome, freed } of this.collectors) {
      if (outcome === null) continue;
      // Another collector has overtaken this one.
      if (outcome.error && (outcome.error as ArchipelagoError).code !== 'unavailable') throw outcome.error;
      this.faults.collected += freed;
    }
    this.collectors = this.collectors.filter(({ outcome }) => outcome === null);
  }

  /** Purges tombstones, as on a full disk. No download may run, because the purge would break it. */
  protected async giveUpGraves(): Promise<void> {
    this.isPurging = true;
    await this.ask('giveUpGraves', {});
    this.isPurging = false;
    this.faults.digs++;
  }

  /** Runs a whole GC cycle, unless two are running already. */
  protected async collectOnce(): Promise<void> {
    if (this.collectors.length >= 2) return;
    const collector = this.collect();
    while (collector.outcome === null && this.collectors.includes(collector)) await this.turn();
  }

  /** Ends all faults, and starts no more operations. */
  protected calmDown(): void {
    this.isCalm = true;
    this.changeFaultRates();
    for (const gateway of this.gateways) gateway.isPaused = false;
  }

  /** Lets all tombstones expire and all generations close. */
  protected async expireEverything(): Promise<void> {
    // A new ownership finishes the cleanup of the previous one.
    await this.until(Promise.all(this.processes.map(({ owner }) => owner.release())));
    await this.until(this.ask('look', { account: 'a', container: null, name: null }));
    for (let round = 0; round < 4; round++) {
      this.advance(LONG_MS);
      for (let turns = 0; turns < 200; turns++) await this.step();
    }
  }

  /** Checks that the store finally holds exactly the data that the index refers to. Returns an open store. */
  protected async expectNothingDead(): Promise<SteppedStore> {
    for (const gateway of this.gateways) gateway.isPaused = true;
    await this.until(Promise.all(this.processes.map(({ owner }) => owner.release())));
    for (let cycle = 0; cycle < 2; cycle++) {
      this.collect();
      while (this.collectors.length > 0) await this.step();
    }
    const store = this.ground.open(this.prng.next32());
    this.readers.add(store);
    await this.until(expectNothingDead(store, this.registry));
    return store;
  }
}
