/** An object as it is stored. For a large object that is its manifest, not the content of its segments. */
import { classField } from '../core/classes.ts';
import type { ObjectKey } from '../core/keys.ts';
import { md5Of } from '../core/manifests.ts';
import type { ObjectRecord } from '../core/records.ts';
import { inTurns } from '../data/content-reader.ts';
import type { StoredObject } from '../data/stored-object.ts';
import { isMd5 } from '../object-codec.ts';
import { enforce, isVirtual, type ObjectCore, type RequestContext } from './context.ts';
import { ObjectError } from './types.ts';

/** Returns the object's attributes. No data is read before `read` is called. */
export async function getOwnContent(context: RequestContext<ObjectKey>): Promise<StoredObject> {
  // A client that may only list has been admitted to learn that the object is missing.
  const isMissing = context.action === 'read' && context.found.container !== null && context.found.object === null;
  if (!isMissing) enforce(context, 'read');
  const { core, principal, resource } = context;
  const { account, container, name } = resource;
  if (!isVirtual(core, resource)) return ownContentOf(core, name, existingRecord(context));
  const object = await core.virtual.object(account, container, name, principal.identity!);
  if (object === null) throw new ObjectError('no-object');
  return { ...object, read: (start, end) => inTurns(object.read(start, end), turnsOf(core)) };
}

const turnsOf = (core: ObjectCore) => () => core.scheduler?.turns.next(core.origin?.payer ?? null);

export function ownContentOf(core: ObjectCore, name: string, record: ObjectRecord): StoredObject {
  const { size: bytes, etag, contentType, modifiedAtMs, snapshot } = record;
  const content = { hasMd5: isMd5(etag), record, ...(snapshot !== null && { snapshotId: snapshot.id }) };
  const read = (start: number, end: number) => core.data.read(record, start, end, turnsOf(core));
  return {
    name,
    bytes,
    etag,
    contentType,
    modifiedAtMs,
    ...content,
    ...classField(record.class),
    metadata: record,
    read,
  };
}

export function existingRecord({ found }: RequestContext<ObjectKey>): ObjectRecord {
  if (found.object === null) throw new ObjectError(found.container === null ? 'no-container' : 'no-object');
  return found.object;
}

/** Returns an object whose content is in memory. */
export function objectWith(
  content: Uint8Array,
  attributes: Pick<StoredObject, 'name' | 'contentType' | 'modifiedAtMs' | 'metadata'>,
): StoredObject {
  return {
    ...attributes,
    bytes: content.byteLength,
    etag: md5Of(content),
    hasMd5: true,
    async *read(start, end) {
      if (start < end) yield content.subarray(start, end);
    },
  };
}
