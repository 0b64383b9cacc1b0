/** The control links of the simulated cluster. The production `planLinks` chooses those that stand. */
import { type LinkChoice, planLinks, topologyOf } from '../../../src/cluster/link-plan.ts';
import type { SimCluster } from '../ownership/randomized/sim-cluster.ts';

/** An on-demand link closes after this time without a frame. */
const IDLE_MS = 10_000;

interface Plan {
  /** The part of the node's view from which the plan was made. */
  readonly view: readonly unknown[];
  readonly choose: (peer: string) => LinkChoice;
}

export class ControlLinks {
  private readonly sim: SimCluster;
  private readonly plans = new Map<string, Plan>();
  /** The time of the last frame on each on-demand link. */
  private readonly usedMs = new Map<string, number>();

  constructor(sim: SimCluster) {
    this.sim = sim;
  }

  /** Returns true if both nodes are running and one of them dials the other. */
  isStanding(one: string, other: string): boolean {
    return this.sim.node(one).isUp && this.sim.node(other).isUp && (this.dials(one, other) || this.dials(other, one));
  }

  /** Returns false if the frame is dropped: a call waits for an on-demand dial, but a Raft frame does not. */
  carries(from: string, to: string, isRaft: boolean): boolean {
    if (this.isStanding(from, to)) return true;
    const key = from < to ? `${from} ${to}` : `${to} ${from}`;
    const { nowMs } = this.sim.scheduler;
    const isOpen = nowMs - (this.usedMs.get(key) ?? Number.NEGATIVE_INFINITY) < IDLE_MS;
    this.usedMs.set(key, nowMs);
    return isOpen || !isRaft;
  }

  private dials(self: string, peer: string): boolean {
    const { control } = this.sim.node(self);
    if (control?.raft === undefined) return false;
    const { raft } = control;
    const { leader, voters } = raft.status();
    const view = [leader, voters];
    let plan = this.plans.get(self);
    if (plan === undefined || plan.view.some((part, at) => part !== view[at])) {
      plan = { view, choose: planLinks(self, this.sim.setting.names, topologyOf(raft)) };
      this.plans.set(self, plan);
    }
    return ['dial', 'mutual'].includes(plan.choose(peer).policy);
  }
}
