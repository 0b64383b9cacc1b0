/**
 * Deletes what removed nodes that never voted leave behind (ADR 68): first the status record in the store, and then
 * the registry's record, which is the only reference to it.
 */
import { crc32 } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { Caller, Handlers } from '../../rpc/index.ts';

/** A running node updates its status record many times within this interval. */
const SWEEP_MS = 60_000;
const NAMES_PER_COMMAND = 64;

export interface RemovedNodeSweeperOptions {
  readonly cluster: Pick<ClusterAccess, 'registry' | 'propose'>;
  readonly request: Caller<DataMethods>;
}

export class RemovedNodeSweeper implements LeaderWorker {
  readonly name = 'removed-node-sweeper';
  readonly duringRecovery = 'pauses';
  private readonly options: RemovedNodeSweeperOptions;

  constructor(options: RemovedNodeSweeperOptions) {
    this.options = options;
  }

  lead(tenure: Tenure): Promise<void> {
    const checksums = new Map<string, number | null>();
    return tenure.repeat(SWEEP_MS, () => this.sweep(tenure, checksums));
  }

  /** `checksums` has the status records of the previous run. A node that still runs would write its record again. */
  private async sweep(tenure: Tenure, checksums: Map<string, number | null>): Promise<void> {
    const { cluster, request } = this.options;
    const previous = new Map(checksums);
    checksums.clear();
    const names: string[] = [];
    const forget = () => cluster.propose({ type: 'forgetNodes', names: names.splice(0) });
    for (const { name: node, neverVoted } of cluster.registry.removedNodes()) {
      if (!neverVoted || !tenure.isActive) continue;
      try {
        const checksum = await request('checksumNote', { node });
        checksums.set(node, checksum);
        if (checksum !== previous.get(node)) continue;
        await request('removeNote', { node });
        names.push(node);
      } catch (error) {
        // One unreadable record must not keep the others.
        tenure.failed(error);
      } finally {
        tenure.progressed();
      }
      if (names.length === NAMES_PER_COMMAND) await forget();
    }
    if (names.length > 0) await forget();
  }
}

/** The sweeper's requests to the data process. */
export function sweeperMethods(store: () => NodeStore) {
  return {
    async checksumNote({ node }) {
      const bytes = await store().readStatusRecord(node);
      // A record starts with the CRC of the rest, and the CRC of both might not depend on the content.
      return bytes === null ? null : crc32(bytes.subarray(4));
    },
    removeNote: ({ node }) => store().removeStatusRecord(node),
  } satisfies Partial<Handlers<DataMethods>>;
}
