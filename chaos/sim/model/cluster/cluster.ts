/** Simulated nodes over one store and one registry log. */
import { Prng } from '../../../../src/base/index.ts';
import { type BackupParts, type NodeStore, openMemoryStore } from '../../../../src/blocker/index.ts';
import type { NodeMethods } from '../../../../src/cluster/protocol.ts';
import { LogBudgets } from '../../logging.ts';
import type { Settings } from './config.ts';
import { Node } from './node.ts';
import { RegistryLog } from './registry-log.ts';
import { FaultyStore } from './store.ts';
import { Time } from './time.ts';

const LAG_CHANCE = 0.2;
const MAX_LAG_MS = 20;

/** A call from one node to another, or to itself. */
export interface NodeCall {
  readonly to: string;
  readonly method: keyof NodeMethods;
  /** Passes the request to the receiver, again with each call. */
  deliver(): Promise<unknown>;
}

export class Cluster {
  readonly settings: Settings;
  readonly time: Time;
  readonly faults: FaultyStore;
  readonly logBudgets: LogBudgets | undefined;
  readonly log = new RegistryLog();
  /** The running nodes. */
  readonly nodes = new Map<string, Node>();
  /** Receives the warnings that nodes log. */
  onWarning: (text: string) => void = () => undefined;
  /** Receives each node before it starts. */
  onNode: (node: Node) => void = () => undefined;
  /** Carries all calls of nodes while it is set, and may delay, repeat or fail them. */
  network: ((call: NodeCall) => Promise<unknown>) | null = null;
  private readonly lags: Prng | null;
  private readonly localBases = new Map<string, BackupParts>();
  private namesUsed = 0;

  /** Clusters that run at the same time share `time`. */
  constructor(settings: Settings, time = new Time()) {
    this.time = time;
    this.faults = new FaultyStore(settings.isEncrypted, settings.logging, settings.hasClasses);
    this.logBudgets = settings.logging && new LogBudgets(settings.logging);
    this.settings = settings;
    this.lags = settings.lagSeed === undefined ? null : new Prng(settings.lagSeed);
  }

  readonly nextLagMs = (): number => (this.lags?.chance(LAG_CHANCE) ? 1 + this.lags.below(MAX_LAG_MS) : 0);

  get names(): string[] {
    return [...this.nodes.keys()];
  }

  /** The store as a new process of that node opens it. */
  storeOf(_name: string): NodeStore {
    return this.faults.open();
  }

  localBasesOf(name: string): BackupParts {
    if (!this.localBases.has(name)) this.localBases.set(name, openMemoryStore().backups);
    return this.localBases.get(name)!;
  }

  newName(): string {
    return `n${++this.namesUsed}`;
  }

  async start(name: string): Promise<void> {
    const node = new Node(this, name);
    const { logBudget } = node.data.services;
    if (logBudget !== null) this.logBudgets?.adopt(logBudget);
    this.onNode(node);
    for (const other of this.nodes.values()) {
      const [there, back] = [node.data.linkTo(other.name), other.data.linkTo(name)];
      [there.peer, back.peer] = [back, there];
      there.connect();
      back.connect();
    }
    this.nodes.set(name, node);
    await node.start();
    if (this.log.leader === null) this.elect(name);
  }

  kill(name: string): void {
    this.nodes.get(name)?.kill();
    this.nodes.delete(name);
    if (this.log.leader === name) this.log.leader = null;
  }

  async restart(name: string): Promise<void> {
    this.kill(name);
    await this.start(name);
  }

  elect(leader: string): void {
    this.log.leader = leader;
    this.log.term++;
    for (const node of this.nodes.values()) node.leaderChanged(node.name === leader);
  }
}
