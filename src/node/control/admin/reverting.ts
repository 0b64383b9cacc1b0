/**
 * `volume revert`: a volume becomes what its snapshot is. The registry decides it for a volume without an owner, so the
 * owner gives it up first. Clients would go on with what they have in memory of another disk, and so there must be
 * none.
 */
import { ArchipelagoError, type Clock, pause, type VolumeId } from '../../../base/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import {
  DOUBT_LABEL,
  doubtOf,
  propose,
  type Registry,
  refuseDoubtful,
  type VolumeRecord,
} from '../../../registry/index.ts';
import { refuseClients } from '../../../volume/index.ts';

const PROPOSE_TIMEOUT_MS = 10_000;
/** For how long a client that has just gone may still be counted. */
const LEAVING_MS = 1_000;
/** How long the owner may take to give the volume up, and a node that is silent to answer or to lose its lease. */
const TIMEOUT_MS = 30_000;
const RETRY_MS = 50;

export interface RevertingOptions {
  readonly clock: Clock;
  readonly raft: Pick<RaftNode, 'propose'>;
  readonly registry: Registry;
  readonly members: () => readonly string[];
  readonly find: (name: string) => Promise<VolumeRecord>;
  /** How many clients a node has for the volume. */
  readonly clientsAt: (node: string, id: VolumeId) => Promise<number>;
  readonly release: (owner: string, id: VolumeId, timeoutMs: number) => Promise<void>;
  /** Resolves when a node has seen all that is committed now, or does not answer. */
  readonly settle: (node: string) => Promise<unknown>;
}

export async function revertVolume(
  options: RevertingOptions,
  name: string,
  snapshotName: string,
): Promise<VolumeRecord> {
  const { clock, registry, members, find, settle } = options;
  const snapshot = await find(snapshotName);
  refuseDoubtful(snapshot);
  const snapshotId = snapshot.id;
  const beganMs = clock.nowMs();
  // Whatever it is called from here on.
  const { id, epoch: first } = await find(name);
  for (;;) {
    const record = await find(`id:${id}`);
    // An attempt may have been carried out though its answer was lost. A second time would take back what was written
    // since.
    const isDone = record.reverted?.snapshotId === snapshotId && record.reverted.epoch > first;
    try {
      const reverted = isDone ? record : await attempt(options, record, snapshotId);
      // Nothing of the doubtful data is left.
      if (doubtOf(reverted) !== null)
        await propose(
          options.raft,
          { type: 'label', id, labels: { [DOUBT_LABEL]: null } },
          { timeoutMs: PROPOSE_TIMEOUT_MS },
        );
      // Else somebody who attaches elsewhere right now is told the size of before.
      await Promise.all(members().map(settle));
      return registry.byId(reverted.id) ?? reverted;
    } catch (error) {
      const { code } = ArchipelagoError.from(error, 'reverting');
      const passes =
        code === 'in-use'
          ? LEAVING_MS
          : code === 'stale-epoch' || code === 'unavailable' || code === 'timeout'
            ? TIMEOUT_MS
            : 0;
      if (clock.nowMs() >= beganMs + passes) throw error;
      await pause(clock, RETRY_MS);
    }
  }
}

async function attempt(options: RevertingOptions, record: VolumeRecord, snapshotId: VolumeId): Promise<VolumeRecord> {
  const { raft, registry, members, clientsAt, release } = options;
  const { id, epoch, name, owner } = record;
  // At a node whose lease is over, clients are sent away before they can go on.
  const alive = members().filter((node) => registry.node(node)?.alive);
  const counts = await Promise.all(alive.map((node) => clientsAt(node, id)));
  const clients = counts.reduce((sum, count) => sum + count, 0);
  refuseClients(record, clients);
  // Who attaches from here on makes a node the owner, under another epoch.
  if (owner !== null && registry.level >= 3) {
    await release(owner.node, id, TIMEOUT_MS);
    throw new ArchipelagoError('stale-epoch', `volume '${name}' was just given up`);
  }
  return propose<'revert', { timeoutMs: number }>(
    raft,
    { type: 'revert', id, epoch, snapshotId },
    { timeoutMs: PROPOSE_TIMEOUT_MS },
  );
}
