/**
 * A simulated node: two processes on one host, with one clock, a disk for the Raft log and access to the shared store.
 */
import { AssertionFailure, type Prng } from '../../../../src/base/index.ts';
import { configurationOf } from '../../../../src/raft/index.ts';
import { encryptInPlace } from '../../encryption.ts';
import { Host } from '../../host.ts';
import { Disk, type DiskCounts, SimulatedDiskError } from '../../raft/disk.ts';
import { CachedStore, TimedCacheDisk } from './cached-store.ts';
import { ControlProcess } from './control-process.ts';
import type { DataLink } from './data-links.ts';
import { DataProcess } from './data-process.ts';
import { makePipe, type Pipe } from './pipe.ts';
import type { SimCluster } from './sim-cluster.ts';
import { type StoreConditions, TimedStore } from './store.ts';

const DATA_RESTART_MS = 50;
const DATA_RETRY_MS = 200;

export class SimNode {
  readonly name: string;
  readonly controlHost: Host;
  readonly dataHost: Host;
  readonly disk: Disk;
  readonly storeConditions: StoreConditions;
  readonly cacheDisk: TimedCacheDisk | null;
  control: ControlProcess | null = null;
  data: DataProcess | null = null;
  private pipe: Pipe | null = null;
  private readonly sim: SimCluster;
  private readonly random: Prng;

  constructor(sim: SimCluster, name: string, random: Prng, diskCounts: DiskCounts) {
    this.sim = sim;
    this.name = name;
    this.random = random;
    const { setting, scheduler } = sim;
    const { driftPart, clocksAtEnds } = setting;
    // Favours the extremes of the allowed clock drift.
    const rate =
      1 + driftPart * (random.chance(clocksAtEnds ? 1 : 0.6) ? (random.chance(0.5) ? 1 : -1) : 2 * random.unit() - 1);
    this.controlHost = new Host(`${name} control`, scheduler, rate, () => undefined);
    this.dataHost = new Host(`${name} data`, scheduler, rate, () => undefined);
    const voters = setting.large?.voters ?? setting.names;
    const learners = setting.names.filter((each) => !voters.includes(each));
    this.disk = new Disk(this.controlHost, configurationOf(voters, learners), random.fork(), diskCounts);
    this.disk.conditions.writeMs = setting.logDiskMs;
    this.storeConditions = {
      usualMs: setting.storeMs,
      slowChance: 0,
      slowMs: 2_000,
      slowKind: null,
      takeoverMs: setting.takeoverMs,
    };
    this.cacheDisk = setting.cacheBytes ? new TimedCacheDisk(setting.cacheBytes, this.dataHost, random.fork()) : null;
  }

  get isUp(): boolean {
    return this.control !== null;
  }

  /** The nodes to which the data process has a link. */
  private get dataPeers(): string[] {
    const { names, large } = this.sim.setting;
    return large ? [] : names.filter((other) => other !== this.name);
  }

  start(): void {
    if (this.control !== null) return;
    const alive = this.controlHost.lifeline();
    const control = new ControlProcess({
      name: this.name,
      host: this.controlHost,
      setting: this.sim.setting,
      random: this.random.fork(),
      openStorage: () => this.disk.open(),
      send: (to, frame, kind) => {
        if (alive()) this.sim.network.send(this.name, to, frame, kind);
      },
      startData: () => this.launchData(),
      endData: () => this.killData(),
      isDataStopped: () => this.data === null || this.dataHost.isStopped,
      fatal: (error) => {
        if (alive()) this.fatal(error);
      },
      applied: (each) => {
        if (alive()) this.sim.applied(each);
      },
    });
    this.control = control;
    control.start().then(
      () => {
        if (!alive()) return;
        this.sim.plantControl(control);
        this.bringData(control);
      },
      (error: unknown) => {
        if (alive()) this.fatal(error);
      },
    );
  }

  /** Starts and activates a data process. */
  private bringData(control: ControlProcess): void {
    // It died before activation, and its death starts the next one.
    control.startData().catch(() => undefined);
  }

  private launchData(): Pipe['control'] {
    const { sim, name, dataHost } = this;
    const pipe = makePipe(this.controlHost, dataHost, this.random.fork());
    this.pipe = pipe;
    const links = new Map<string, DataLink>();
    for (const other of this.dataPeers) links.set(other, sim.pair(name, other).begin(name, dataHost));
    const parameters = [sim.disk, this.random.next32(), dataHost, this.storeConditions] as const;
    const store = this.cacheDisk ? new CachedStore(...parameters, this.cacheDisk) : new TimedStore(...parameters);
    if (sim.setting.isEncrypted) encryptInPlace(store);
    store.atOnce = this.random.below(3) * 0.2;
    this.data = new DataProcess({
      name,
      host: dataHost,
      port: pipe.data,
      store,
      links,
      bootId: `boot ${sim.disk.boot}`,
      merges: sim.setting.merges,
      isAged: sim.setting.isAged === true,
      logBudget: sim.logBudgets?.create(dataHost.clock, () => sim.disk.isFull),
      clients: sim.startClients?.(this),
      onInternalError: (message) => sim.fail(new Error(`${name}: ${message}`)),
      started: (bugTarget) => sim.plantData(bugTarget),
    });
    this.applyStoreFaults();
    return pipe.control;
  }

  /** Kills only the data process. Its guests survive, and the control process starts a new one. */
  killData(): void {
    const { control } = this;
    if (this.data === null) return;
    this.endData();
    this.pipe?.control.end();
    if (control === null) return;
    this.controlHost.in(DATA_RESTART_MS + this.random.unit() * DATA_RETRY_MS, () => {
      if (this.control === control && this.data === null) this.bringData(control);
    });
  }

  /** Kills both processes. */
  crash(): void {
    if (this.control === null) return;
    this.controlHost.crash();
    this.disk.crash();
    this.control = null;
    this.endData();
  }

  private endData(): void {
    const { data } = this;
    if (data === null) return;
    this.data = null;
    this.dataHost.crash();
    data.store.die();
    for (const other of this.dataPeers) this.sim.pair(this.name, other).died(this.name);
    this.sim.dataDied(data);
  }

  applyStoreFaults(): void {
    if (this.data !== null) Object.assign(this.data.store.faults, this.sim.storeFaults);
  }

  /** An injected Raft disk error crashes the process, as designed. Any other error fails the run. */
  private fatal(error: unknown): void {
    if (!isInjected(error)) {
      this.sim.fail(error);
      return;
    }
    this.crash();
    this.sim.scheduler.in(100, () => this.start());
  }
}

function isInjected(error: unknown): boolean {
  if (error instanceof AssertionFailure || !(error instanceof Error)) return false;
  return error instanceof SimulatedDiskError || isInjected(error.cause);
}
