/** This host's part of the cache coherence check for a shared directory. See `control/membership/mount-check.ts`. */
import { ArchipelagoError } from '../../base/index.ts';
import { changeProbeFiles, startCoherenceProbe } from '../../blocker/index.ts';
import type { NodeConfig } from '../config.ts';

export class SharedMount {
  private readonly directory: string | null;
  private readonly looks = new Map<string, ReturnType<typeof startCoherenceProbe>>();

  constructor({ store }: NodeConfig) {
    this.directory = store.kind === 'file' ? store.directory : null;
  }

  look(id: string): void {
    this.looks.set(id, startCoherenceProbe(this.shared(), id));
  }

  /** Returns what is still stale since `look`. */
  judge(id: string): string[] {
    const look = this.looks.get(id);
    this.looks.delete(id);
    if (look === undefined)
      throw new ArchipelagoError('not-found', 'no check of the shared directory is in progress with this id');
    return look.verify();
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
