/** Crashes, pauses and stalls. */
import { LEASE_MS, type StoreProcess } from './cluster.ts';
import type { Run } from './run.ts';

export class Faults {
  private readonly run: Run;
  /** One node fails at a time. */
  private isNodeFailing = false;
  private readonly moverChance: number;

  constructor(run: Run) {
    this.run = run;
    this.moverChance = run.pick([0, 0.3, 0.7])!;
  }

  /** May pause or crash the process of a run, within the time that its first objects take. */
  async strikeMover(mover: StoreProcess): Promise<void> {
    const { run } = this;
    const { random } = run;
    if (!run.isDisturbed || !random.chance(this.moverChance)) return;
    await run.sleep(60 * random.unit() ** 2);
    if (random.chance(0.2)) {
      run.note('mover crash');
      return run.cluster.crash(mover);
    }
    const pauseMs = 3000 * random.unit();
    run.note('mover pause', `${pauseMs.toFixed(0)} ms`);
    mover.host.pause(pauseMs);
    await run.sleep(pauseMs);
  }

  async stallPool(): Promise<void> {
    const { run } = this;
    const { content, stalledUntilMs, time } = run.cluster;
    const [pool, stallMs] = [run.pick(content.pools.keys())!, 600 * run.random.unit()];
    run.note('pool stall', `${pool} for ${stallMs.toFixed(0)} ms`);
    stalledUntilMs.set(pool, time.scheduler.nowMs + stallMs);
    await run.sleep(stallMs);
  }

  elect(): void {
    if (this.isNodeFailing) return;
    const { name } = this.run.anyNode();
    if (name === this.run.cluster.log.leader) return;
    this.run.note('election', name);
    this.run.cluster.elect(name);
  }

  restartNode(): Promise<void> {
    return this.failNode(async (name) => {
      this.run.note('node crash', name);
      await this.run.cluster.restart(name);
    });
  }

  /** The node loses its lease, and its store operations continue after its volumes have other owners. */
  pauseNode(): Promise<void> {
    const { run } = this;
    const { cluster, registry } = run;
    return this.failNode(async (name) => {
      const node = cluster.nodes.get(name)!;
      const other = run.pick([...cluster.nodes.values()].filter((each) => each !== node))!;
      const overtimeMs = 1500 * run.random.unit();
      run.note('node pause', name);
      if (cluster.log.leader === name) cluster.elect(other.name);
      node.entries.stall();
      for (const { host } of cluster.processesOf(name)) host.pause(LEASE_MS + overtimeMs);
      await run.sleep(LEASE_MS);
      const { livenessEpoch } = registry.node(name)!;
      await other.propose({ type: 'expireNode', node: name, livenessEpoch, term: cluster.log.term });
      await run.sleep(overtimeMs);
      node.entries.resume();
      await run.sleep(LEASE_MS);
    });
  }

  private async failNode(fail: (name: string) => Promise<void>): Promise<void> {
    if (this.isNodeFailing) return;
    this.isNodeFailing = true;
    await fail(this.run.anyNode().name);
    this.isNodeFailing = false;
  }
}
