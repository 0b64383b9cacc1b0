/**
 * The check for attached clients that precedes each command that discards data. It fails closed: a node with a lease
 * must respond, unless its current report has no client of the volume.
 */
import { ArchipelagoError, pause, type VolumeId } from '../../base/index.ts';
import { type ClusterAccess, RETRY_MS } from '../../cluster/cluster-access.ts';
import type { NodeRecord, Registry, VolumeRecord } from '../../registry/index.ts';
import { refuseClients, type VolumeStats } from '../../volume/index.ts';
import { type FailedNode, requestStats, type StatsResponses } from './stats.ts';

/** How long an unresponsive node may take to respond, or to lose its lease. */
const TIMEOUT_MS = 30_000;
/** A call waits as long as the check has taken so far, within these limits. A busy node needs a long call. */
const CALL_MS = { least: 1000, most: 8000 };
/** How long a client that has just detached from a volume may still be counted. */
const DETACH_MS = 1000;

type Discard = 'remove' | 'revert' | 'shrink';

/** Throws `in-use` or `unavailable` unless the record has no clients. Returns the statistics that prove it. */
export async function refuseInUse(
  cluster: ClusterAccess,
  record: VolumeRecord,
  command: Discard,
): Promise<StatsResponses> {
  const { clock, registry } = cluster;
  const startedMs = clock.nowMs();
  const detachMs = record.kind === 'volume' ? DETACH_MS : 0;
  const owner = record.owner?.node;
  const history = new FailureHistory(registry, record.id);
  for (; ; await pause(clock, RETRY_MS)) {
    const elapsedMs = clock.nowMs() - startedMs;
    const timeoutMs = Math.min(Math.max(elapsedMs, CALL_MS.least), CALL_MS.most);
    const hadOwner = owner !== undefined && registry.node(owner)?.alive === true;
    const stats = await requestStats(cluster, [record], { needsOwners: true, timeoutMs });
    if (countClients(record, stats) > 0 && elapsedMs < detachMs) continue;
    refuseKnownClients(record, stats, command);
    history.add(stats.failed, clock.nowMs() - startedMs - elapsedMs >= timeoutMs / 2);
    const undecided = stats.failed.find(({ node, reported }) => registry.node(node)?.alive || reported !== undefined);
    if (undecided !== undefined) {
      if (elapsedMs < TIMEOUT_MS) continue;
      throw undecidedError(record, undecided);
    }
    // A call that starts after the expiry tells a stalled owner from a dead host, whose link is down by then.
    const isOwnerStalled = stats.failed.some(({ node, error }) => node === owner && error.code === 'timeout');
    if (isOwnerStalled && hadOwner) continue;
    const expired = stats.failed.map(({ node }) => node);
    const stalled = isOwnerStalled ? owner : expired.find((node) => history.stalled.has(node));
    if (stalled !== undefined) throw unreachableError(record, stalled);
    // A guest that reconnects finds a removed volume missing, but would not notice a revert or a shrink.
    if (command === 'remove') return stats;
    const serving = expired.find((node) => cluster.registry.clientNodesOf(record.id).includes(node));
    if (serving !== undefined) throw unreachableError(record, serving);
    const restarted = history.restartedNode();
    if (restarted !== undefined) throw restartedError(record, restarted);
    if (findAwaited(record, stats).length === 0) return stats;
    if (elapsedMs >= TIMEOUT_MS || record.hold?.holders.some(({ sticky }) => sticky)) throw awaitedError(record);
  }
}

/** What the failed calls of one check have shown of the nodes that had a client. */
class FailureHistory {
  /** The nodes that had a lease, and whose connection was up but unresponsive. */
  readonly stalled = new Set<string>();
  private readonly down = new Set<string>();
  private readonly registry: Registry;
  private readonly id: VolumeId;
  /** As at the start. A later expiry adds the owner, whether or not it had a client. */
  private readonly clientNodes: readonly string[];
  private readonly nodesAtStart: ReadonlyMap<string, NodeRecord>;

  constructor(registry: Registry, id: VolumeId) {
    this.registry = registry;
    this.id = id;
    this.clientNodes = registry.clientNodesOf(id);
    this.nodesAtStart = new Map(Array.from(registry.nodes(), (node) => [node.name, node]));
  }

  /** A call in flight also fails with `timeout` when its node dies, but then it has not waited. */
  add(failed: readonly FailedNode[], hasWaited: boolean): void {
    for (const { node, error, reported } of failed) {
      if (!(reported?.includes(this.id) ?? this.clientNodes.includes(node))) continue;
      if (error.code !== 'timeout') this.down.add(node);
      else if (hasWaited && this.nodesAtStart.get(node)?.alive) this.stalled.add(node);
    }
  }

  /** Returns a node that was down and is back. Its clients need time to reconnect. */
  restartedNode(): string | undefined {
    const { registry, nodesAtStart } = this;
    return [...this.down].find((node) => registry.node(node)?.livenessEpoch !== nodesAtStart.get(node)?.livenessEpoch);
  }
}

/** The owner also counts the clients of a node that still forwards I/O, although it has not responded. */
function countClients({ id }: VolumeRecord, { responses }: StatsResponses): number {
  const counts = responses.flat().filter((stats) => stats.id === id);
  const total = counts.reduce((sum, { clients }) => sum + clients, 0);
  return Math.max(total, ...counts.map(({ clients, forwardedClients = 0 }) => clients + forwardedClients));
}

function refuseKnownClients(record: VolumeRecord, stats: StatsResponses, command: Discard): void {
  const forceHint = command === 'shrink' ? 'with --force they get errors beyond the new end' : undefined;
  refuseClients(record, countClients(record, stats), forceHint);
  const pid = findAwaited(record, stats).find(({ awaitedPid }) => awaitedPid !== undefined)?.awaitedPid;
  if (pid !== undefined && command !== 'remove') throw runningGuestError(record, pid);
}

function findAwaited({ id }: VolumeRecord, { responses }: StatsResponses): VolumeStats[] {
  return responses.flat().filter((stats) => stats.id === id && stats.awaitsClients);
}

function runningGuestError({ kind, name }: VolumeRecord, pid: number): ArchipelagoError {
  const message = `a guest of ${kind} '${name}' has lost its connection, but its process ${pid} is still running`;
  return new ArchipelagoError('in-use', message, {
    hint: 'an idle guest would reconnect: stop the guest, or run `archipelago volume disconnect`',
  });
}

function undecidedError({ kind, name }: VolumeRecord, { node, error }: FailedNode): ArchipelagoError {
  const message = `node ${node} may have clients of ${kind} '${name}', and does not respond: ${error.message}`;
  return new ArchipelagoError('unavailable', message, {
    hint: 'try again; `archipelago cluster status` shows the state of the node',
  });
}

function restartedError({ kind, name }: VolumeRecord, node: string): ArchipelagoError {
  return new ArchipelagoError('in-use', `node ${node} has just restarted, and had a client of ${kind} '${name}'`, {
    hint: 'a guest would reconnect: stop the guest, and repeat the command',
  });
}

function awaitedError({ kind, name }: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError('in-use', `a client of ${kind} '${name}' has not reconnected since its node restarted`, {
    hint: 'an idle guest would reconnect: stop the guest, then run `archipelago volume disconnect`',
  });
}

function unreachableError({ kind, name }: VolumeRecord, node: string): ArchipelagoError {
  return new ArchipelagoError(
    'in-use',
    `node ${node} is unreachable, and may still serve a client of ${kind} '${name}'`,
    {
      hint: 'a guest would reconnect: stop the guest or fence its host, then run `archipelago volume disconnect`',
    },
  );
}
