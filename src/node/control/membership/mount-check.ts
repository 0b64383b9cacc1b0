/**
 * Checks the cache coherence of a shared directory, with two other nodes: this node reads files, the other changes
 * them, and this node must see the changes. Connected nodes are tried before this node serves, and others when they
 * connect. A node on the same host may share the mount, so checks continue until two were with other hosts.
 */
import { randomBytes } from 'node:crypto';
import { ArchipelagoError, type Clock } from '../../../base/index.ts';
import type { Member } from '../cluster-links.ts';
import type { DataChannel } from '../data-child.ts';

const RETRY_MS = 1_000;
const CHECKS = 2;

export interface MountCheckOptions {
  readonly self: string;
  /** The other members that are connected. */
  readonly reachable: () => readonly string[];
  readonly member: (name: string) => Member;
  /** Makes another node change the files. Rejects with `unavailable` until that node has opened its store. */
  readonly change: (node: string, id: string) => Promise<void>;
  readonly clock: Clock;
  /** Called if the check fails, so that this node must not serve. */
  readonly end: (error: ArchipelagoError) => void;
}

export class MountCheck {
  private readonly options: MountCheckOptions;
  private readonly checked = new Set<string>();
  private otherHostChecks = 0;
  /** The attempts by node, so that nodes whose checks fail take turns with the others. */
  private readonly attempts = new Map<string, number>();
  private data: DataChannel | null = null;

  constructor(options: MountCheckOptions) {
    this.options = options;
  }

  /** Resolves after one attempt with each of two nodes. The remaining checks continue in the background. */
  async begin(data: DataChannel): Promise<void> {
    const isFirst = this.data === null;
    this.data = data;
    if (isFirst) await this.round();
  }

  private async round(): Promise<void> {
    const { reachable, clock } = this.options;
    const candidates = reachable()
      .filter((node) => !this.checked.has(node))
      .map((node) => ({ node, isLocal: this.sharesHost(node), attempts: this.attempts.get(node) ?? 0 }))
      .filter(({ isLocal }) => !isLocal || this.checked.size < CHECKS)
      .sort((a, b) => a.attempts - b.attempts || Number(a.isLocal) - Number(b.isLocal));
    for (const { node, isLocal, attempts } of candidates.slice(0, CHECKS - this.otherHostChecks)) {
      this.attempts.set(node, attempts + 1);
      await this.checkWith(node);
      if (!isLocal && this.checked.has(node)) this.otherHostChecks++;
    }
    if (this.otherHostChecks < CHECKS) clock.setTimer(RETRY_MS, () => void this.round());
  }

  /** Compares the host parts of the first addresses, such as `10.0.0.1` in `/ip4/10.0.0.1/tcp/9100`. */
  private sharesHost(node: string): boolean {
    const { self, member } = this.options;
    const hostOf = (name: string) => member(name).controlAddresses[0]?.split('/')[2];
    return hostOf(node) === hostOf(self);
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
