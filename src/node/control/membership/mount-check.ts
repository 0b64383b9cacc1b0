/**
 * Checks the cache coherence of a shared directory, once with each other node: this node reads files, the other changes
 * them, and this node must see the changes. Reachable nodes are checked before this node serves, and the others when
 * they connect.
 */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError, type Clock } from '../../../base/index.ts';
import type { DataChannel } from '../data-child.ts';

const RETRY_MS = 1_000;

export interface MountCheckOptions {
  /** The other members that can be reached now. */
  readonly reachable: () => readonly string[];
  /** Makes another node change the files. Rejects with `unavailable` until that node has opened its store. */
  readonly change: (node: string, id: string) => Promise<void>;
  readonly clock: Clock;
  /** Called if the check fails, so that this node must not serve. */
  readonly end: (error: ArchipelagoError) => void;
}

export class MountCheck {
  private readonly options: MountCheckOptions;
  private readonly checked = new Set<string>();
  private data: DataChannel | null = null;

  constructor(options: MountCheckOptions) {
    this.options = options;
  }

  /** Resolves after one attempt with each reachable node. The remaining checks continue in the background. */
  async begin(data: DataChannel): Promise<void> {
    const isFirst = this.data === null;
    this.data = data;
    if (isFirst) await this.round();
  }

  private async round(): Promise<void> {
    for (const node of this.options.reachable()) if (!this.checked.has(node)) await this.checkWith(node);
    this.options.clock.setTimer(RETRY_MS, () => void this.round());
  }

  private async checkWith(node: string): Promise<void> {
    const { change, end } = this.options;
    const { data } = this;
    if (data === null) return;
    const id = randomBytes(8).toString('hex');
    let old: readonly string[];
    try {
      await data.request('lookAtShared', { id });
      const response = await change(node, id).then(
        () => null,
        (error: unknown) => ArchipelagoError.from(error, `checking the shared directory with ${node}`),
      );
      old = await data.request('judgeShared', { id });
      if (response !== null) return;
    } catch {
      // The data process has exited, or the store is unreachable. Other users of the store report that, and the check
      // is retried.
      return;
    }
    this.checked.add(node);
    if (old.length === 0) return;
    const message =
      `the mount of the store's directory shows old ${old.join(', ')} ` + `after node ${node} has changed them`;
    end(
      new ArchipelagoError('conflict', message, {
        hint: 'mount it with the options in docs/guides/shared-directory.md',
      }),
    );
  }
}
