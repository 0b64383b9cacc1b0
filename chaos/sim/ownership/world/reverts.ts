/**
 * An administrator takes the volume of a world back to one of its snapshots. The guests leave before, and come back to
 * what the snapshot shows, whatever became of the request and of those who carried it out.
 */
import { placeOf } from '../ledger.ts';
import type { ControlProcess } from './control-process.ts';
import { settle } from './convergence.ts';
import type { World } from './world.ts';

const STEP_MS = 50;
/** Guests may wait for answers that do not come soon. */
const LEAVING_MS = 5_000;

export class Reverts {
  /** Those that were asked for. A snapshot that was taken meanwhile may show either state. */
  asked = 0;
  /** Guests finish what they have under way, and go. */
  guestsLeave = false;
  /** The epoch of the last one that the account knows of. */
  private known = 0;
  private readonly world: World;

  constructor(world: World) {
    this.world = world;
  }

  async revert(control: ControlProcess): Promise<void> {
    const { world } = this;
    const snapshot = world.snapshots.pick();
    if (snapshot === null || this.guestsLeave || world.isSettling) return;
    this.guestsLeave = true;
    const endMs = world.scheduler.nowMs + LEAVING_MS;
    while (!world.isSettling && world.guests.some(({ isGone }) => !isGone) && world.scheduler.nowMs < endMs)
      await this.step();
    this.guestsLeave = false;
    // The power has failed, or some guest has not gone.
    if (world.isSettling || world.guests.some(({ isGone }) => !isGone)) return;
    world.isSettling = true;
    this.asked++;
    // What was hidden by later writes may show again.
    world.account.ledger.stale.beginAnew();
    const { boot } = world.disk;
    let ended = false;
    const end = () => {
      ended = true;
    };
    control.revert(snapshot).then(end, end);
    while (!ended && world.node(control.name).control === control) await this.step();
    if (world.disk.boot === boot) await settle(world, false);
  }

  /** Looks whether the volume is another one than the account knows. `found` is what its sectors show. */
  noticed(found: ReadonlyMap<number, number>): boolean {
    const { world } = this;
    const records = world.nodes.flatMap(({ control }) => control?.registry.byName('v') ?? []);
    const { reverted } = records.reduce((newest, record) => (record.epoch > newest.epoch ? record : newest));
    if (reverted === undefined || reverted.epoch === this.known) return false;
    this.known = reverted.epoch;
    world.account.reverted(found);
    const name = world.nodes.flatMap(({ control }) => control?.registry.byId(reverted.snapshotId)?.name ?? [])[0];
    for (const [sector, write] of found)
      world.judge(() => world.account.ledger.snapshots.read(`${name} ${placeOf(1, sector)}`, write));
    return true;
  }

  private step(): Promise<void> {
    return new Promise((resolve) => this.world.scheduler.in(STEP_MS, resolve));
  }
}
