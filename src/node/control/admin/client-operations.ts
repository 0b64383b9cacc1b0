/** The clients of a volume, on all nodes: who they are, and how they are sent away for good. */

import type { ClientView, DisconnectView } from '../../../api/admin.ts';
import { type Clock, isAddressOf, type VolumeId } from '../../../base/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import { propose, type Registry, type VolumeRecord } from '../../../registry/index.ts';
import { endOwnership } from './ending-ownership.ts';

const PROPOSE_TIMEOUT_MS = 10_000;

export interface ClientOperationsOptions {
  readonly clock: Clock;
  readonly raft: RaftNode;
  readonly registry: Registry;
  readonly members: () => readonly string[];
  /** Null for a node that does not answer in time. */
  readonly clientsAt: (node: string, volume: VolumeRecord) => Promise<readonly string[] | null>;
  /** Resolves when a node has seen all that is committed now, or does not answer. */
  readonly settle: (node: string) => Promise<unknown>;
  readonly release: (owner: string, id: VolumeId, timeoutMs: number) => Promise<void>;
}

export class ClientOperations {
  private readonly options: ClientOperationsOptions;

  constructor(options: ClientOperationsOptions) {
    this.options = options;
  }

  /** Of the nodes that answer. */
  async list(volume: VolumeRecord): Promise<ClientView[]> {
    const { registry, members, clientsAt } = this.options;
    // Older nodes do not know the question.
    if (registry.level < 3) return [];
    const answers = await Promise.all(
      members().map(async (node) => ({ node, addresses: (await clientsAt(node, volume)) ?? [] })),
    );
    return answers.flatMap(({ node, addresses }) => addresses.map((address) => ({ node, address })));
  }

  /**
   * Sends clients away: all, or those of an address. Nothing that came through them lands after this has resolved. A
   * node that does not answer does not matter: it learns of this before it learns where it could go on.
   */
  async disconnect(volume: VolumeRecord, client: string | null): Promise<DisconnectView> {
    const { id, name } = volume;
    const { raft, members, settle } = this.options;
    const known = await this.list(volume);
    const decided = await propose<'disconnect', { timeoutMs: number }>(
      raft,
      { type: 'disconnect', id, client },
      { timeoutMs: PROPOSE_TIMEOUT_MS },
    );
    await endOwnership(this.options, decided);
    await Promise.all(members().map(settle));
    const clients = known.filter(({ address }) => client === null || isAddressOf(address, client));
    return { name, disconnected: clients.length, clients };
  }
}
