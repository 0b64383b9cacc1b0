/**
 * A large cluster in three zones, with the default timing and one volume per VM. All nodes start at once, all VMs boot,
 * a zone dies, and then voters die one by one. No running node may lose its lease, and the frames that the leader sends
 * and receives are counted.
 */
import { Prng } from '../../../src/base/index.ts';
import type { Membership } from '../../../src/cluster/membership/membership.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { CurrentNames } from '../../../src/services/nbd-clients/current-names.ts';
import type { Device } from '../../../src/volume/device.ts';
import { Violation } from '../../checkers/checker.ts';
import { LeasesEndFirst } from '../../checkers/leases-end-first.ts';
import { BLOCK_BYTES } from '../ownership/cluster.ts';
import { type ControlProcess, RAFT_FRAME } from '../ownership/randomized/control-process.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import { drawSetting } from '../ownership/randomized/setting.ts';
import { SimCluster } from '../ownership/randomized/sim-cluster.ts';
import { Stuck } from '../scenario.ts';
import { ControlLinks } from './links.ts';
import { startMembership } from './members.ts';
import { Writer } from './writer.ts';

const VOTERS = 7;
const ZONES = 3;
/** The limit on the frames that the leader sends, per second and running node. */
export const MAX_FRAME_RATE = 20;
/** VMs boot within this time. */
const BOOT_MS = 3_000;
/** Long enough to replace dead voters, which takes a minute. */
const WITHIN_MS = 90_000;
const STEP_MS = 250;

export interface CloudSize {
  readonly nodes: number;
  readonly writers: number;
  /** The number of voters that die one by one. Every other one is the leader. */
  readonly voterDeaths: number;
}

export interface Phase {
  readonly name: string;
  readonly seconds: number;
  readonly runningNodes: number;
  /** Frames to and from the leader, per second and running node. */
  readonly frameRate: number;
  /** The part of `frameRate` that the leader sends. */
  readonly sentRate: number;
}

export class Cloud extends SimCluster {
  private readonly size: CloudSize;
  private readonly writers: readonly Writer[];
  private readonly leases = new LeasesEndFirst();
  private readonly memberships = new Map<string, Membership>();
  private readonly links: ControlLinks = new ControlLinks(this);
  private highestIndex = 0;
  private sent = 0;
  private received = 0;

  constructor(seed: number, size: CloudSize) {
    const random = new Prng(seed);
    const names = Array.from({ length: size.nodes }, (_, at) => `n${String(at).padStart(4, '0')}`);
    const timing = { timing: { leaseMs: 2_000, driftMs: 100 }, renewMs: 500, tickMs: 250, electionTicks: 4 };
    const hardware = { networkMs: 1, logDiskMs: 2, storeMs: 1, driftPart: 0.01 };
    const large = { voters: names.slice(0, VOTERS) };
    super(
      { ...drawSetting(random.fork()), ...timing, ...hardware, names, large, keepEntries: 8_192, merges: false },
      random,
    );
    this.size = size;
    this.writers = Array.from(
      { length: size.writers },
      (_, at) => new Writer(`m${at}`, this.nodes[at % size.nodes] as SimNode, this),
    );
    const send = this.network.send.bind(this.network);
    this.network.send = (from, to, frame, kind) => {
      this.count(from, to);
      if (this.links.carries(from, to, frame[0] === RAFT_FRAME)) send(from, to, frame, kind);
    };
  }

  /** Calls `report` after each phase. */
  async run(report: (phase: Phase) => void): Promise<void> {
    const phase = async (name: string, work: () => Promise<void>) => report(await this.measure(name, work));
    await phase('all nodes start', () => this.startNodes());
    await phase('volumes are created', () => this.createVolumes());
    await phase('all VMs boot', async () => {
      for (const writer of this.writers) writer.boot(writer.node, BOOT_MS * this.random.unit());
      await this.expectServed();
    });
    await phase('steady state', () => this.pass(5_000));
    const zone = this.zoneOf(this.leading.name);
    await phase("the leader's zone dies", () => this.kill(this.nodes.filter(({ name }) => this.zoneOf(name) === zone)));
    for (let death = 0; death < this.size.voterDeaths; death++) {
      await phase('dead voters are replaced', () => this.until('all voters are running', () => this.hasAllVoters));
      const { name, raft } = this.leading;
      const victim = death % 2 === 0 ? name : (raft.status().voters.find((voter) => voter !== name) as string);
      await phase(victim === name ? 'the leader dies' : 'a voter dies', () => this.kill([this.node(victim)]));
    }
  }

  /** Attaches by name, as an NBD client does. The client's registration at the leader is only counted. */
  async attach({ name, control, data }: SimNode, volume: string): Promise<Device> {
    const { raft } = control!;
    const device = await new CurrentNames(data!.volumes, (timeoutMs) => raft.readBarrier({ timeoutMs })).attach(volume);
    const { leader } = raft.status();
    if (leader !== null && leader !== name) this.countCall(name, leader);
    return device;
  }

  plantData(): void {}

  dataDied(): void {}

  plantControl(control: ControlProcess): void {
    const isConnected = (peer: string) => this.links.isStanding(control.name, peer);
    const findVoters = async (peer: string) => {
      this.countCall(control.name, peer);
      return (this.memberships.get(peer) as Membership).standingOf(control.name);
    };
    const zone = this.zoneOf(control.name);
    this.memberships.set(control.name, startMembership(control, { zone, isConnected, findVoters }));
  }

  applied({ raft, registry }: ControlProcess): void {
    // The first node that applies an entry is the one that matters.
    const { appliedIndex } = raft.status();
    if (appliedIndex <= this.highestIndex) return;
    this.highestIndex = appliedIndex;
    try {
      const nodes = registry.nodes();
      this.leases.applied(nodes, (name, livenessEpoch) => this.node(name).data?.leaseHolds(livenessEpoch) === true);
      const lost = nodes.find(({ name, alive, livenessEpoch }) => !alive && livenessEpoch > 0 && this.node(name).isUp);
      if (lost) throw new Violation('leases-of-running-nodes', `node ${lost.name} has lost its lease`);
    } catch (error) {
      this.fail(error);
    }
  }

  private zoneOf(name: string): string {
    return `zone${Number(name.slice(1)) % ZONES}`;
  }

  private get leading(): ControlProcess {
    return this.leader?.control as ControlProcess;
  }

  private get running(): SimNode[] {
    return this.nodes.filter(({ isUp }) => isUp);
  }

  private get hasAllVoters(): boolean {
    const status = this.leader?.control?.raft.coreStatus();
    if (status?.membershipSettled !== true) return false;
    const { voters } = status.configuration;
    if (voters.length < VOTERS) throw new Violation('voter-count', `only ${voters.join(', ')} vote`);
    return voters.every((name) => this.node(name).isUp);
  }

  private count(from: string, to: string): void {
    const leads = (name: string) => this.node(name).control?.raft?.status().role === 'leader';
    if (leads(from)) this.sent++;
    else if (leads(to)) this.received++;
  }

  private countCall(from: string, to: string): void {
    this.count(from, to);
    this.count(to, from);
  }

  private async measure(name: string, work: () => Promise<void>): Promise<Phase> {
    const startMs = this.scheduler.nowMs;
    this.sent = 0;
    this.received = 0;
    await work();
    // A rate needs at least a second.
    await this.pass(Math.max(0, startMs + 1_000 - this.scheduler.nowMs));
    const seconds = (this.scheduler.nowMs - startMs) / 1_000;
    const runningNodes = this.running.length;
    const rate = (frames: number) => frames / seconds / runningNodes;
    return { name, seconds, runningNodes, frameRate: rate(this.sent + this.received), sentRate: rate(this.sent) };
  }

  private async startNodes(): Promise<void> {
    for (const node of this.nodes) node.start();
    await this.until('all nodes have a lease', () => this.nodes.every(({ control }) => control?.leases?.valid));
  }

  private async createVolumes(): Promise<void> {
    const { leading } = this;
    const raise = async () => {
      for (let level = leading.registry.level + 1; level <= LATEST_LEVEL; level++)
        await leading.propose<'raiseLevel'>({ type: 'raiseLevel', level });
    };
    const fields = { sizeBytes: BLOCK_BYTES, blockSizeBytes: BLOCK_BYTES, labels: {}, importer: null };
    const createdAt = new Date(0).toISOString();
    const create = ({ volume: name }: Writer) =>
      leading.propose<'create'>({ type: 'create', name, ...fields, createdAt });
    raise()
      .then(() => Promise.all(this.writers.map(create)))
      .catch((error: unknown) => this.fail(error));
    const last = (this.writers.at(-1) as Writer).volume;
    await this.until('all nodes have all volumes', () =>
      this.nodes.every(({ control }) => control?.registry.byName(last)),
    );
  }

  /** Kills nodes, and boots their VMs on the others. */
  private async kill(victims: readonly SimNode[]): Promise<void> {
    for (const node of victims) node.crash();
    const { running } = this;
    for (const writer of this.writers) {
      if (!writer.node.isUp)
        writer.boot(running[this.random.below(running.length)] as SimNode, BOOT_MS * this.random.unit());
    }
    await this.expectServed();
  }

  /** Waits until every VM has completed a write submitted after this call. */
  private expectServed(): Promise<void> {
    const sinceMs = this.scheduler.nowMs;
    return this.until('all VMs have written', () => this.writers.every(({ submittedMs }) => submittedMs >= sinceMs));
  }

  private async until(what: string, isSo: () => boolean): Promise<void> {
    const endMs = this.scheduler.nowMs + WITHIN_MS;
    while (!isSo()) {
      if (this.scheduler.nowMs >= endMs) throw new Stuck(`it took more than ${WITHIN_MS} ms until ${what}`);
      await this.pass(STEP_MS);
    }
  }
}
