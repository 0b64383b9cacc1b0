/**
 * `objects check` and `objects repair`. A check reads the store at this node; a repair runs at the owner of the object
 * index.
 */

import type { IndexCheckView, IndexService } from '../../../api/admin.ts';
import { ArchipelagoError, type Clock, pause } from '../../../base/index.ts';
import { NO_INDEX_REPORT } from '../../../objects/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import type { Registry, VolumeRecord } from '../../../registry/index.ts';
import type { Answer, Given, NodeMethods } from '../../protocol.ts';

/** Nodes of version 0.3.0 do not know the requests. */
const REPAIR_LEVEL = 4;
const BARRIER = { timeoutMs: 5_000 };
const WORK_TIMEOUT_MS = 24 * 3_600_000;
const PROGRESS_TIMEOUT_MS = 5_000;
/** A dead owner has expired well within this time. */
const OWNER_TIMEOUT_MS = 30_000;
const OWNER_RETRY_MS = 200;

export interface IndexMaintenanceOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly raft: Pick<RaftNode, 'readBarrier'>;
  readonly registry: Pick<Registry, 'table' | 'level'>;
  readonly atNode: <Name extends 'checkIndex' | 'repairIndex' | 'indexProgress'>(
    node: string,
    method: Name,
    parameters: Given<NodeMethods, Name>,
    timeoutMs: number,
  ) => Promise<Answer<NodeMethods, Name>>;
}

export class IndexMaintenance implements IndexService {
  private readonly options: IndexMaintenanceOptions;
  /** The node that runs the repair that was requested here. */
  private repairer: string | null = null;

  constructor(options: IndexMaintenanceOptions) {
    this.options = options;
  }

  async check(): Promise<IndexCheckView> {
    const record = await this.record();
    return record === null
      ? NO_INDEX_REPORT
      : this.options.atNode(this.options.node, 'checkIndex', { record }, WORK_TIMEOUT_MS);
  }

  async repair({ acceptLoss }: { acceptLoss: boolean }): Promise<IndexCheckView> {
    if (!acceptLoss) return this.check();
    const { clock } = this.options;
    const deadlineMs = clock.nowMs() + OWNER_TIMEOUT_MS;
    for (;;) {
      const record = await this.record();
      if (record === null) return NO_INDEX_REPORT;
      try {
        return await this.repairAtOwner(record);
      } catch (error) {
        const { code } = ArchipelagoError.from(error, 'repairing the object index');
        if ((code !== 'stale-epoch' && code !== 'unavailable') || clock.nowMs() >= deadlineMs) throw error;
        await pause(clock, OWNER_RETRY_MS);
      }
    }
  }

  progress(): ReturnType<IndexService['progress']> {
    return this.options.atNode(this.repairer ?? this.options.node, 'indexProgress', {}, PROGRESS_TIMEOUT_MS);
  }

  private async repairAtOwner(record: VolumeRecord): Promise<IndexCheckView> {
    const { node, registry, atNode } = this.options;
    const owner = record.owner?.node ?? node;
    if (owner !== node && registry.level < REPAIR_LEVEL) {
      throw new ArchipelagoError(
        'conflict',
        `node ${owner} owns the object index, and below feature level ${REPAIR_LEVEL} only the owner can repair it`,
        {
          hint: `update node ${owner} and run the command there, or run \`archipelago cluster upgrade --finish\` first`,
        },
      );
    }
    this.repairer = owner;
    try {
      return await atNode(owner, 'repairIndex', { record }, WORK_TIMEOUT_MS);
    } finally {
      this.repairer = null;
    }
  }

  private async record(): Promise<VolumeRecord | null> {
    await this.options.raft.readBarrier(BARRIER);
    return this.options.registry.table();
  }
}
