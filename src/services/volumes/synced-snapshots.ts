/**
 * The step before every snapshot: the hosts that have the volume mounted sync its file system (ADR 76). It precedes all
 * locks and pauses, because the volume must serve the writes.
 *
 * A failed sync does not prevent the snapshot, which is still crash-consistent. The snapshot then gets
 * `UNSYNCED_LABEL`, from which responses, schedules and the health check report the failure.
 */
import {
  ArchipelagoError,
  MOUNTED_LABEL,
  pause,
  type SyncFailure,
  supports,
  syncWarnings,
  USAGE_LABEL,
  unsyncedLabel,
} from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { ScheduleRun, VolumeRecord } from '../../registry/index.ts';
import { SYNC_LIMIT_MS } from '../nbd-clients/mount-syncs.ts';
import { type ChangeRequest, changeVolume } from './changing.ts';

const CALL_TIMEOUT_MS = 2000;
/** How long a node with a mount may fail to respond. It outlasts a restart of its data process. */
const UNRESPONSIVE_MS = 5000;
/** How long the snapshots of a node wait for a mount's node that has lost its lease, as during a restart. */
const RESTART_MS = 10_000;
const RETRY_MS = 200;
/** The requests that each node has sent. A simulation has several nodes in one process. */
const requests = new WeakMap<ClusterAccess, number>();
/** When each node has first found another one down. All volumes share one wait, so an outage stalls no schedule. */
const outages = new WeakMap<ClusterAccess, Map<string, { livenessEpoch: number; sinceMs: number }>>();

/** The labels that a snapshot gets after a failed sync, or null. */
type SyncMark = Record<string, string> | null;

interface SnapshotRequest {
  readonly name: string;
  readonly run?: ScheduleRun;
  readonly exporter?: string | undefined;
}

/** Takes the snapshot of one volume. All attempts for the same volume share one sync. */
export async function takeSyncedSnapshot(
  cluster: ClusterAccess,
  request: ChangeRequest,
  describe: (volume: VolumeRecord) => SnapshotRequest,
): Promise<VolumeRecord> {
  let sync: { readonly id: number; readonly mark: SyncMark } | undefined;
  const snapshot = await changeVolume(cluster, request, async (change) => {
    const { record } = change;
    if (sync?.id !== record.id) sync = { id: record.id, mark: await syncMounts(cluster, record, request.signal) };
    return change.send('snapshot', { ...describe(record), volumeName: record.name });
  });
  return markSnapshot(cluster, snapshot, sync?.mark ?? null);
}

/** Never rejects. A volume without clients and mounts costs no call. */
export async function syncMounts(
  cluster: ClusterAccess,
  volume: VolumeRecord,
  signal: AbortSignal | undefined,
): Promise<SyncMark> {
  if (volume.kind !== 'volume') return null;
  const mountNodes = findMountNodes(volume);
  const nodes = [...new Set([...mountNodes, ...cluster.registry.clientNodesOf(volume.id)])];
  const failures = await Promise.all(
    nodes.map((node) => syncAt(cluster, node, volume, mountNodes.includes(node), signal)),
  );
  const place = failures.findIndex((failure) => failure !== null);
  return place < 0 ? null : unsyncedLabel(failures[place]!, nodes[place]!);
}

/** Returns the nodes that have opened the volume for a writable mount of `volume map` or of the CSI driver. */
function findMountNodes({ id, labels, hold }: VolumeRecord): string[] {
  if (hold === null || hold.mode === 'shared') return [];
  const isClaimMount = labels[USAGE_LABEL]?.startsWith('block:') === false;
  const [mountedId, mountNode] = labels[MOUNTED_LABEL]?.split(' ') ?? [];
  return hold.holders
    .map(({ node }) => node)
    .filter((node) => isClaimMount || (mountedId === String(id) && node === mountNode));
}

/** A node that is not known to have a mount gets one call, and its failure to respond is not reported. */
async function syncAt(
  cluster: ClusterAccess,
  node: string,
  { id }: VolumeRecord,
  isMounted: boolean,
  signal: AbortSignal | undefined,
): Promise<SyncFailure | null> {
  const { clock, registry } = cluster;
  requests.set(cluster, (requests.get(cluster) ?? 0) + 1);
  const request = { id, isMounted, key: `${cluster.node}/${clock.wallMs()}/${requests.get(cluster)}` };
  const startedMs = clock.nowMs();
  let respondedMs = startedMs;
  let isExpected = isMounted;
  while (clock.nowMs() < respondedMs + UNRESPONSIVE_MS && !signal?.aborted) {
    // The node has the same limit, but starts again after a restart.
    if (clock.nowMs() > startedMs + SYNC_LIMIT_MS + CALL_TIMEOUT_MS) return 'timeout';
    if (!registry.node(node)?.alive) {
      if (!isExpected || !mayBeRestarting(cluster, node)) break;
      await pause(clock, RETRY_MS);
      respondedMs = clock.nowMs();
      continue;
    }
    try {
      const status = await cluster.atNode(node, 'syncMounts', request, CALL_TIMEOUT_MS);
      if (status !== 'pending') return status === 'synced' ? null : status;
      isExpected = true;
      respondedMs = clock.nowMs();
    } catch (error) {
      if (!isExpected) return null;
      // The call is made below its level too, so that upgraded nodes sync. Version 0.7.0 refuses it.
      const isRefused = ArchipelagoError.from(error, 'syncing a mount').code === 'invalid-argument';
      if (isRefused && !supports(registry.level, 'mountSync')) return 'unsupported';
      await pause(clock, RETRY_MS);
    }
  }
  return isExpected ? 'unreachable' : null;
}

function mayBeRestarting(cluster: ClusterAccess, node: string): boolean {
  const livenessEpoch = cluster.registry.node(node)?.livenessEpoch;
  if (livenessEpoch === undefined) return false;
  const known = outages.get(cluster) ?? new Map();
  outages.set(cluster, known);
  const nowMs = cluster.clock.nowMs();
  if (known.get(node)?.livenessEpoch !== livenessEpoch) known.set(node, { livenessEpoch, sinceMs: nowMs });
  return nowMs < known.get(node).sinceMs + RESTART_MS;
}

/** The result has the mark even if the registry could not record it, so that the response reports the failure. */
export async function markSnapshot(
  cluster: ClusterAccess,
  snapshot: VolumeRecord,
  labels: SyncMark,
): Promise<VolumeRecord> {
  if (labels === null) return snapshot;
  const { log } = cluster;
  log.warn({ snapshot: snapshot.name, ...labels }, 'took a snapshot without the sync of its mount');
  return cluster.propose({ type: 'label', id: snapshot.id, labels }).catch((error: unknown) => {
    log.warn({ snapshot: snapshot.name, error: String(error) }, 'cannot label the unsynced snapshot');
    return { ...snapshot, labels: { ...snapshot.labels, ...labels } };
  });
}

/** Adds `warnings` to the view of a new snapshot whose sync has failed. */
export function withSyncWarnings<View extends { name: string; origin: string | null; labels: Record<string, string> }>(
  view: View,
): View & { warnings?: string[] } {
  const warnings = syncWarnings(view, view.origin ?? view.name);
  return warnings.length === 0 ? view : { ...view, warnings };
}
