/**
 * Removes a storage class.
 *
 * Invariant: the store drops a class only if its pool was empty while the class was closed in both the registry and the
 * store. No volume can then write to it, and an upload or a move that does so fails; see `ClassPlacement.confirmOpen`.
 */

import type { Output } from '../../api/admin.ts';
import { ArchipelagoError, DEFAULT_CLASS, pause, plural, shortList } from '../../base/index.ts';
import { type ClassDefinition, unknownClass } from '../../blocker/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { IndexCaller } from '../../objects/control-process.ts';
import { type Registry, refuseUsedClass } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { refuseAbandoned } from '../volumes/volume-change.ts';
import { refuseBucketClass } from './bucket-classes.ts';

const MAX_COUNTED = 10_000;
const GC_POLL_MS = 100;

export interface ClassRemovalOptions {
  readonly request: Caller<DataMethods>;
  readonly files: IndexCaller;
  /** Starts a full GC cycle that includes the deleted objects, and resolves to its number. */
  readonly collect: (signal: AbortSignal) => Promise<number>;
}

interface Removal {
  readonly name: string;
  readonly acceptLoss: boolean;
  readonly signal: AbortSignal;
}

export async function removeClass(
  cluster: ClusterAccess,
  options: ClassRemovalOptions,
  removal: Removal,
): Promise<Output<'removeClass'>> {
  const { registry } = cluster;
  const { request } = options;
  const { name, signal } = removal;
  if (name === DEFAULT_CLASS) throw new ArchipelagoError('conflict', `the class '${name}' cannot be removed`);
  await cluster.barrier();
  const entry = (await request('storeClasses', {}))?.find((each) => each.name === name);
  const record = registry.classes.get(name);
  if (entry === undefined && record === undefined) throw unknownClass(name);
  // The registry may lack volumes of the class.
  if (registry.awaitsAdoption)
    throw new ArchipelagoError('conflict', 'no class can be removed between a recovery and its adoption', {
      hint: 'run `archipelago gc adopt` first',
    });
  refuseUsedClass(
    name,
    registry.indexes.byClass.ids(name).flatMap((id) => registry.recordById(id) ?? []),
  );
  await refuseBucketClass(cluster, options.files, name);
  if (entry === undefined && !record?.isClosed && !removal.acceptLoss) throw notListed(name);
  // The class stays open during the long part, so an interruption there changes nothing.
  if (entry !== undefined && (await count(options, removal)) > 0) {
    await collectGarbage(cluster, options, signal);
    refuseData(registry, name, await count(options, removal));
  }
  refuseAbandoned(signal);
  await cluster.propose({ type: 'closeClass', name });
  const closedAt = entry === undefined ? null : await request('closeClass', { name });
  if (closedAt !== null) await dropFromStore(cluster, options, removal, closedAt);
  await cluster.propose({ type: 'removeClass', name });
  return { name, pool: (entry ?? record)!.pool };
}

async function dropFromStore(cluster: ClusterAccess, options: ClassRemovalOptions, removal: Removal, closedAt: number) {
  const { request } = options;
  const { name } = removal;
  try {
    // A concurrent command may have opened the class in the registry, before the store has closed it.
    await cluster.propose({ type: 'closeClass', name });
    await refuseBucketClass(cluster, options.files, name);
    refuseData(cluster.registry, name, await count(options, removal));
  } catch (error) {
    await request('reopenClass', { name });
    const { isClosed: _, ...record } = cluster.registry.classes.get(name) ?? { isClosed: true };
    if ('pool' in record) await openInRegistry(cluster, options, record);
    throw error;
  }
  await request('removeClass', { name, closedAt });
}

/**
 * Opens a class that the store has opened. If a removal has closed it there since, it closes the class again and
 * rejects, because volumes of that class could not write.
 */
export async function openInRegistry(cluster: ClusterAccess, options: ClassRemovalOptions, added: ClassDefinition) {
  const { name } = added;
  await cluster.propose({ type: 'addClass', ...added });
  const entry = (await options.request('storeClasses', {}))?.find((each) => each.name === name);
  if (entry?.pool === added.pool && entry.closedAt === undefined) return;
  await cluster.propose({ type: 'closeClass', name });
  if (entry === undefined) await cluster.propose({ type: 'removeClass', name });
  throw new ArchipelagoError('conflict', `another command is removing the class '${name}'`, {
    hint: 'see `archipelago class ls`, and repeat the command if necessary',
  });
}

/** A lost pool counts as empty only if the operator accepts that. It may merely have been renamed. */
async function count({ request }: ClassRemovalOptions, { name, acceptLoss }: Removal): Promise<number> {
  const objects = await request('countClassObjects', { name, limit: MAX_COUNTED });
  if (objects !== null || acceptLoss) return objects ?? 0;
  throw new ArchipelagoError('conflict', `the pool of the class '${name}' is gone, and may have had data in use`, {
    hint: 'give a renamed pool its name back; for a deleted one, repeat the command with --i-accept-loss',
  });
}

async function collectGarbage(
  { registry, clock }: ClusterAccess,
  { collect }: ClassRemovalOptions,
  signal: AbortSignal,
) {
  const cycle = await collect(signal);
  for (; (registry.collection().last?.cycle ?? 0) < cycle; await pause(clock, GC_POLL_MS, signal))
    refuseAbandoned(signal);
  const error = registry.collection().last?.error;
  if (error) throw ArchipelagoError.fromBody({ ...error, message: `garbage collection has failed: ${error.message}` });
}

function refuseData(registry: Registry, name: string, objects: number): void {
  if (objects === 0) return;
  const amount = `${objects === MAX_COUNTED ? 'at least ' : ''}${plural(objects, 'block')}`;
  const users = Array.from(registry.records())
    .filter(({ move }) => move && (move.report?.staying.some((each) => each.class === name) ?? true))
    .map(({ name, trashed }) => (trashed ? `'${trashed.name}' (in the trash)` : `'${name}'`));
  const moved = users.length === 0 ? '' : `; the moves of ${shortList(users)} are unfinished, or have left data behind`;
  throw new ArchipelagoError(
    'in-use',
    `the class '${name}' still has ${amount} of data, so its pool must stay${moved}`,
    {
      hint:
        'run `archipelago volume move --inherited` for the clones of its former volumes, and for the snapshots of ' +
        'removed ones; stored objects, with their versions and their trash, must be deleted or copied to another class',
    },
  );
}

function notListed(name: string): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    `the store does not list the class '${name}', so its data cannot be counted`,
    {
      hint: 'run `archipelago class create` with its pool first, or repeat the command with --i-accept-loss',
    },
  );
}
