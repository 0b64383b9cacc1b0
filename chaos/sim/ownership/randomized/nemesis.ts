/** The nemesis of the ownership scenario: plays a fault pattern, or the random moves of `moves.ts`. */
import type { Prng } from '../../../../src/base/index.ts';
import { ClusterNemesis, type WeightedMove } from './cluster-nemesis.ts';
import { assignRoles, type FaultPattern } from './fault-patterns.ts';
import { drawMoves } from './moves.ts';
import type { SimNode } from './node.ts';
import type { OwnershipSimulation } from './simulation.ts';

/** The delay before the next attempt to assign the roles of a fault pattern. */
const RECAST_MS = 300;

export class Nemesis extends ClusterNemesis<OwnershipSimulation> {
  private readonly moves: readonly WeightedMove<Nemesis>[];
  private readonly meanGapMs: number;

  constructor(sim: OwnershipSimulation, random: Prng) {
    super(sim, random);
    this.moves = drawMoves(random, sim.setting);
    this.meanGapMs = 60 * 12 ** random.unit();
  }

  start(): void {
    if (this.sim.pattern === null) this.playRandomly(this.moves, this.meanGapMs);
    else this.playOn(this.sim.pattern);
  }

  protected override healAll(): void {
    super.healAll();
    this.sim.guestsOnly = null;
  }

  /** Repeats a fault pattern with one guest per node, and leaves time to recover in between. */
  private playOn(pattern: FaultPattern): void {
    const { sim } = this;
    for (const [at, guest] of sim.guests.entries()) guest.sit(sim.nodes[at % sim.nodes.length] as SimNode);
    this.later(200 + 400 * this.random.unit(), () => {
      const roles = assignRoles(this, pattern);
      if (roles !== null) pattern.play(this, roles);
      this.later(roles === null ? RECAST_MS : pattern.lastsMs, () => {
        this.healAll();
        this.later(400 * this.random.unit(), () => this.playOn(pattern));
      });
    });
  }
}
