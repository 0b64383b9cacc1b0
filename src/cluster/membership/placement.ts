/** Publishes this node's host name, and its `zone` and `voter` settings, in the registry. */
import { ArchipelagoError, type Clock, type Log, pause } from '../../base/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import { propose, type Registry } from '../../registry/index.ts';

const TIMEOUT_MS = 10_000;
const RETRY_MS = 100;

export interface PlacementOptions {
  readonly self: string;
  /** The host name. A simulated node has none. */
  readonly host?: string;
  readonly config: { readonly zone?: string | undefined; readonly voter: boolean };
  readonly raft: Pick<RaftNode, 'propose' | 'readBarrier'>;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
}

export class Placement {
  private readonly options: PlacementOptions;
  private isProposing = false;

  constructor(options: PlacementOptions) {
    this.options = options;
  }

  /** Must be called periodically: a recovery may bring back an older record. */
  step(): void {
    if (this.isProposing) return;
    const proposal = this.isPublished() ? this.publishHost() : this.publish();
    if (proposal === null) return;
    this.isProposing = true;
    proposal
      .catch((error: unknown) => this.options.log.debug({ error: String(error) }, 'cannot publish the placement yet'))
      .finally(() => {
        this.isProposing = false;
      });
  }

  /** Must precede the node's registration, after which the leader may promote it. Without a quorum it waits. */
  async publishBeforeStart(): Promise<void> {
    const { config, raft, clock } = this.options;
    while (!config.voter) {
      try {
        await raft.readBarrier({ timeoutMs: TIMEOUT_MS });
        if (!this.isPublished()) await this.publish();
        return;
      } catch (error) {
        if (!(error instanceof ArchipelagoError) || !['unavailable', 'timeout'].includes(error.code)) throw error;
      }
      await pause(clock, RETRY_MS);
    }
  }

  /** Also true while the node has no record. */
  private isPublished(): boolean {
    const { self, config, registry } = this.options;
    const record = registry.node(self);
    if (record === null) return true;
    return record.zone === config.zone && (record.voter ?? true) === config.voter;
  }

  /** Returns null if there is nothing to publish. */
  private publishHost(): Promise<unknown> | null {
    const { self: name, host, registry, raft } = this.options;
    const record = registry.node(name);
    if (host === undefined || !record?.alive || record.host === host) return null;
    const command = { type: 'recordHost', name, host } as const;
    return propose<'recordHost', { timeoutMs: number }>(raft, command, { timeoutMs: TIMEOUT_MS });
  }

  private async publish(): Promise<void> {
    const { self, config, raft } = this.options;
    const command = { type: 'placeNode', name: self, zone: config.zone ?? null, voter: config.voter } as const;
    await propose<'placeNode', { timeoutMs: number }>(raft, command, { timeoutMs: TIMEOUT_MS });
  }
}
