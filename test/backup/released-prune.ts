/** The decisive requests of a removal by 0.4.0, in their order. It must not follow later changes of the pruner. */
import { listNames, randomId } from '../../src/backup/target/format.ts';
import type { Target } from '../../src/backup/target/target.ts';

export async function removeAsReleased(ids: readonly string[], target: Target, expiresPending = false): Promise<void> {
  for (const id of ids) await target.remove(`manifests/${id}`);
  if (expiresPending) for (const id of await listNames(target, 'pending')) await target.remove(`pending/${id}`);
  let manifests = '';
  const readReferences = async () => {
    for (const directory of ['pending', 'manifests'])
      for (const id of await listNames(target, directory)) manifests += await target.read(`${directory}/${id}`, 1e6);
  };
  const isUnreferenced = (name: string) => !manifests.includes(name.slice(0, 64));
  await readReferences();
  // A heartbeat spares none of today's files, because their tags are not the ids of their backups.
  const names = (await listNames(target, 'chunks')).map((path) => path.slice(3)).filter(isUnreferenced);
  if (names.length === 0) return;
  const list = `deleting/${names[0]}-${randomId()}`;
  await target.write(list, Buffer.from([...names.slice(1), ''].join('\n')));
  await readReferences();
  await target.sync('manifests');
  for (const name of names.filter(isUnreferenced)) await target.remove(`chunks/${name.slice(0, 2)}/${name}`);
  await target.remove(list);
}
