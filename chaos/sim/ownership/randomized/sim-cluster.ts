/**
 * Nodes with the production Raft, registry, leases, volumes and sessions over a simulated network, clock, log and
 * store.
 */
import { AssertionFailure, type Prng } from '../../../../src/base/index.ts';
import { Violation } from '../../../checkers/checker.ts';
import { LogBudgets } from '../../logging.ts';
import { CALM, Network } from '../../network.ts';
import { type DiskCounts, NO_DISK_COUNTS } from '../../raft/disk.ts';
import { Scheduler } from '../../scheduler.ts';
import { eachTurn } from '../../turns.ts';
import { SimDisk } from '../../volume/disk.ts';
import type { SimFaults } from '../../volume/store.ts';
import { BLOCK_BYTES } from '../cluster.ts';
import type { DataBugTarget } from './bugs/bug.ts';
import type { ControlProcess } from './control-process.ts';
import { LinkPair } from './data-links.ts';
import type { DataProcess, NbdClients } from './data-process.ts';
import { SimNode } from './node.ts';
import type { Setting } from './setting.ts';

const FOUNDING_MS = 20_000;

export abstract class SimCluster {
  readonly scheduler = new Scheduler();
  readonly setting: Setting;
  readonly random: Prng;
  readonly network: Network;
  readonly disk: SimDisk;
  readonly logBudgets: LogBudgets | undefined;
  readonly nodes: readonly SimNode[];
  storeFaults: SimFaults = { noSpace: 0, ioError: 0, syncError: 0 };
  protected events = 0;
  protected readonly diskCounts: DiskCounts = { ...NO_DISK_COUNTS };
  protected problem: unknown = null;
  private readonly byName: ReadonlyMap<string, SimNode>;
  private readonly pairs = new Map<string, LinkPair>();

  constructor(setting: Setting, random: Prng) {
    this.setting = setting;
    this.random = random;
    const { names, networkMs, fence } = setting;
    this.disk = new SimDisk(fence, setting.isExact, setting.logging !== undefined);
    this.logBudgets = setting.logging && new LogBudgets(setting.logging);
    this.network = new Network(this.scheduler, random.fork(), (from, to, frame) => this.deliver(from, to, frame));
    this.network.conditions = { ...CALM, delayMs: networkMs };
    const delay = random.fork();
    names.forEach((one, at) => {
      for (const other of setting.large ? [] : names.slice(at + 1)) {
        const pair = new LinkPair([one, other], this.scheduler, random.fork(), () => networkMs * (0.1 + delay.unit()));
        this.pairs.set(`${one} ${other}`, pair);
      }
    });
    this.nodes = names.map((name) => new SimNode(this, name, random.fork(), this.diskCounts));
    this.byName = new Map(this.nodes.map((node) => [node.name, node]));
  }

  /** Called when a data process starts, before it receives any registry state. */
  abstract plantData(bugTarget: DataBugTarget): void;
  abstract plantControl(control: ControlProcess): void;
  /** Called when a node has applied more log entries. */
  abstract applied(control: ControlProcess): void;
  abstract dataDied(data: DataProcess): void;

  /** Called before a data process starts. Without it, no client is identified, and all may write. */
  startClients?(node: SimNode): NbdClients;

  node(name: string): SimNode {
    return this.byName.get(name) as SimNode;
  }

  pair(one: string, other: string): LinkPair {
    return this.pairs.get(one < other ? `${one} ${other}` : `${other} ${one}`) as LinkPair;
  }

  get everyPair(): IterableIterator<LinkPair> {
    return this.pairs.values();
  }

  get leader(): SimNode | null {
    const leaders = this.nodes.filter(({ control }) => control?.raft !== undefined && control.isLeader);
    return leaders[this.random.below(Math.max(1, leaders.length))] ?? null;
  }

  /** The owner according to the newest record on any running node, or null. */
  get owner(): SimNode | null {
    let newest = { epoch: -1, owner: null as string | null };
    for (const { control } of this.nodes) {
      const record = control?.registry.byName('v');
      if (record && record.epoch >= newest.epoch) newest = { epoch: record.epoch, owner: record.owner?.node ?? null };
    }
    return newest.owner === null ? null : this.node(newest.owner);
  }

  /** Returns a violation that a checker has recorded, or null. */
  protected noticed(): unknown {
    return null;
  }

  fail(error: unknown): void {
    if (error instanceof AssertionFailure) this.problem ??= new Violation('assertions', error.message);
    else this.problem ??= error;
  }

  /** Runs a check. An exception fails the run. */
  judge(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.fail(error);
    }
  }

  /** Advances simulated time. Throws the first failure. */
  pass(durationMs: number): Promise<void> {
    const endMs = this.scheduler.nowMs + durationMs;
    return eachTurn(() => {
      this.problem ??= this.noticed();
      if (this.problem !== null) throw this.problem;
      this.events++;
      return this.scheduler.step(endMs);
    });
  }

  /** Waits for the first leader and creates the volume. */
  protected async found(level: number, sizeBytes: number): Promise<void> {
    const endMs = this.scheduler.nowMs + FOUNDING_MS;
    let asked = false;
    while (this.nodes.some(({ control }) => control?.registry.byName('v') == null)) {
      if (this.scheduler.nowMs >= endMs) throw new Error('the nodes did not start');
      await this.pass(100);
      const control = this.leader?.control;
      if (asked || control == null) continue;
      asked = true;
      if (level > control.registry.level)
        control.propose<'raiseLevel'>({ type: 'raiseLevel', level }).catch((error: unknown) => this.fail(error));
      const createdAt = new Date(0).toISOString();
      void control
        .propose<'create'>({
          type: 'create',
          name: 'v',
          sizeBytes,
          blockSizeBytes: BLOCK_BYTES,
          labels: {},
          importer: null,
          createdAt,
        })
        .catch((error: unknown) => this.fail(error));
    }
  }

  private deliver(from: string, to: string, frame: Uint8Array): void {
    const { control, controlHost } = this.node(to);
    if (control?.raft === undefined) return;
    if (controlHost.isPaused) controlHost.in(0, () => this.receive(control, from, frame));
    else this.receive(control, from, frame);
  }

  private receive(control: ControlProcess, from: string, frame: Uint8Array): void {
    this.network.counts.delivered++;
    control.receive(from, frame);
  }
}
