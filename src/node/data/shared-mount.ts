/** This host's part of the cache coherence check for a shared directory. See `control/membership/mount-check.ts`. */
import { ArchipelagoError } from '../../base/index.ts';
import { changeProbeFiles, startCoherenceProbe } from '../../blocker/index.ts';
import type { NodeConfig } from '../config.ts';

export class SharedMount {
  private readonly directory: string | null;
  private readonly probes = new Map<string, ReturnType<typeof startCoherenceProbe>>();

  constructor({ store }: NodeConfig) {
    this.directory = store.kind === 'file' ? store.directory : null;
  }

  start(id: string): void {
    this.probes.set(id, startCoherenceProbe(this.shared(), id));
  }

  /** Returns what is still stale since `look`. */
  judge(id: string): string[] {
    const probe = this.probes.get(id);
    this.probes.delete(id);
    if (probe === undefined)
      throw new ArchipelagoError('not-found', 'no check of the shared directory is in progress with this id');
    return probe.verify();
  }

  /** Changes the files for the check of another node. */
  change(id: string): void {
    changeProbeFiles(this.shared(), id);
  }

  private shared(): string {
    if (this.directory === null) throw new ArchipelagoError('conflict', 'this node has no shared directory');
    return this.directory;
  }
}
