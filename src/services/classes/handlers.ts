/** The admin operations that list and add storage classes. */

import type { ClassView } from '../../api/classes.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ArchipelagoError, DEFAULT_CLASS, DEFAULT_S3_CLASS, requireFeature } from '../../base/index.ts';
import type { ClassDefinition, ClassEntry } from '../../blocker/index.ts';
import { CLASS_TIMEOUT_MS } from '../../cluster/class-methods.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type ClassRecord, classOf } from '../../registry/index.ts';
import { bucketClassHandlers } from './bucket-classes.ts';
import { type ClassRemovalOptions, openInRegistry, removeClass } from './removal.ts';

type ClassOptions = ClassRemovalOptions & { readonly config: NodeConfig };

export function classHandlers(cluster: ClusterAccess, options: ClassOptions) {
  return {
    ...bucketClassHandlers(cluster, options.files),
    listClasses: () => listClasses(cluster, options),
    createClass: ({ body }) => createClass(cluster, options, body),
    removeClass: ({ name, query }, { signal }) => removeClass(cluster, options, { name, ...query, signal }),
  } satisfies Partial<AdminHandlers>;
}

async function listClasses(cluster: ClusterAccess, { request, config }: ClassOptions): Promise<ClassView[]> {
  const { registry } = cluster;
  await cluster.barrier();
  const stored = (await request('storeClasses', {})) ?? [];
  const names = [...new Set([...registry.classes.keys(), ...stored.map(({ name }) => name)])].sort();
  const added = names.map((name) => {
    const [record, entry] = [registry.classes.get(name), stored.find((each) => each.name === name)];
    const { pool, s3Name = null } = (record ?? entry)!;
    const users = registry.byIds(registry.indexes.byClass.ids(name));
    const volumes = users.filter((user) => user.kind === 'volume' && user.importer === null && classOf(user) === name);
    return { name, pool, s3Name, state: stateOf(record, entry), volumes: volumes.length };
  });
  const pool = config.store.kind === 'rados' ? config.store.blocksPool : null;
  const volumes = added.reduce((rest, each) => rest - each.volumes, registry.indexes.totals().volumes);
  const all = [{ name: DEFAULT_CLASS, pool, s3Name: DEFAULT_S3_CLASS, state: 'ready', volumes } as const, ...added];
  return Promise.all(
    all.map(async (view) => {
      // The list must also work while Ceph's monitors are down.
      const status = await request('classStatus', { name: view.name }).catch(() => null);
      if (status === null || status.pool?.isLost || (status.kind === 'rados' && status.availableBytes === null))
        return { ...view, usedBytes: null, availableBytes: null };
      return { ...view, usedBytes: (status.pool ?? status).usedBytes, availableBytes: status.availableBytes };
    }),
  );
}

function stateOf(record: ClassRecord | undefined, entry: ClassEntry | undefined): ClassView['state'] {
  if (record?.isClosed || entry?.closedAt !== undefined) return 'removing';
  return record === undefined || entry === undefined ? 'incomplete' : 'ready';
}

/** The store comes first, so that no volume has a class whose pool a recovery would not find. */
async function createClass(cluster: ClusterAccess, options: ClassOptions, body: Input<'createClass'>['body']) {
  const { registry } = cluster;
  const { name, pool } = body;
  await cluster.barrier();
  requireFeature(registry.level, 'classes', 'a storage class');
  const existing = registry.classes.get(name);
  if (name === DEFAULT_CLASS || (existing !== undefined && existing.pool !== pool))
    throw new ArchipelagoError('exists', `there is a class '${name}' already${existing ? ', with another pool' : ''}`, {
      hint: 'choose another name; the pool of a class cannot change',
    });
  const s3Name = body.s3Name ?? existing?.s3Name;
  const definition = { name, pool, ...(s3Name !== undefined && { s3Name }) };
  await options.request('checkClassPool', definition);
  const warnings = await checkMembers(cluster, definition);
  await options.request('addClass', definition);
  await openInRegistry(cluster, options, definition);
  const view = (await listClasses(cluster, options)).find((each) => each.name === name);
  if (view === undefined) throw new ArchipelagoError('conflict', `the class '${name}' was removed during its creation`);
  return { ...view, created: existing === undefined, warnings };
}

/** Throws unless every node that is up can use the pool. Returns a warning for each other node. */
async function checkMembers(cluster: ClusterAccess, definition: ClassDefinition): Promise<string[]> {
  const members = cluster.members().toSorted();
  const up = members.filter((node) => node !== cluster.node && cluster.registry.node(node)?.alive);
  const outcomes = await cluster.atNodes(up, 'checkClassPool', () => definition, CLASS_TIMEOUT_MS);
  for (const [place, outcome] of outcomes.entries()) {
    if (!('error' in outcome)) continue;
    const message = `node ${up[place]} cannot use the pool '${definition.pool}': ${outcome.error.message}`;
    throw ArchipelagoError.fromBody({ ...outcome.error, message });
  }
  const down = members.filter((node) => node !== cluster.node && !up.includes(node));
  return down.map(
    (node) => `node ${node} is down, so its key was not checked; see \`archipelago health\` after its start`,
  );
}
