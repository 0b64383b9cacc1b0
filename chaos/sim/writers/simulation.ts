/** One run of the `writers` scenario: the nodes of `ownership`, whose clients are subject to the one-writer rule. */
import { Prng } from '../../../src/base/index.ts';
import { isEncryptedSeed } from '../encryption.ts';
import { drawLevel } from '../levels.ts';
import type { DataBugTarget } from '../ownership/randomized/bugs/bug.ts';
import { ClusterNemesis } from '../ownership/randomized/cluster-nemesis.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import { drawSetting, type Setting } from '../ownership/randomized/setting.ts';
import { SimCluster } from '../ownership/randomized/sim-cluster.ts';
import type { StoreConditions } from '../ownership/randomized/store.ts';
import { type Report, Stuck } from '../scenario.ts';
import type { WritersBug } from './bugs.ts';
import { Guests } from './guests.ts';
import { drawMoves, type Nemesis, strike, upgrade } from './moves.ts';
import { type Machine, NodeClients } from './node-clients.ts';
import { Oracle } from './oracle.ts';

/** The guard alone may delay a change for 20 s. */
const CONVERGENCE_MS = 60_000;

/** Leaves changes in flight while other requests complete. */
const SLOW_WRITES: Partial<StoreConditions> = { slowChance: 0.4, slowMs: 400, slowKind: 'write' };

/** The steps of the protocol after which a fault may strike. */
const STEPS = ['ticket', 'claim', 'switch', 'checkpoint'] as const;
type Step = (typeof STEPS)[number];

function drawWritersSetting(seed: number, random: Prng): Setting {
  const setting = drawSetting(random);
  const isExact = setting.fence === 'guard' && random.chance(0.6);
  const guests = { ...setting.guests, thinkMs: 10 + 30 * random.unit() };
  return { ...setting, names: ['a', 'b', 'c'], faultsMs: 12_000, guests, isExact, isEncrypted: isEncryptedSeed(seed) };
}

export class WritersSimulation extends SimCluster {
  readonly oracle = new Oracle(this);
  readonly guests: Guests;
  readonly snapshots: string[] = [];
  readonly counts = {
    lostQuorums: 0,
    fullStores: 0,
    lostConnections: 0,
    checkpoints: 0,
    throttles: 0,
    disconnects: 0,
    sharings: 0,
    upgrades: 0,
  };
  /** The reads of a volume up to 64 MiB do not count. */
  readonly isLarge: boolean;
  wasFull = false;
  /** The guests send no more random requests. */
  isEnding = false;
  /** No guest can connect before this time. */
  reconnectFromMs = 0;
  private readonly bug: WritersBug | null;
  private readonly level: number;
  private readonly nemesis: Nemesis;
  private readonly saveMs: number;
  private readonly strikeChances: ReadonlyMap<Step, number>;
  private readonly machines = new Map<SimNode, Machine>();
  private readonly clients = new Map<SimNode, NodeClients>();

  constructor(seed: number, bug: WritersBug | null, level = drawLevel(new Prng(seed).fork().fork())) {
    const random = new Prng(seed);
    super(drawWritersSetting(seed, random.fork()), random);
    this.bug = bug;
    this.level = level;
    this.isLarge = random.chance(0.85);
    this.saveMs = random.chance(0.5) ? 1 : 80;
    this.strikeChances = new Map(STEPS.map((step) => [step, random.chance(0.45) ? 0.5 : 0]));
    this.guests = new Guests(this, random.fork());
    this.nemesis = new ClusterNemesis(this, random.fork());
  }

  async run(): Promise<Report> {
    const { nemesis, oracle, random } = this;
    for (const node of this.nodes) node.start();
    await this.found(this.level, (this.isLarge ? 128 : 32) << 20);
    if (random.chance(0.25)) for (const { storeConditions } of this.nodes) Object.assign(storeConditions, SLOW_WRITES);
    nemesis.playRandomly(drawMoves(random), 150 * 8 ** random.unit());
    nemesis.later(4_000 * random.unit(), () => upgrade(nemesis));
    await this.play().finally(() => oracle.invariant.check());
    const { migrations: handovers, ...faults } = nemesis.counts;
    const { acknowledgedWrites, ...observed } = oracle.counts;
    const totals = {
      events: this.events + this.disk.operations,
      crashes: faults.crashes + faults.dataDeaths + faults.powerFailures,
      partitions: faults.partitions + faults.oneWayPartitions + faults.bridgePartitions,
      pauses: faults.pauses + faults.dataPauses + faults.controlPauses,
      handovers,
      acknowledgedWrites,
    };
    return { totals, counts: { ...faults, ...this.counts, ...this.guests.counts, ...observed } };
  }

  private async play(): Promise<void> {
    let hasEnded = false;
    this.guests.live().then(
      () => {
        hasEnded = true;
      },
      (error: unknown) => this.fail(error),
    );
    await this.pass(this.setting.faultsMs);
    this.isEnding = true;
    this.disk.isFull = false;
    this.nemesis.stop();
    for (let waitedMs = 0; !hasEnded; waitedMs += 50) {
      if (waitedMs >= CONVERGENCE_MS) {
        const stalled = this.guests.running.filter(({ inFlight }) => inFlight > 0).map(({ options }) => options.number);
        throw new Stuck(`the guests [${stalled}] are still stalled ${CONVERGENCE_MS} ms after the last fault`);
      }
      await this.pass(50);
    }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.in(ms, resolve));
  }

  machineOf(node: SimNode): Machine {
    const machine = this.machines.get(node) ?? { stored: [], pids: new Set() };
    this.machines.set(node, machine);
    return machine;
  }

  /** Returns null while the node accepts no connections. */
  clientsOf(node: SimNode): NodeClients | null {
    return (node.data?.serving && this.scheduler.nowMs >= this.reconnectFromMs && this.clients.get(node)) || null;
  }

  reached(step: Step, node: SimNode): void {
    if (this.random.chance(this.strikeChances.get(step) ?? 0)) strike(this.nemesis, node);
  }

  losePower(downMs: () => number): void {
    for (const node of this.nodes) {
      node.crash();
      const machine = this.machineOf(node);
      machine.stored = machine.stored.filter(({ identity }) => identity.kind === 'connection');
      this.scheduler.in(downMs(), () => node.start());
    }
    this.disk.losePower(this.random);
    this.guests.powerFailed();
    this.oracle.powerFailed();
  }

  override startClients(node: SimNode): NodeClients {
    const clients = new NodeClients(node, this.machineOf(node), this.random.fork(), this.saveMs);
    this.clients.set(node, clients);
    return clients;
  }

  plantData(target: DataBugTarget): void {
    this.oracle.watch(target);
    this.bug?.plant(target, (this.clients.get(this.node(target.name)) as NodeClients).table);
  }

  plantControl(): void {}

  applied(): void {}

  dataDied(): void {
    for (const [node, clients] of this.clients) {
      if (node.data !== null) continue;
      this.oracle.dataDied(node);
      clients.died();
    }
  }
}
