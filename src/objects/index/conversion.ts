/** Gives an object without block hashes the pieces that a gateway has computed from its blocks. */
import type { Refused, Request } from '../calls.ts';
import { diskOf } from '../codec.ts';
import { diskKey, listKey } from '../core/keys.ts';
import { newPieceKeys } from './hash-index.ts';
import type { ObjectService } from './object-service.ts';
import { replaceObject } from './replace-object.ts';

/** Clients see no change: the upload id, the ETag, the metadata and the times stay. */
export function convertObject(service: ObjectService, request: Request<'convertObject'>): Promise<Refused | null> {
  const { account, container, name, upload, generation, merkle, list } = request;
  const key = { account, container, name };
  const disks = ['auto', 'raw'].map((reading) => diskKey(key, upload, reading));
  const keys = [...disks, ...(list === undefined ? newPieceKeys(account, request.pieces) : [listKey(list)])];
  return service.onObject<Refused | null>(key, null, keys, (step, state) => {
    const { object } = state;
    if (object?.upload !== upload) return { refused: 'no-object' };
    // An earlier attempt or another gateway has converted the object.
    if (object.merkle !== undefined) return null;
    if (!step.isOpen(generation)) return { refused: 'closed' };
    const content = service.commits.acceptContent(step, request);
    if ('refused' in content) return content;
    step.grow();
    // Downloads and clones in flight still use the previous content, whose blocks of zeros the pieces omit.
    step.put(service.tombstones.entryFor(key, { ...object, upload: `${upload}.unhashed` }));
    service.lists.hold(step, account, content);
    const { pieces: _pieces, list: _list, ...attributes } = object;
    replaceObject(service, step, state, { ...attributes, ...content, merkle });
    // A layout of the object's own blocks would count as an unpacked image. The pieces replace it.
    const own = object.blocks[0]?.generation;
    for (const disk of disks)
      if (own !== undefined && diskOf(step.get(disk))?.blocks[0]?.generation === own) step.remove(disk);
    return null;
  });
}
