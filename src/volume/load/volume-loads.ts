/**
 * The I/O counters of the volumes and snapshots that clients of this process use. A request is counted on the node that
 * its client is attached to, and never by an owner that it is forwarded to, so the sum over all nodes counts it once.
 */
import type { Clock, VolumeId } from '../../base/index.ts';
import { VolumeCounters } from './counters.ts';
import { LoadHistory } from './history.ts';
import { VolumeSeries } from './series.ts';
import { LoadWindows } from './windows.ts';

/** The number of volumes without clients whose counters are kept. Beyond it, the longest unused ones are dropped. */
export const MAX_DETACHED = 1000;

export class VolumeLoads {
  readonly windows: LoadWindows;
  readonly history: LoadHistory;
  readonly series: VolumeSeries;
  private readonly counters = new Map<VolumeId, VolumeCounters>();
  /** In the order in which their last client detached. */
  private readonly detached = new Set<VolumeId>();

  constructor(clock: Clock) {
    this.windows = new LoadWindows(clock, () => this.counters.values());
    this.history = new LoadHistory(clock, () => this.counters.values());
    this.series = new VolumeSeries(clock);
  }

  /** Returns the counters for the requests of a new client. A call of `detach` must follow. */
  attach(id: VolumeId): VolumeCounters {
    let counters = this.counters.get(id);
    if (!counters) {
      counters = new VolumeCounters(id);
      this.counters.set(id, counters);
      this.series.add(counters);
    }
    this.detached.delete(id);
    counters.clients++;
    return counters;
  }

  detach(counters: VolumeCounters): void {
    if (--counters.clients > 0 || this.counters.get(counters.id) !== counters) return;
    this.detached.add(counters.id);
    if (this.detached.size > MAX_DETACHED) this.remove(this.detached.values().next().value!);
  }

  remove(id: VolumeId): void {
    const counters = this.counters.get(id);
    if (!counters) return;
    this.series.remove(counters);
    this.history.remove(counters);
    this.counters.delete(id);
    this.detached.delete(id);
  }
}
