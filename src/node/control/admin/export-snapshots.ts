/**
 * Snapshots that exports read, each kept by its export's connection: when that ends, whatever has ended it, the
 * snapshot goes. A label tells of those that a node leaves behind when it dies itself, and its next start removes them.
 */

import type { VolumeView } from '../../../api/admin.ts';
import { type Clock, pause, type VolumeId } from '../../../base/index.ts';
import type { Registry } from '../../../registry/index.ts';

const LABEL = 'archipelago/export';
const RETRY_MS = 200;
/**
 * A reader is gone soon, and a cluster without a quorum later. What is still there after this goes at the next start.
 */
const REMOVE_TIMEOUT_MS = 10 * 60_000;

export interface ExportSnapshotsOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly registry: Registry;
  readonly volumes: {
    snapshotVolume(volume: string, request: { name: string }): Promise<VolumeView>;
    labelVolume(name: string, labels: Record<string, string | null>): Promise<VolumeView>;
    /** Resolves also when there is no such snapshot any more. */
    removeSnapshot(id: VolumeId, name: string): Promise<void>;
  };
}

export class ExportSnapshots {
  private readonly options: ExportSnapshotsOptions;
  /** Of this life of the node. */
  private readonly begun = new Set<string>();

  constructor(options: ExportSnapshotsOptions) {
    this.options = options;
  }

  async begin(volume: string, name: string, signal: AbortSignal): Promise<VolumeView> {
    const { volumes, node } = this.options;
    this.begun.add(name);
    const made = await volumes.snapshotVolume(volume, { name }).catch((error: unknown) => {
      this.begun.delete(name);
      throw error;
    });
    const id = Number(made.id) as VolumeId;
    try {
      const view = await volumes.labelVolume(name, { [LABEL]: node });
      signal.throwIfAborted();
      signal.addEventListener('abort', () => void this.remove(id, name), { once: true });
      return view;
    } catch (error) {
      void this.remove(id, name);
      throw error;
    }
  }

  /** What exports of an earlier life have left. Needs a quorum. */
  async removeLeft(): Promise<void> {
    const { registry, node } = this.options;
    const left = [...registry.volumes()].filter(
      ({ kind, name, labels }) => kind === 'snapshot' && labels[LABEL] === node && !this.begun.has(name),
    );
    for (const { id, name } of left) await this.remove(id, name);
  }

  /** One that somebody has renamed, to keep it, stays, and so does what has its name now. */
  private async remove(id: VolumeId, name: string): Promise<void> {
    const { clock, volumes } = this.options;
    const deadlineMs = clock.nowMs() + REMOVE_TIMEOUT_MS;
    while (clock.nowMs() < deadlineMs) {
      try {
        await volumes.removeSnapshot(id, name);
        break;
      } catch {
        // In use until its reader has gone, or there is no quorum.
        await pause(clock, RETRY_MS);
      }
    }
    this.begun.delete(name);
  }
}
