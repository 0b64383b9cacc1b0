/**
 * Nodes with the production Raft, registry, leases, volumes and sessions over a simulated network, clock, log and
 * store.
 */
import { AssertionFailure, type Prng } from '../../../../src/base/index.ts';
import { Violation } from '../../../checkers/checker.ts';
import { CALM, Network } from '../../network.ts';
import { type DiskCounts, NO_DISK_COUNTS } from '../../raft/disk.ts';
import { Scheduler } from '../../scheduler.ts';
import { eachTurn } from '../../turns.ts';
import { SimDisk } from '../../volume/disk.ts';
import type { SimFaults } from '../../volume/store.ts';
import type { DataBugTarget } from './bugs/bug.ts';
import type { ControlProcess } from './control-process.ts';
import { LinkPair } from './data-links.ts';
import type { DataProcess } from './data-process.ts';
import { SimNode } from './node.ts';
import type { Setting } from './setting.ts';

export abstract class SimCluster {
  readonly scheduler = new Scheduler();
  readonly setting: Setting;
  readonly random: Prng;
  readonly network: Network;
  readonly disk: SimDisk;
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
    this.disk = new SimDisk(fence);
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

  /** Returns a violation that a checker has recorded, or null. */
  protected noticed(): unknown {
    return null;
  }

  fail(error: unknown): void {
    if (error instanceof AssertionFailure) this.problem ??= new Violation('assertions', error.message);
    else this.problem ??= error;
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
