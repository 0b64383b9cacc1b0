/**
 * The handlers for open modes and locks. A change is committed in the registry, but takes effect only once the owner's
 * data process has applied it. The response waits for that.
 */
import type { LockView } from '../../api/admin.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ArchipelagoError, type LivenessEpoch, requireFeature, retryUntil } from '../../base/index.ts';
import { type ClusterAccess, RETRY_MS, unknownNode } from '../../cluster/cluster-access.ts';
import type { Command, VolumeRecord } from '../../registry/index.ts';
import { changeVolume, isStale } from './changing.ts';
import {
  committedButPending,
  completeSealRequest,
  endOwnership,
  stopIsolatedOwners,
  stopPreviousOwners,
} from './ending-ownership.ts';
import { holdView } from './views.ts';
import type { VolumeChange } from './volume-change.ts';

/** A dead or paused owner is replaced well within this time. */
const SETTLE_TIMEOUT_MS = 15_000;
const SETTLE_CALL_MS = 2_000;

type LockCommand = Extract<Command, { type: 'open' | 'openFirmly' | 'close' | 'lock' | 'unlock' | 'revoke' }>;

export function lockHandlers(cluster: ClusterAccess) {
  const self = cluster.node;
  // The steps that follow a commit never fail with `stale-epoch`.
  const changeHold = (volume: string, signal: AbortSignal, attempt: (change: VolumeChange) => Promise<LockView>) =>
    changeVolume(cluster, { volume, signal, retryOn: isStale }, attempt);
  return {
    openVolume: ({ name, body: { shared, sticky, force, node = self } }, { signal }) =>
      changeHold(name, signal, (change) => {
        const open = { id: change.record.id, node, livenessEpoch: livenessEpochOf(cluster, node), shared };
        return sticky || force
          ? apply(cluster, change, { ...open, type: 'openFirmly', sticky, force }, node)
          : apply(cluster, change, { ...open, type: 'open' }, node);
      }),
    closeVolume: ({ name, query }, { signal }) =>
      changeHold(name, signal, async (change) => {
        const { record } = change;
        const { id, hold } = record;
        const node = query.node ?? self;
        const holder = hold?.holders.find((each) => each.node === node);
        await checkConditions(cluster, change, holder?.node, query);
        // An earlier request may have ended the hold and then failed. The caller takes "not open" for its success.
        if (holder === undefined) await completeSealRequest(cluster, record);
        if (query.ifOpen && holder === undefined) {
          // An expired node may serve a client that has never opened the volume.
          if (cluster.registry.node(node)?.alive === false) await stopPreviousOwners(cluster, record);
          return lockView(record);
        }
        // A node that the request names may be down or still have clients. If it blocks other nodes, it must be fenced.
        const blocksOthers = holder !== undefined && (hold?.mode !== 'shared' || holder.sticky === true);
        const mustFence =
          query.node !== undefined &&
          blocksOthers &&
          (await cluster.tryNode(node, 'clients', { id, name: record.name }))?.length !== 0;
        if (mustFence && query.ifUnused) throw usedOpenError(record, node);
        return mustFence
          ? apply(cluster, change, { type: 'revoke', id, holder: node })
          : apply(cluster, change, { type: 'close', id, node }, node);
      }),
    lockVolume: ({ name }, { signal }) =>
      changeHold(name, signal, (change) =>
        apply(cluster, change, {
          type: 'lock',
          id: change.record.id,
          node: self,
          livenessEpoch: livenessEpochOf(cluster, self),
        }),
      ),
    unlockVolume: ({ name, body }, { signal }) =>
      changeHold(name, signal, async (change) => {
        const { id, hold } = change.record;
        const [first, ...others] =
          hold?.holders.filter(({ node, sticky }) => node !== self && (hold.mode !== 'shared' || sticky)) ?? [];
        // An earlier request may have broken the lock and then failed.
        if (body.force && first === undefined) await completeSealRequest(cluster, change.record);
        if (!body.force || first === undefined) return apply(cluster, change, { type: 'unlock', id, node: self });
        let view = await apply(cluster, change, { type: 'revoke', id, holder: first.node });
        for (const { node: holder } of others)
          view = await changeHold(`id:${id}`, signal, (next) => apply(cluster, next, { type: 'revoke', id, holder }));
        return view;
      }),
  } satisfies Partial<AdminHandlers>;
}

/** Checks the conditions of a close. They are met if the open has ended, so that a retry succeeds. */
async function checkConditions(
  cluster: ClusterAccess,
  change: VolumeChange,
  node: string | undefined,
  { ifRevision, ifUnused }: Input<'closeVolume'>['query'],
): Promise<void> {
  if (ifRevision === undefined && !ifUnused) return;
  requireFeature(cluster.registry.level, 'conditionalClose', 'a conditional close');
  if (node === undefined) return;
  if (ifRevision !== undefined) change.requireRevision(ifRevision);
  if (!ifUnused) return;
  // This fails closed: the node must respond, and must not be waiting for a client from before its restart.
  const { record } = change;
  const stats = await cluster.tryNode(node, 'stats', { ids: [record.id] });
  const isUsed = stats?.some(({ id, clients, awaitsClients }) => id === record.id && (clients > 0 || awaitsClients));
  if (isUsed ?? true) throw usedOpenError(record, node);
}

function usedOpenError({ name }: VolumeRecord, node: string): ArchipelagoError {
  return new ArchipelagoError('in-use', `node ${node} has a client of volume '${name}', or may have one`, {
    hint: 'stop the client; a close without ifUnused fences it',
  });
}

function livenessEpochOf(cluster: ClusterAccess, name: string): LivenessEpoch {
  if (name === cluster.node) {
    cluster.refuseIfHung();
    return cluster.livenessEpoch();
  }
  const node = cluster.registry.node(name);
  if (node === null) throw unknownNode(name);
  if (!node.alive)
    throw new ArchipelagoError('unavailable', `node ${name} does not respond`, {
      hint: 'see `archipelago cluster status`',
    });
  return node.livenessEpoch;
}

/** Commits a command, and waits until the volume's owner and `node` have applied it. */
async function apply(
  cluster: ClusterAccess,
  change: VolumeChange,
  command: LockCommand,
  node = cluster.node,
): Promise<LockView> {
  const before = cluster.registry.byId(command.id);
  if (before !== null && breaksHold(command, before)) await stopIsolatedOwners(cluster, before);
  const record = await change.propose(command);
  const fences =
    command.type === 'revoke' || (command.type === 'openFirmly' && command.force && record.fenced.length > 0);
  // The owner may still have writes of the fenced nodes in flight.
  if (fences) await endOwnership(cluster, record);
  else await waitForOwner(cluster, record);
  await waitForNode(cluster, node);
  return lockView(cluster.registry.byId(record.id) ?? record);
}

function breaksHold(command: LockCommand, { hold }: VolumeRecord): boolean {
  if (command.type !== 'openFirmly' || !command.force) return command.type === 'revoke';
  if (hold === null || (command.shared && hold.mode === 'shared')) return false;
  return hold.holders.some(({ node }) => node !== command.node);
}

/** Waits until the owner has applied the change or has lost the volume. Until then it may serve by the old state. */
async function waitForOwner(cluster: ClusterAccess, changed: VolumeRecord): Promise<void> {
  const { id, name } = changed;
  let owner = '';
  const isApplied = await retrySettle(cluster, (callMs) => {
    const record = cluster.registry.byId(id);
    // A node that acquires the volume from now on has applied the change.
    if (!record?.owner) return true;
    owner = record.owner.node;
    return !record.revoked && settle(cluster, owner, callMs);
  });
  if (!isApplied) throw committedButPending(`node ${owner}, the owner of volume '${name}', does not respond`);
  await stopPreviousOwners(cluster, cluster.registry.byId(id) ?? changed);
}

async function waitForNode(cluster: ClusterAccess, node: string): Promise<void> {
  let isApplied = false;
  await retrySettle(cluster, async (callMs) => {
    isApplied = await settle(cluster, node, callMs);
    return isApplied || !cluster.registry.node(node)?.alive;
  });
  if (!isApplied) throw committedButPending(`node ${node} has not applied it yet`);
}

/** The first call is short, because a stalled node soon loses its lease. A busy node keeps it, and needs long calls. */
function retrySettle({ clock }: ClusterAccess, attempt: (callMs: number) => boolean | Promise<boolean>) {
  return retryUntil({ clock, timeoutMs: SETTLE_TIMEOUT_MS, intervalMs: RETRY_MS }, (remainingMs) =>
    attempt(Math.max(SETTLE_CALL_MS, Math.min(SETTLE_TIMEOUT_MS - remainingMs, remainingMs))),
  );
}

/** Returns true if the node confirms that it has applied all commands that are committed now. */
async function settle(cluster: ClusterAccess, node: string, timeoutMs: number): Promise<boolean> {
  try {
    await cluster.atNode(node, 'settle', {}, timeoutMs);
    return true;
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    return false;
  }
}

function lockView(record: VolumeRecord): LockView {
  return { name: record.name, ...holdView(record) };
}
