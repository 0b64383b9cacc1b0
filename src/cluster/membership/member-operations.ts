/** The operator's membership commands, on any node: removing a node, transferring leadership, finishing an upgrade. */

import type { MembersView, TransferView } from '../../api/admin.ts';
import {
  ArchipelagoError,
  type Clock,
  frontUnitOf,
  hostPaths,
  plural,
  retryUntil,
  serviceNodes,
  unitOf,
  type VolumeId,
} from '../../base/index.ts';
import type { RaftNode } from '../../raft/index.ts';
import { LATEST_LEVEL, propose, type Registry } from '../../registry/index.ts';
import type { ClusterLinks } from '../cluster-links.ts';
import { addressedTo } from '../node-handlers.ts';
import { removeSealed } from '../sealing.ts';
import { isAtFloor } from './floor.ts';
import type { Membership } from './membership.ts';

const BARRIER_TIMEOUT_MS = 5_000;
const PROPOSE_TIMEOUT_MS = 10_000;
const DRAIN_TIMEOUT_MS = 60_000;
const STATS_TIMEOUT_MS = 1_500;
const DIAL_TIMEOUT_MS = 3_000;
/** A drained node may acquire a volume again if a client attaches briefly. */
const DRAIN_ATTEMPTS = 3;
/** How long the leader may take to apply a registry change to Raft's configuration. */
const SETTLE_TIMEOUT_MS = 15_000;
/** Covers a lease, plus the wait of a leader that was elected in the meantime. */
const EXPIRY_TIMEOUT_MS = 30_000;
const TRANSFER_TIMEOUT_MS = 10_000;
/** Raft abandons a transfer after an election timeout, so it is requested again. */
const TRANSFER_RETRY_MS = 1_000;
const POLL_MS = 25;

export interface MemberOperationsOptions {
  readonly self: string;
  readonly raft: RaftNode;
  readonly registry: Registry;
  readonly links: ClusterLinks;
  readonly membership: Membership;
  readonly clock: Clock;
}

export class MemberOperations {
  private readonly options: MemberOperationsOptions;

  constructor(options: MemberOperationsOptions) {
    this.options = options;
  }

  /** Resolves when the removal is committed, and after a bounded wait for Raft's configuration to follow. */
  async remove(name: string, { force }: { force: boolean }): Promise<MembersView> {
    // A node may never learn that its own removal was committed, so another node carries it out.
    if (name === this.options.self) return this.removeSelf(name, force);
    await this.removeOther(name, force);
    const { membership } = this.options;
    await this.poll(SETTLE_TIMEOUT_MS, () => membership.hasLeft(name));
    // The next request to this node must no longer list the removed one.
    membership.refreshLinks();
    return this.view(name);
  }

  /**
   * Removes a node at its own request. It responds without waiting for the configuration change, which closes the link.
   */
  async removeForItself(name: string, force: boolean): Promise<MembersView> {
    await this.removeOther(name, force);
    return this.view(name);
  }

  private async removeOther(name: string, force: boolean): Promise<void> {
    const { raft } = this.options;
    await raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    this.checkMember(name);
    if (await this.isReachable(name)) await this.removeReachable(name);
    else await this.removeUnreachable(name, force);
  }

  private checkMember(name: string): void {
    const { registry, links } = this.options;
    const hint = 'list them with `archipelago cluster status`';
    if (registry.wasRemoved(name)) {
      throw new ArchipelagoError('not-found', `node '${name}' was removed before`, { hint });
    }
    links.member(name); // throws `not-found`
  }

  private async removeSelf(name: string, force: boolean): Promise<MembersView> {
    const { raft, registry, links, self } = this.options;
    if (links.memberNames().length === 1) {
      const stop = serviceNodes(hostPaths()).includes(name)
        ? `systemctl disable --now ${unitOf(name)} ${frontUnitOf(name)}`
        : 'archipelago down';
      throw new ArchipelagoError('conflict', `node ${name} is the last one in the cluster`, {
        hint: `\`${stop}\` stops it`,
      });
    }
    const others = links.memberNames().filter((each) => each !== self && links.isConnected(each));
    const { leader } = raft.status();
    const other = others.find((each) => each === leader) ?? others[0];
    if (other === undefined) {
      throw new ArchipelagoError('unavailable', `no other node is up to continue without ${name}`, {
        hint: 'start another one first',
      });
    }
    try {
      return await links.call(other, 'removeNode', { node: name, force, ...addressedTo(registry, other) });
    } catch (error) {
      // The link may have closed before the response arrived.
      if (registry.wasRemoved(name)) return this.view(name);
      throw error;
    }
  }

  private async removeReachable(name: string): Promise<void> {
    const { links } = this.options;
    for (let attempt = 1; ; attempt++) {
      const stats = await links.call(name, 'stats', {}, STATS_TIMEOUT_MS);
      const clients = stats.reduce((sum, volume) => sum + volume.clients, 0);
      if (clients > 0) {
        const hint = 'attach them to another node first, or stop the node and then remove it';
        throw new ArchipelagoError('in-use', `node ${name} has ${plural(clients, 'attached client')}`, {
          hint,
        });
      }
      await links.call(name, 'drain', addressedTo(this.options.registry, name), DRAIN_TIMEOUT_MS);
      try {
        return await this.proposeRemoval(name, false);
      } catch (error) {
        if (!(error instanceof ArchipelagoError) || error.code !== 'in-use') throw error;
        if (attempt === DRAIN_ATTEMPTS) {
          const hint =
            'see its log; once it is dead, `--force` removes it and its volumes are recovered as after a crash';
          throw new ArchipelagoError('in-use', `node ${name} could not be drained: ${error.message}`, {
            cause: error,
            hint,
          });
        }
      }
    }
  }

  private async removeUnreachable(name: string, force: boolean): Promise<void> {
    try {
      return await this.proposeRemoval(name, false);
    } catch (error) {
      if (!(error instanceof ArchipelagoError) || error.code !== 'in-use') throw error;
      if (!force) {
        const hint =
          'start it so that it can hand them over; ' +
          'if it is permanently lost, `--force` removes it and recovers its volumes';
        throw new ArchipelagoError('conflict', `node ${name} is unreachable, and ${error.message}`, {
          cause: error,
          hint,
        });
      }
    }
    await this.waitForLeaseExpiry(name);
    await this.proposeRemoval(name, true);
  }

  /**
   * Waits until the leader has expired the node's lease. Only then can the node no longer serve its volumes, so that
   * they may be taken over.
   */
  private async waitForLeaseExpiry(name: string): Promise<void> {
    if (!(await this.poll(EXPIRY_TIMEOUT_MS, () => !this.options.registry.node(name)?.alive))) {
      const hint = 'its heartbeats still reach the leader: remove it without `--force`, or stop it';
      throw new ArchipelagoError('in-use', `node ${name} has not lost its lease`, { hint });
    }
    if (await this.isReachable(name))
      throw new ArchipelagoError('in-use', `node ${name} is reachable again`, { hint: 'remove it without `--force`' });
  }

  /** Returns true if this node can reach it. Throws `unavailable` if only other nodes can, or might. */
  private async isReachable(name: string): Promise<boolean> {
    const { links, registry, self } = this.options;
    if (await links.reaches(name, DIAL_TIMEOUT_MS)) return true;
    // These keep a link to every member, so that their response needs no dial.
    const others = links.connectedHubs().filter((each) => each !== name);
    const seen = await Promise.all(
      // A failed call means unknown, which is not the same as unreachable.
      others.map((other) => links.call(other, 'reaches', { node: name }).catch(() => null)),
    );
    const witness = others.find((_, place) => seen[place] === true);
    if (witness !== undefined)
      throw new ArchipelagoError('unavailable', `node ${name} is reachable from ${witness}, but not from ${self}`, {
        hint: `its link to ${self} is down; try again with --node ${witness}`,
      });
    const unresponsive = others.find((_, place) => seen[place] === null);
    // An expired lease is evidence enough, so that a second failed node does not block the removal.
    if (unresponsive === undefined || !registry.node(name)?.alive) return false;
    const message = `node ${name} has a lease, and may be reachable from ${unresponsive}, which does not respond`;
    throw new ArchipelagoError('unavailable', message, { hint: 'see `archipelago cluster status`, and try again' });
  }

  private async proposeRemoval(name: string, force: boolean): Promise<void> {
    const { raft, links, registry, self } = this.options;
    const { peerId, controlAddresses } = links.member(name);
    const command = { type: 'removeNode', name, peerId, controlAddresses, force } as const;
    const commit = () => propose<'removeNode', { timeoutMs: number }>(raft, command, { timeoutMs: PROPOSE_TIMEOUT_MS });
    if (isAtFloor(registry))
      await removeSealed({ node: self, registry, atNode: (...call) => links.call(...call) }, name, commit);
    // A waiting node touches no volume. The command requests the seals, and the leader's worker makes them.
    else await commit();
  }

  /** Resolves once the node is the leader. */
  async transferLeader(to: string): Promise<TransferView> {
    const { raft, links, self, clock } = this.options;
    await raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    this.checkMember(to);
    const before = raft.status();
    if (!before.voters.includes(to)) {
      throw new ArchipelagoError('conflict', `node ${to} is a learner and cannot lead`, {
        hint: 'a learner is promoted when the cluster has enough nodes for more voters',
      });
    }
    if (to !== self && !links.isConnected(to)) {
      throw new ArchipelagoError('unavailable', `node ${to} cannot be reached`, {
        hint: 'see `archipelago cluster status`',
      });
    }
    if (before.leader !== null && (await this.isDrained(to)) && !(await this.isDrained(before.leader))) {
      throw new ArchipelagoError('conflict', `node ${to} is drained, and would give the leadership up again`, {
        hint: `run \`archipelago node resume ${to}\` first`,
      });
    }
    let requestedAtMs = Number.NEGATIVE_INFINITY;
    const transfer = await this.poll(TRANSFER_TIMEOUT_MS, (remainingMs) => {
      const { leader, term } = raft.status();
      if (leader === to) return { from: before.leader, to, term };
      if (leader !== null && remainingMs > 0 && clock.nowMs() - requestedAtMs >= TRANSFER_RETRY_MS) {
        requestedAtMs = clock.nowMs();
        raft.transferLeadership(to);
      }
      return false;
    });
    if (transfer) return transfer;
    const hint = 'see `archipelago cluster status`';
    throw new ArchipelagoError('timeout', `node ${to} has not become the leader`, { hint });
  }

  private async isDrained(name: string): Promise<boolean> {
    // The transfer itself reports a node that does not respond.
    return (await this.options.links.call(name, 'drainState', {}).catch(() => 'serving')) !== 'serving';
  }

  private poll<Result>(timeoutMs: number, attempt: (remainingMs: number) => Result): Promise<Result> {
    return retryUntil({ clock: this.options.clock, timeoutMs, intervalMs: POLL_MS }, attempt);
  }

  /** Resolves to the new feature level. The exemptions from its rules take effect together with it. */
  async finishUpgrade(
    manyWriters: readonly VolumeId[] = [],
    plainSchedules: readonly string[] = [],
  ): Promise<{ level: number }> {
    const { raft, registry, links } = this.options;
    // The barrier includes every version that a node has registered before this call.
    await raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
    const unknown = links.memberNames().filter((name) => registry.node(name) === null);
    if (unknown.length > 0) {
      const hint = 'start it with the new version, or remove it';
      throw new ArchipelagoError('conflict', `the version of ${unknown.join(', ')} is unknown: it has never started`, {
        hint,
      });
    }
    const command = {
      type: 'raiseLevel',
      level: LATEST_LEVEL,
      ...(manyWriters.length > 0 && { manyWriters }),
      ...(plainSchedules.length > 0 && { plainSchedules }),
    } as const;
    return { level: await propose<'raiseLevel', object>(raft, command, { timeoutMs: PROPOSE_TIMEOUT_MS }) };
  }

  private view(node: string): MembersView {
    const { voters, learners } = this.options.raft.status();
    return { node, voters: [...voters], learners: [...learners] };
  }
}
