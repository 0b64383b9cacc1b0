/**
 * Determines whether anything can have become garbage since the last complete full scan (ADR 47). Whatever is unknown
 * counts as a change. A mistake here can only delay a deletion.
 */
import { isDeepStrictEqual } from 'node:util';
import type { RegistryChange } from '../../registry/index.ts';
import type { GcWorkerOptions } from './options.ts';

/** Bounds the delay for what no node can report: damage, and the late writes of a process that has died since. */
export const MAX_BASELINE_AGE_MS = 24 * 3_600_000;
/** The writes of a process that a registry change has declared dead may still be on their way to the store. */
const SETTLE_MS = 60_000;
/** These change no root and no generation. `mayHold` examines the GC record itself. */
const HARMLESS: ReadonlySet<RegistryChange['kind']> = new Set(['collection', 'schedule', 'scrub', 'users']);

/** The `garbageEvents` of each member, in name order. Null for one that is down, or has not reported them. */
export type EventCounts = readonly (number | null)[];

export class ScanBaseline {
  private readonly options: Pick<GcWorkerOptions, 'registry' | 'clock' | 'config'>;
  /** The last scan, unless something has changed since its start. It has `counts` once it is complete. */
  private scan: { readonly startedMs: number; counts?: EventCounts } | null = null;
  private changedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ScanBaseline['options']) {
    this.options = options;
  }

  registryChanged({ kind }: RegistryChange): void {
    if (HARMLESS.has(kind)) return;
    this.changedMs = this.options.clock.nowMs();
    this.invalidate();
  }

  /** Also applies to a running scan. */
  invalidate(): void {
    this.scan = null;
  }

  /** Must precede `beginCollection`, which fixes the generations that the scan examines. */
  beginScan(): void {
    const { clock, config } = this.options;
    const startedMs = clock.nowMs();
    this.scan = startedMs - this.changedMs >= Math.min(SETTLE_MS, config.gc.intervalMs) ? { startedMs } : null;
  }

  /** The scan must have swept the whole store, and the counts must be from before its marking. */
  completeScan(counts: EventCounts): void {
    if (this.scan !== null && !counts.includes(null)) this.scan.counts = counts;
  }

  /** False if a scan is necessary whatever the nodes report. */
  get mayHold(): boolean {
    const { registry, clock } = this.options;
    const { scan } = this;
    if (scan?.counts === undefined || clock.nowMs() - scan.startedMs >= MAX_BASELINE_AGE_MS) return false;
    const { cycle, wanted, running, hasLeftovers } = registry.collection();
    return running === null && wanted <= cycle && !hasLeftovers;
  }

  holds(counts: EventCounts): boolean {
    return this.mayHold && isDeepStrictEqual(counts, this.scan?.counts);
  }
}
