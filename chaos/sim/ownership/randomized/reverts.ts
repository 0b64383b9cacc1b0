/**
 * Reverts the volume to one of its snapshots. The guests detach first, and must then read the snapshot's content,
 * whatever happens to the request and to the nodes that execute it.
 */
import { placeOf } from '../ledger.ts';
import type { ControlProcess } from './control-process.ts';
import { settle } from './convergence.ts';
import type { OwnershipSimulation } from './simulation.ts';

const STEP_MS = 50;
/** The time limit for guests to detach. Their I/O may be stalled. */
const LEAVING_MS = 5_000;

export class Reverts {
  /** The number of reverts requested. A concurrent snapshot may show either state. */
  asked = 0;
  /** True while guests must finish their in-flight I/O and detach. */
  guestsLeave = false;
  /** The epoch of the last revert recorded in the I/O history. */
  private known = 0;
  private readonly sim: OwnershipSimulation;

  constructor(sim: OwnershipSimulation) {
    this.sim = sim;
  }

  async revert(control: ControlProcess): Promise<void> {
    const { sim } = this;
    const snapshot = sim.snapshots.pick();
    if (snapshot === null || this.guestsLeave || sim.isSettling) return;
    this.guestsLeave = true;
    const endMs = sim.scheduler.nowMs + LEAVING_MS;
    while (!sim.isSettling && sim.guests.some(({ isGone }) => !isGone) && sim.scheduler.nowMs < endMs)
      await this.step();
    this.guestsLeave = false;
    // The power has failed, or a guest is still attached.
    if (sim.isSettling || sim.guests.some(({ isGone }) => !isGone)) return;
    sim.isSettling = true;
    this.asked++;
    // Writes that later writes had overwritten may become visible again.
    sim.account.ledger.stale.reset();
    const { powerFailures } = sim.disk;
    let ended = false;
    const end = () => {
      ended = true;
    };
    control.revert(snapshot).then(end, end);
    while (!ended && sim.node(control.name).control === control) await this.step();
    if (sim.disk.powerFailures === powerFailures) await settle(sim, false);
  }

  /**
   * Records a revert that the I/O history lacks, and returns true if there was one. `found` is the content of the
   * sectors.
   */
  noticed(found: ReadonlyMap<number, number>): boolean {
    const { sim } = this;
    const records = sim.nodes.flatMap(({ control }) => control?.registry.byName('v') ?? []);
    const { reverted } = records.reduce((newest, record) => (record.epoch > newest.epoch ? record : newest));
    if (reverted === undefined || reverted.epoch === this.known) return false;
    this.known = reverted.epoch;
    sim.account.reverted(found);
    const name = sim.nodes.flatMap(({ control }) => control?.registry.byId(reverted.snapshotId)?.name ?? [])[0];
    for (const [sector, write] of found)
      sim.judge(() => sim.account.ledger.snapshots.read(`${name} ${placeOf(1, sector)}`, write));
    return true;
  }

  private step(): Promise<void> {
    return new Promise((resolve) => this.sim.scheduler.in(STEP_MS, resolve));
  }
}
