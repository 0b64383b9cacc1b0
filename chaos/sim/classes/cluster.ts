/** The nodes of the model scenarios over a memory store with classes. Each process has its own view of the pools. */
import type { Prng } from '../../../src/base/index.ts';
import { MemoryContent, type NodeStore, openMemoryStore } from '../../../src/blocker/index.ts';
import type { MemoryClasses } from '../../../src/blocker/memory-classes.ts';
import { Host } from '../host.ts';
import { Cluster } from '../model/cluster/cluster.ts';

export const LEASE_MS = 1500;

export interface StoreProcess {
  /** Null for a process of the simulation, which no fault of a node reaches. */
  readonly node: string | null;
  /** Its pauses and its crash affect only the store operations. */
  readonly host: Host;
  readonly store: NodeStore;
  readonly classes: MemoryClasses;
}

export class ClassesCluster extends Cluster {
  readonly content = new MemoryContent();
  readonly processes = new Set<StoreProcess>();
  /** By the name of the pool. */
  readonly stalledUntilMs = new Map<string, number>();
  /** The share of the store operations that other operations overtake. */
  slowChance: number;
  operations = 0;
  onProcess: (process: StoreProcess) => void = () => undefined;
  private readonly random: Prng;

  constructor(random: Prng) {
    super({ collectsByItself: random.chance(0.5), lagSeed: random.next32(), leaseMs: LEASE_MS });
    this.random = random;
    this.slowChance = [0.03, 0.1, 0.25][random.below(3)]!;
  }

  override storeOf(name: string): NodeStore {
    return this.startProcess(name).store;
  }

  startProcess(node: string | null): StoreProcess {
    const { scheduler } = this.time;
    const { random, content } = this;
    const host = new Host(node ?? 'client', scheduler, 1, () => undefined);
    const isAlive = host.lifeline();
    const defer = (run: () => void, pool = '') => {
      if (!isAlive()) return;
      this.operations++;
      const stallMs = Math.max(0, (this.stalledUntilMs.get(pool) ?? 0) - scheduler.nowMs);
      const delayMs = stallMs + random.unit() * (random.chance(this.slowChance) ? 80 : 2);
      // An operation that has left the process takes effect despite a pause or a crash.
      if (!host.isPaused && random.chance(0.3)) scheduler.in(delayMs, run);
      else host.in(delayMs, run);
    };
    const store = openMemoryStore({ hasClasses: true, content, defer });
    const process = { node, host, store, classes: store.classes as MemoryClasses };
    this.processes.add(process);
    this.onProcess(process);
    return process;
  }

  processesOf(node: string): StoreProcess[] {
    return [...this.processes].filter((process) => process.node === node);
  }

  crash(process: StoreProcess): void {
    process.host.crash();
    this.processes.delete(process);
  }

  override kill(name: string): void {
    super.kill(name);
    for (const process of this.processesOf(name)) this.crash(process);
  }
}
