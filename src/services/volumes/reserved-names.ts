/** How commands treat the former names that the writers of a renamed volume still use (ADR 49). */
import type { VolumeInfoView } from '../../api/admin.ts';
import { ArchipelagoError, hasReason, retryUntil } from '../../base/index.ts';
import { type ClusterAccess, RETRY_MS } from '../../cluster/cluster-access.ts';
import { type Registry, reservedNameError, reservedNamesOf, type VolumeRecord } from '../../registry/index.ts';
import { endOwnership } from './ending-ownership.ts';

/** How long a guest that has just stopped may still be on record. */
const DETACH_MS = 2000;

/** Runs a command that gives `name` to a volume. `force` takes effect only once the name is the command's obstacle. */
export async function giveName<Result>(
  cluster: ClusterAccess,
  { name, force }: { readonly name: string; readonly force?: boolean | undefined },
  command: () => Promise<Result>,
): Promise<Result> {
  const { registry } = cluster;
  try {
    return await command();
  } catch (error) {
    if (!hasReason(error, 'name-reserved')) throw error;
    await cluster.barrier();
    const id = registry.byReservedName(name)?.id;
    if (force && id !== undefined)
      await stopStaleLookups(cluster, await cluster.propose({ type: 'releaseName', id, name }));
    else if (!(await waitUntilFree(cluster, name))) throw error;
    return command();
  }
}

/** For a plan: throws what `giveName` would, once the name's present volume has been renamed. */
export async function refuseReservation(cluster: ClusterAccess, name: string): Promise<void> {
  const findHolder = () => {
    const record = cluster.registry.byReservedName(name) ?? cluster.registry.byName(name);
    return record?.writers?.some((writer) => writer.name === name && !writer.displaced) ? record : null;
  };
  await waitForDetach(cluster, () => findHolder() === null);
  const holder = findHolder();
  if (holder !== null) throw reservedNameError(holder, name);
}

/**
 * An isolated node still resolves a name that the volume has lost, and that may pass to another. It cannot serve this
 * volume once the ownership has ended, because it receives the next epoch only after the change.
 */
export async function stopStaleLookups(cluster: ClusterAccess, record: VolumeRecord): Promise<void> {
  if (!record.clean && (await cluster.settle()).length > 0) await endOwnership(cluster, record);
}

/** A removal would free the reserved names of a volume. */
export async function refuseReservedNames(cluster: ClusterAccess, record: VolumeRecord): Promise<void> {
  const reserved = () => reservedNamesOf(cluster.registry.byId(record.id) ?? { ...record, writers: [] });
  if (await waitForDetach(cluster, () => reserved().length === 0)) return;
  const message = `a client may still reconnect to volume '${record.name}' by its former name '${reserved()[0]}'`;
  throw new ArchipelagoError('in-use', message, { hint: 'stop the guest, then run `archipelago volume disconnect`' });
}

/** Gives the departure of a client time to be recorded. Returns false if the name stays reserved. */
export function waitUntilFree(cluster: ClusterAccess, name: string): Promise<boolean> {
  return waitForDetach(cluster, () => cluster.registry.byReservedName(name) === null);
}

function waitForDetach({ clock }: ClusterAccess, hasDetached: () => boolean): Promise<boolean> {
  return retryUntil({ clock, timeoutMs: DETACH_MS, intervalMs: RETRY_MS }, hasDetached);
}

/** Returns the nodes whose writers have lost their connection, and may reconnect by `name`. */
export function nodesAwaiting(registry: Registry, { writers = [] }: VolumeRecord, name: string): string[] {
  return writers
    .filter((writer) => writer.name === name && (writer.awaited || !registry.node(writer.node)?.alive))
    .map(({ node }) => node);
}

export function formerNamesView(registry: Registry, record: VolumeRecord): Pick<VolumeInfoView, 'formerNames'> {
  const formerNames = (record.writers ?? [])
    .filter(({ name }) => name !== record.name)
    .map(({ name, node, attached, displaced }) => ({
      name,
      node,
      attached: attached && registry.node(node)?.alive === true,
      reserved: !displaced,
    }));
  return formerNames.length > 0 ? { formerNames } : {};
}
