/** The checks that inspect the pools directly. */
import type { Generation } from '../../../src/base/index.ts';
import type { ObjectName } from '../../../src/blocker/index.ts';
import type { MemoryPool } from '../../../src/blocker/memory-pool.ts';
import { PageWalk } from '../../../src/mapper/index.ts';
import type { StoreProcess } from './cluster.ts';
import type { Run } from './run.ts';

export const textOf = ({ generation, index }: ObjectName) => `${generation}/${index}`;

/** Returns the pools of the listed classes that have the object. */
export function poolsWith({ cluster: { content } }: Run, name: ObjectName): MemoryPool[] {
  const listed = [content.defaultPool, ...(content.classList?.classes ?? []).map(({ pool }) => content.pool(pool))];
  return listed.filter((pool) => pool.find(name) !== undefined);
}

/** Returns the objects that the registry's snapshots name, including the hidden ones. */
export function snapshotObjects({ registry, cluster: { content } }: Run): ObjectName[] {
  const names: ObjectName[] = [];
  const object = (generation: Generation, index: number) => void names.push({ generation, index });
  const walk = new PageWalk({ page: () => undefined, object });
  for (const { kind, root } of registry.volumes()) if (kind === 'snapshot') walk.add(root);
  for (let page = walk.next(); page !== null; page = walk.next())
    walk.supply(page, content.pages.get(page.generation)!.get(page.sequence)!);
  return names;
}

export function checkPresent(run: Run, names: Iterable<ObjectName>): void {
  for (const name of names)
    if (poolsWith(run, name).length === 0) run.violate('no-object-lost', `no class has object ${textOf(name)}`);
}

export function checkOnlyIn(run: Run, poolName: string): void {
  for (const name of snapshotObjects(run)) {
    const pools = poolsWith(run, name).map((pool) => pool.name);
    if (pools.join() !== poolName)
      run.violate('no-duplicate', `object ${textOf(name)} is in [${pools}], not only in ${poolName}`);
  }
}

/** A cache or a retry could hide a wrong result of a search from the clients. */
export function watchSearches(run: Run, { classes: { placement } }: StoreProcess): void {
  const find = placement.find.bind(placement);
  placement.find = (name) => {
    // A healing may bring back an object that GC has deleted.
    const isReachable = () => snapshotObjects(run).some((other) => textOf(other) === textOf(name));
    const wasPresent = poolsWith(run, name).length > 0;
    run.count('search');
    return find(name).catch((error: Error) => {
      if (wasPresent && poolsWith(run, name).length > 0 && isReachable())
        run.violate('found-if-present', `the search for object ${textOf(name)} fails: ${error.message}`);
      throw error;
    });
  };
}
