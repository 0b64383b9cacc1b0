/** Deletes a folder: the objects whose names begin with one prefix. */

import { LISTED_AT_ONCE, REMOVED_AT_ONCE } from '../calls.ts';
import { objectsIn } from '../packed-list.ts';
import { deleteMany } from './bulk-delete.ts';
import type { ContainerContext } from './containers.ts';
import { confirmAuthorized, enforce } from './context.ts';
import { ObjectError } from './types.ts';

/**
 * Deletes the objects below the resource, which is a container or a folder, and last the folder's own object. Each
 * deletion is a step of its own, so the request can be repeated after a failure. It makes one pass over the names, and
 * therefore ends although other clients keep uploading. `progress` is called after each batch.
 */
export async function deleteFolder(context: ContainerContext, delimiter: string, progress: () => void): Promise<void> {
  enforce(context, 'administer', 'write-data');
  const { core, resource, found } = context;
  const { account, container, name } = resource;
  if (found.container === null) throw new ObjectError('no-container');
  const remove = async (names: readonly string[]) => {
    const targets = names.map((each) => ({ container, name: each }));
    const results = await deleteMany(context, targets, progress);
    if (results.some((result) => result?.refused === 'forbidden')) throw new ObjectError('forbidden', account);
    if (results.some((result) => result?.refused === 'needed-segment')) throw new ObjectError('needed-segment');
  };
  const prefix = name === null ? '' : name.endsWith(delimiter) ? name : `${name}${delimiter}`;
  const limit = Math.min(LISTED_AT_ONCE, REMOVED_AT_ONCE);
  let marker = '';
  for (;;) {
    const query = { prefix, marker, limit, delimiter: '', endMarker: '', reverse: false };
    const rows = objectsIn(await core.index.objects({ account, container, query }));
    const names = rows.flatMap((row) => ('name' in row ? row.name : []));
    if (names.length === 0) break;
    await confirmAuthorized(context);
    await remove(names);
    marker = names.at(-1)!;
    progress();
  }
  if (name === null) return;
  if (found.object === null && marker === '') throw new ObjectError('no-object');
  if (found.object !== null && name !== prefix) await remove([name]);
}
