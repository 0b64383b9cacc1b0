/** Requests that change objects: how each is sent, and what it must do to the container. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { bytesOf, CELL_BYTES, offsetOf, ZEROS } from '../cells.ts';
import { CONTAINER, OBJECT_NAMES, TAG_HEADER } from '../checks.ts';
import type { Gateway, SwiftResponse } from '../cluster/gateway.ts';
import type { Objects, StoredObject } from '../model.ts';
import { FAILED, type Run } from '../run.ts';

export interface ObjectRequest {
  readonly event: string;
  readonly details: string;
  /** Resolves to false if the request was refused because an object is absent or a condition does not hold. */
  send(gateway: Gateway): Promise<boolean>;
  /** Null if the request must be refused. */
  apply(objects: Objects): Objects | null;
}

export interface Condition {
  readonly headers: Record<string, string>;
  holds(object: StoredObject | undefined): boolean;
}

export const ALWAYS: Condition = { headers: {}, holds: () => true };
export const IF_ABSENT: Condition = { headers: { 'if-none-match': '*' }, holds: (object) => object === undefined };

/** `If-Match` with the object's present ETag; unconditional if it has none or its state is uncertain. */
export async function ifUnchanged(run: Run, name: string): Promise<Condition> {
  const [objects, ...others] = run.model.objects;
  const version = objects!.get(name)?.version;
  if (version === undefined || others.length > 0) return ALWAYS;
  const response = await run.attempt(run.anyNode().gateway.request('HEAD', pathOf(name)), run.mayFail('read'));
  return response === FAILED
    ? ALWAYS
    : { headers: { 'if-match': String(response.headers['etag']) }, holds: (object) => object?.version === version };
}

export function put(run: Run, name: string, { headers, holds }: Condition): ObjectRequest {
  const [tag, cell] = [run.uniqueNumber(), run.random.below(2)];
  const body = new Uint8Array(offsetOf(cell) + CELL_BYTES);
  body.set(bytesOf(tag), offsetOf(cell));
  const object = {
    cells: ZEROS.with(cell, [tag]),
    sizeBytes: body.byteLength,
    version: tag,
    tag,
    isSnapshotCopy: false,
  };
  return {
    event: 'upload',
    details: describe(name, tag, headers),
    send: (gateway) =>
      gateway.request('PUT', pathOf(name), { ...headers, [TAG_HEADER]: String(tag) }, body).then(isAccepted),
    apply: (objects) => (holds(objects.get(name)) ? new Map(objects).set(name, object) : null),
  };
}

export function post(run: Run, name: string, { headers, holds }: Condition): ObjectRequest {
  const tag = run.uniqueNumber();
  return {
    event: 'post',
    details: describe(name, tag, headers),
    send: (gateway) =>
      gateway.request('POST', pathOf(name), { ...headers, [TAG_HEADER]: String(tag) }).then(isAccepted),
    apply(objects) {
      const object = objects.get(name);
      return object !== undefined && holds(object) ? new Map(objects).set(name, { ...object, tag }) : null;
    },
  };
}

export function remove(_run: Run, name: string, { headers, holds }: Condition): ObjectRequest {
  return {
    event: 'delete',
    details: describe(name, null, headers),
    send: (gateway) => gateway.request('DELETE', pathOf(name), headers).then(isAccepted),
    apply: (objects) =>
      objects.has(name) && holds(objects.get(name)) ? new Map([...objects].filter(([other]) => other !== name)) : null,
  };
}

export function bulkRemove(run: Run, name: string): ObjectRequest {
  return {
    event: 'bulk delete',
    details: name,
    async send(gateway) {
      const { body } = await gateway.request(
        'POST',
        '?bulk-delete',
        { accept: 'application/json' },
        Buffer.from(pathOf(name)),
      );
      return JSON.parse(body.toString())['Number Deleted'] === 1;
    },
    apply: remove(run, name, ALWAYS).apply,
  };
}

export function copy(run: Run, name: string): ObjectRequest {
  const from = run.pick(OBJECT_NAMES)!;
  return copyFrom(run, 'copy', pathOf(from), name, (objects) => objects.get(from));
}

/** A copy of a snapshot has an ETag of its own, also when its source is another such copy. */
export function copyFrom(
  run: Run,
  event: string,
  path: string,
  name: string,
  sourceIn: (objects: Objects) => Omit<StoredObject, 'tag'> | undefined,
): ObjectRequest {
  const tag = run.uniqueNumber();
  const { headers, holds } = run.random.chance(0.2) ? IF_ABSENT : ALWAYS;
  return {
    event,
    details: `${path} to ${describe(name, tag, headers)}`,
    send: (gateway) =>
      gateway
        .request('PUT', pathOf(name), { ...headers, 'x-copy-from': path, [TAG_HEADER]: String(tag) })
        .then(isAccepted),
    apply(objects) {
      const source = sourceIn(objects);
      if (source === undefined || !holds(objects.get(name))) return null;
      return new Map(objects).set(name, { ...source, tag, ...(source.isSnapshotCopy && { version: tag }) });
    },
  };
}

function pathOf(name: string): string {
  return `/${CONTAINER}/${name}`;
}

function describe(name: string, tag: number | null, headers: Condition['headers']): string {
  return [name, ...(tag === null ? [] : [`tag ${tag}`]), ...Object.keys(headers)].join(' ');
}

function isAccepted({ status, body }: SwiftResponse): boolean {
  if (status < 300 || status === 404 || status === 412) return status < 300;
  throw new ArchipelagoError('internal', `unexpected status ${status}: ${body}`);
}
