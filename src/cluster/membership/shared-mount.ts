/** This host's part of the cache coherence check for a shared directory. See `mount-check.ts`. */
import { ArchipelagoError, type Pin } from '../../base/index.ts';
import { type CoherenceProbe, changeProbeFiles, startCoherenceProbe } from '../../blocker/index.ts';
import { nfsMountOf, unsafeOptions } from '../../daemon/nfs-mount.ts';

export class SharedMount {
  private readonly directory: Pin | undefined;
  /** Null stands for a check whose files did not fit into the store. */
  private readonly probes = new Map<string, CoherenceProbe | null>();

  constructor(directory: Pin | undefined) {
    this.directory = directory;
  }

  /** Returns the ids to pass to another node's `change`. After `no-space`, `judge` still reports the options. */
  async start(id: string): Promise<readonly string[]> {
    const probe = await startCoherenceProbe(this.shared().path, id).catch((error: unknown) => {
      if (error instanceof ArchipelagoError && error.code === 'no-space') this.probes.set(id, null);
      throw error;
    });
    this.probes.set(id, probe);
    return probe.ids;
  }

  /** Returns what is still stale since `start`, and the problems of the mount's options. */
  async judge(id: string): Promise<{ stale: string[]; unsafe: string[] }> {
    const probe = this.probes.get(id);
    this.probes.delete(id);
    if (probe === undefined)
      throw new ArchipelagoError('not-found', 'no check of the shared directory is in progress with this id');
    const stale = (await probe?.verify()) ?? [];
    const mount = await nfsMountOf(this.shared().name).catch((error: unknown) => {
      throw ArchipelagoError.from(error, `reading the mount options of ${this.shared().name}`);
    });
    return { stale, unsafe: mount === null ? [] : unsafeOptions(mount).map(({ problem }) => problem) };
  }

  /** Changes the files for the check of another node. */
  change(id: string): Promise<void> {
    return changeProbeFiles(this.shared().path, id);
  }

  private shared(): Pin {
    if (this.directory === undefined) throw new ArchipelagoError('conflict', 'this node has no shared directory');
    return this.directory;
  }
}
