/**
 * Verifies that a node's processes no longer hold a valid lease when the first member applies its expiry.
 * `linearizability` verifies the I/O served under a lease.
 */
import type { LivenessEpoch } from '../../src/base/index.ts';
import { Violation } from './checker.ts';

interface Node {
  readonly name: string;
  readonly livenessEpoch: LivenessEpoch;
  readonly alive: boolean;
}

export class LeasesEndFirst {
  readonly name = 'leases-end-first';
  private readonly over = new Set<string>();
  private readonly served = new Set<number>();

  /**
   * Called when a member has applied more entries. `holds` returns true if the node's data process has a valid lease
   * for that liveness epoch.
   */
  applied(nodes: readonly Node[], holds: (name: string, livenessEpoch: LivenessEpoch) => boolean): void {
    for (const { name, livenessEpoch, alive } of nodes) {
      const life = `${name}/${livenessEpoch}`;
      if (alive || livenessEpoch === 0 || this.over.has(life)) continue;
      this.over.add(life);
      if (holds(name, livenessEpoch))
        throw new Violation(
          this.name,
          `node ${name} is expired in liveness epoch ${livenessEpoch}, but still has a lease`,
        );
    }
  }

  get expirations(): number {
    return this.over.size;
  }

  serves(epoch: number): void {
    this.served.add(epoch);
  }

  /** The number of epochs in which the volume was served. */
  get epochs(): number {
    return this.served.size;
  }
}
