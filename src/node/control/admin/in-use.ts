/**
 * The check for attached clients that precedes each command that discards data. It fails closed: a node with a lease
 * must respond, unless its current report has no client of the volume.
 */
import { ArchipelagoError, pause } from '../../../base/index.ts';
import type { VolumeRecord } from '../../../registry/index.ts';
import { refuseClients } from '../../../volume/index.ts';
import { type ClusterAccess, RETRY_MS } from './cluster-access.ts';
import { type FailedNode, requestStats, type StatsResponses } from './volume-stats.ts';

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
  const { clock, registry, stranded } = cluster;
  const { id } = record;
  const startedMs = clock.nowMs();
  const detachMs = record.kind === 'volume' ? DETACH_MS : 0;
  const hasLease = (node: string) => registry.node(node)?.alive === true;
  // A later expiry adds the owner, whether or not it had a client.
  const recorded = registry.clientNodesOf(id);
  const before = new Map(cluster.members().map((node) => [node, registry.node(node)]));
  /** The nodes that had a lease and a client, and whose connection was up but unresponsive. */
  const stalled = new Set<string>();
  /** The nodes that had a client, and were down. Their clients need time to reconnect when they are back. */
  const down = new Set<string>();
  for (; ; await pause(clock, RETRY_MS)) {
    const elapsedMs = clock.nowMs() - startedMs;
    const timeoutMs = Math.min(Math.max(elapsedMs, CALL_MS.least), CALL_MS.most);
    const stats = await requestStats(cluster, [record], { needsOwners: true, timeoutMs });
    const clients = countClients(record, stats);
    if (clients > 0 && elapsedMs < detachMs) continue;
    refuseClients(
      record,
      clients,
      command === 'shrink' ? 'with --force they get errors beyond the new end' : undefined,
    );
    // A call in flight also fails with `timeout` when its node dies, but at once.
    const hasWaited = clock.nowMs() - startedMs - elapsedMs >= timeoutMs / 2;
    for (const { node, error, reported } of stats.failed) {
      const hasClient = reported?.includes(id) ?? recorded.includes(node);
      if (error.code === 'timeout' && hasWaited && before.get(node)?.alive && hasClient) stalled.add(node);
      if (error.code !== 'timeout' && hasClient && command !== 'remove') down.add(node);
    }
    const undecided = stats.failed.find(({ node, reported }) => hasLease(node) || reported !== undefined);
    if (undecided !== undefined) {
      if (elapsedMs < TIMEOUT_MS) continue;
      throw undecidedError(record, undecided);
    }
    // A guest that reconnects finds a removed volume missing, but would not notice a revert or a shrink.
    const mayServe = (node: string) => stalled.has(node) || (command !== 'remove' && stranded.mayBeAt(node, id));
    const serving = stats.failed.find(({ node }) => mayServe(node));
    if (serving !== undefined) throw unreachableError(record, serving.node);
    const restarted = [...down].find((node) => registry.node(node)?.livenessEpoch !== before.get(node)?.livenessEpoch);
    if (restarted !== undefined) throw restartedError(record, restarted);
    const awaitsClient = stats.responses.flat().some((each) => each.id === id && each.awaitsClients);
    if (!awaitsClient || command === 'remove') return stats;
  }
}

/** The owner also counts the clients of a node that still forwards I/O, although it has not responded. */
function countClients({ id }: VolumeRecord, { responses }: StatsResponses): number {
  const counts = responses.flat().filter((stats) => stats.id === id);
  const total = counts.reduce((sum, { clients }) => sum + clients, 0);
  return Math.max(total, ...counts.map(({ clients, forwardedClients = 0 }) => clients + forwardedClients));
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

function unreachableError({ kind, name }: VolumeRecord, node: string): ArchipelagoError {
  return new ArchipelagoError(
    'in-use',
    `node ${node} is unreachable, and may still serve a client of ${kind} '${name}'`,
    {
      hint: 'a guest would reconnect: stop the guest or fence its host, then run `archipelago volume disconnect`',
    },
  );
}
