/** Reads the store's leader record, and on the leader keeps it current. */
import { isDeepStrictEqual } from 'node:util';
import { ArchipelagoError, type Clock, type Log } from '../../base/index.ts';
import type { Registry } from '../../registry/index.ts';
import type { Member } from '../cluster-links.ts';
import type { DataChannel } from '../data-child.ts';
import type { LeaderRecord } from '../status-records/leader-record.ts';

/** A deposed leader's write may land late, so the record is checked this often. */
const CHECK_INTERVAL_MS = 60_000;
const RETRY_MS = 5_000;

export interface LeaderNoticeOptions {
  readonly self: string;
  /** False for a founding member. Every node accepts those, so they write no record. */
  readonly hasJoined: boolean;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
}

export class LeaderNotice {
  private readonly options: LeaderNoticeOptions;
  private nextCheckMs = Number.NEGATIVE_INFINITY;
  private isChecking = false;
  private isFailing = false;
  private data: DataChannel | null = null;

  constructor(options: LeaderNoticeOptions) {
    this.options = options;
  }

  /** Must be called for each new data process once it has opened the store. Its activation would need a leader. */
  use(data: DataChannel): void {
    this.data = data;
  }

  /** Resolves to null for a record of an earlier incarnation, whose nodes a recovery has excluded. */
  async read(): Promise<Member | null> {
    const record = (await this.data?.request('readLeader', {})) ?? null;
    if (record === null || record.incarnation < this.options.registry.incarnation) return null;
    return { name: record.name, peerId: record.peerId, controlAddresses: record.controlAddresses };
  }

  /** Must be called periodically. */
  step(isLeader: boolean): void {
    const { hasJoined, clock } = this.options;
    if (!isLeader) this.nextCheckMs = Number.NEGATIVE_INFINITY;
    else if (hasJoined && !this.isChecking && clock.nowMs() >= this.nextCheckMs) void this.check();
  }

  private async check(): Promise<void> {
    const { self, registry, clock, log } = this.options;
    const node = registry.node(self);
    const { data } = this;
    if (node === null || data === null) return;
    const { incarnation } = registry;
    const own: LeaderRecord = { incarnation, name: self, peerId: node.peerId, controlAddresses: node.controlAddresses };
    this.isChecking = true;
    this.nextCheckMs = clock.nowMs() + CHECK_INTERVAL_MS;
    try {
      const stored = await data.request('readLeader', {}).catch((error: unknown) => {
        // A damaged record is overwritten. One that is unreadable, or has a newer format, may be valid.
        if (error instanceof ArchipelagoError && error.code === 'corrupt') return null;
        throw error;
      });
      // A later incarnation means that a recovery has excluded this node.
      if (stored === null || (stored.incarnation <= incarnation && !isDeepStrictEqual(stored, own)))
        await data.request('writeLeader', own);
      this.isFailing = false;
    } catch (error) {
      if (!this.isFailing) log.warn({ error: String(error) }, 'cannot update the leader record in the store; retrying');
      this.isFailing = true;
      this.nextCheckMs = clock.nowMs() + RETRY_MS;
    } finally {
      this.isChecking = false;
    }
  }
}
