/**
 * Tracks the clients that attached by name without a read barrier. If a rename arrives before the next barrier has
 * passed, the name may have belonged to another volume already, and those clients must be disconnected.
 */
import { type Clock, CoalescedRuns, retryUntil, type VolumeId } from '../../base/index.ts';
import type { Device } from '../../volume/index.ts';

const RETRY = { timeoutMs: Number.POSITIVE_INFINITY, intervalMs: 500, retryOn: () => true };

interface Lookup {
  readonly names: ReadonlySet<string>;
  readonly devices: WeakSet<Device>;
}

export interface UnconfirmedNamesOptions {
  readonly idOf: (name: string) => VolumeId | undefined;
  readonly barrier: () => Promise<void>;
  readonly clock: Clock;
}

export class UnconfirmedNames {
  private readonly options: UnconfirmedNamesOptions;
  private readonly lookups = new Map<VolumeId, Lookup>();
  private readonly confirmations = new CoalescedRuns(() => this.confirm());

  constructor(options: UnconfirmedNamesOptions) {
    this.options = options;
  }

  /** Must be called in the turn in which `attaching` has resolved the name. */
  async track(name: string, attaching: Promise<Device>): Promise<Device> {
    const id = this.options.idOf(name);
    if (id === undefined) return attaching;
    const devices = this.lookups.get(id)?.devices ?? new WeakSet();
    this.lookups.set(id, { names: new Set(this.lookups.get(id)?.names).add(name), devices });
    void this.confirmations.run();
    const device = await attaching;
    devices.add(device);
    return device;
  }

  /** Removes and returns the lookup if one of its names no longer leads to the volume. */
  takeRefuted(id: VolumeId, current: readonly string[]): Lookup | null {
    const lookup = this.lookups.get(id);
    if (lookup === undefined || [...lookup.names].every((name) => current.includes(name))) return null;
    this.lookups.delete(id);
    return lookup;
  }

  private async confirm(): Promise<void> {
    const { barrier, clock } = this.options;
    const earlier = [...this.lookups];
    await retryUntil({ clock, ...RETRY }, barrier);
    for (const [id, lookup] of earlier) if (this.lookups.get(id) === lookup) this.lookups.delete(id);
  }
}
