/**
 * Tries the mount of a directory that several hosts share, with each other node once: this node looks at files, the
 * other one changes them, and this one has to see that. Before it serves it tries those that are there; each that comes
 * later is tried then.
 */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError, type Clock } from '../../../base/index.ts';
import type { DataChannel } from '../data-child.ts';

const AGAIN_MS = 1_000;

export interface MountTrialOptions {
  /** The other members that can be reached now. */
  readonly reachable: () => readonly string[];
  /** Asks another node. Rejects with `unavailable` while that has no store open. */
  readonly change: (node: string, id: string) => Promise<void>;
  readonly clock: Clock;
  /** This node cannot serve. */
  readonly end: (error: ArchipelagoError) => void;
}

export class MountTrial {
  private readonly options: MountTrialOptions;
  private readonly tried = new Set<string>();
  private data: DataChannel | null = null;

  constructor(options: MountTrialOptions) {
    this.options = options;
  }

  /** Resolves when those that can be reached were tried, or cannot be yet. Goes on with the others by itself. */
  async begin(data: DataChannel): Promise<void> {
    const isFirst = this.data === null;
    this.data = data;
    if (isFirst) await this.round();
  }

  private async round(): Promise<void> {
    for (const node of this.options.reachable()) if (!this.tried.has(node)) await this.tryWith(node);
    this.options.clock.setTimer(AGAIN_MS, () => void this.round());
  }

  private async tryWith(node: string): Promise<void> {
    const { change, end } = this.options;
    const { data } = this;
    if (data === null) return;
    const id = randomBytes(8).toString('hex');
    let old: readonly string[];
    try {
      await data.request('lookAtShared', { id });
      const answer = await change(node, id).then(
        () => null,
        (error: unknown) => ArchipelagoError.from(error, `trying the store with ${node}`),
      );
      old = await data.request('judgeShared', { id });
      if (answer !== null) return;
    } catch {
      // The data process ended, or the store cannot be reached: whoever uses it hears of that, and this is tried again.
      return;
    }
    this.tried.add(node);
    if (old.length === 0) return;
    const message = `the mount of the store's directory shows old ${old.join(', ')} after node ${node} has changed them`;
    end(
      new ArchipelagoError('conflict', message, {
        hint: 'mount it with the options in docs/guides/shared-directory.md',
      }),
    );
  }
}
