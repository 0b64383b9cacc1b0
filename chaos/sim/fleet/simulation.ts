/**
 * A thousand VMs on three nodes, each with its own volume, where every takeover costs CPU time. All VMs start at once,
 * the hosts stall for seconds, one dies, and the other two drain to each other.
 */
import { Prng } from '../../../src/base/index.ts';
import { Violation } from '../../checkers/checker.ts';
import { BLOCK_BYTES } from '../ownership/cluster.ts';
import type { DataBugTarget, RandomizedBug } from '../ownership/randomized/bugs/bug.ts';
import type { ControlProcess } from '../ownership/randomized/control-process.ts';
import type { DataProcess } from '../ownership/randomized/data-process.ts';
import type { SimNode } from '../ownership/randomized/node.ts';
import { drawSetting } from '../ownership/randomized/setting.ts';
import { SimCluster } from '../ownership/randomized/sim-cluster.ts';
import { type Report, Stuck } from '../scenario.ts';
import { Machine } from './machine.ts';

const MACHINES = 1_000;
/** The duration of a takeover on a busy disk. */
const TAKEOVER_MS = 30;
const WITHIN_MS = 20_000;
const STEP_MS = 100;

export class Fleet extends SimCluster {
  private readonly machines: readonly Machine[];
  private readonly bug: RandomizedBug | null;
  /** The liveness epochs that have expired. */
  private readonly expired = new Set<string>();
  private handovers = 0;

  constructor(seed: number, bug: RandomizedBug | null) {
    const random = new Prng(seed);
    const setting = {
      ...drawSetting(random.fork()),
      names: ['a', 'b', 'c'],
      networkMs: 1,
      logDiskMs: 1,
      storeMs: 0.5,
      keepEntries: 10_000,
    };
    super({ ...setting, takeoverMs: TAKEOVER_MS, merges: false }, random);
    this.bug = bug;
    this.machines = Array.from({ length: MACHINES }, (_, place) => {
      const node = this.nodes[place % this.nodes.length] as SimNode;
      return new Machine(`m${place}`, node, () => this.pickUp());
    });
  }

  async run(): Promise<Report> {
    for (const node of this.nodes) node.start();
    await this.makeVolumes();
    for (const machine of this.machines) machine.begin(1_000 * this.random.unit());
    await this.expectServed('the start');
    this.expectLeases(0, 'all began to write');

    for (const { dataHost } of this.nodes) dataHost.compute(500 + 1_500 * this.random.unit());
    await this.expectServed('all hosts were slow');
    this.expectLeases(0, 'hosts were slow');

    const dead = this.nodes[this.random.below(this.nodes.length)] as SimNode;
    dead.crash();
    await this.expectServed(`${dead.name} has died`);
    this.expectLeases(1, `${dead.name} died`);

    await this.drainToEachOther(this.nodes.filter((node) => node !== dead));
    await this.expectServed('the others have drained');
    this.expectLeases(1, 'the others drained');
    const acknowledgedWrites = this.machines.reduce((sum, { writes }) => sum + writes, 0);
    return {
      totals: {
        events: this.events,
        crashes: 1,
        failovers: this.expired.size,
        handovers: this.handovers,
        acknowledgedWrites,
      },
      counts: { fleets: 1 },
    };
  }

  plantData(bugTarget: DataBugTarget): void {
    this.bug?.data?.(bugTarget);
  }

  plantControl(control: ControlProcess): void {
    this.bug?.control?.(control);
  }

  applied({ registry }: ControlProcess): void {
    for (const { name, livenessEpoch, alive } of registry.nodes())
      if (!alive) this.expired.add(`${name} ${livenessEpoch}`);
  }

  dataDied(data: DataProcess): void {
    for (const machine of this.machines) machine.died(data);
  }

  private pickUp(): SimNode {
    const up = this.nodes.filter(({ isUp }) => isUp);
    return up[this.random.below(up.length)] as SimNode;
  }

  private async makeVolumes(): Promise<void> {
    await this.until(
      'there is a leader',
      () => this.leader !== null && this.nodes.every(({ data }) => data?.serving === true),
    );
    const make = ({ volume: name }: Machine) =>
      this.leader?.control?.propose<'create'>({
        type: 'create',
        name,
        sizeBytes: BLOCK_BYTES,
        blockSizeBytes: BLOCK_BYTES,
        labels: {},
        importer: null,
        createdAt: new Date(0).toISOString(),
      });
    for (const machine of this.machines) make(machine)?.catch((error: unknown) => this.fail(error));
    await this.until('all volumes are created', () =>
      this.nodes.every(({ data }) => data?.volumes.names().length === MACHINES),
    );
  }

  /** Waits until every VM has completed a write submitted after this call. */
  private async expectServed(when: string): Promise<void> {
    const sinceMs = this.scheduler.nowMs;
    const waiting = () => this.machines.filter(({ askedMs }) => askedMs < sinceMs).length;
    await this.until(`all machines are served after ${when}`, () => waiting() === 0);
  }

  private expectLeases(lost: number, when: string): void {
    if (this.expired.size === lost) return;
    throw new Violation(
      'leases-of-busy-nodes',
      `${this.expired.size} leases were lost when ${when}, and not ${lost}: ${[...this.expired].join(', ')}`,
    );
  }

  /** Drains the nodes to each other. Each must move most of its volumes within one request timeout. */
  private async drainToEachOther(nodes: readonly SimNode[]): Promise<void> {
    let draining = nodes.length;
    const drain = async ({ name, control }: SimNode): Promise<void> => {
      const others = nodes.map((node) => node.name).filter((other) => other !== name);
      const { moved, left } = await (control as ControlProcess).drain(others);
      if (moved < left)
        throw new Stuck(`node ${name} has moved ${moved} volumes to the other one, and ${left} are left`);
      this.handovers += moved;
      draining--;
    };
    for (const node of nodes) drain(node).catch((error: unknown) => this.fail(error));
    await this.until('both have drained', () => draining === 0);
  }

  private async until(what: string, isSo: () => boolean): Promise<void> {
    const endMs = this.scheduler.nowMs + WITHIN_MS;
    while (!isSo()) {
      if (this.scheduler.nowMs >= endMs) throw new Stuck(`it took more than ${WITHIN_MS} ms until ${what}`);
      await this.pass(STEP_MS);
    }
  }
}
