/** DeleteObjects. Each key is authorized and deleted exactly like a DeleteObject of its own. */
import { forEachBounded } from '../../../base/index.ts';
import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { withDocumentMemory } from '../documents.ts';
import { S3Error, toS3Error } from '../errors.ts';
import { parseConditions } from '../etags.ts';
import { removeObject } from '../objects.ts';
import { bucketRoutes, type S3Request } from '../request.ts';
import { notImplemented } from '../unsupported.ts';
import { parseVersionId } from '../versions.ts';
import { malformed, readXml, type XmlElement } from '../xml-input.ts';
import { type XmlTree, xmlResponse } from '../xml-output.ts';

const MAX_KEYS = 1000;
const MAX_DOCUMENT_BYTES = 2 << 20;
/** Parsing blocks the event loop, and precedes the authorization of each key. */
const MAX_ELEMENTS = 7 * MAX_KEYS;
/** The deletions in flight share their journal syncs. */
const KEYS_AT_ONCE = 64;

interface Deletion {
  readonly key: string;
  readonly versionId: string | undefined;
  readonly etag: string | undefined;
}

export const MULTI_DELETE_ROUTES = bucketRoutes([
  {
    operation: 'DeleteObjects',
    method: 'POST',
    subresource: 'delete',
    action: 'write',
    permission: 's3:DeleteObject',
    handle: deleteObjects,
  },
]);

async function deleteObjects(request: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  await core.enforcePossibleWrite(context, ['s3:DeleteObject', 's3:DeleteObjectVersion']);
  if (context.found.container === null && !core.isVirtual(context.core, context.resource))
    throw new S3Error('NoSuchBucket');
  const { deletions, isQuiet } = parseDelete(await readXml(request, 'Delete', MAX_DOCUMENT_BYTES, MAX_ELEMENTS));
  return withDocumentMemory(request, MAX_DOCUMENT_BYTES, () =>
    core.runBulkChange(context, deletions.length, () => deleteAll(request, context, deletions, isQuiet)),
  );
}

async function deleteAll(request: S3Request, context: core.ContainerContext, deletions: Deletion[], isQuiet: boolean) {
  await core.confirmAuthorized(context);
  // Indexed like the request. `XmlTree` omits the gaps.
  const [deleted, errors]: [XmlTree[], XmlTree[]] = [[], []];
  let firstCause: HttpResponse['error'];
  await forEachBounded(deletions.entries(), KEYS_AT_ONCE, async ([place, deletion]) => {
    // A request that has waited in the queue must not delete what its client has uploaded since it disconnected.
    request.keepAlive?.(context.core.clock.nowMs());
    const names = { Key: deletion.key, VersionId: deletion.versionId };
    try {
      const marker = await deleteOne(request, context, deletion);
      deleted[place] = { ...names, ...(marker !== null && { DeleteMarker: true, DeleteMarkerVersionId: marker }) };
    } catch (thrown) {
      const { error, cause } = toS3Error(thrown);
      // Clients retry a failed request, but not a failed key.
      if (error.code === 'ServiceUnavailable') throw thrown;
      firstCause ??= cause;
      errors[place] = { ...names, Code: error.code, Message: error.message };
    }
  });
  const response = xmlResponse('DeleteResult', { Deleted: isQuiet ? [] : deleted, Error: errors });
  return { ...response, ...(firstCause && { error: firstCause }) };
}

async function deleteOne(request: S3Request, context: core.ContainerContext, { key, versionId, etag }: Deletion) {
  const version = parseVersionId(versionId);
  const permission = version === undefined ? 's3:DeleteObject' : 's3:DeleteObjectVersion';
  const target = await core.openOther(context, 'write', { ...context.resource, name: key }, permission);
  const marker = await removeObject(request, target, version, parseConditions({ 'if-match': etag }));
  context.trace?.deleted?.add({ ...target.resource, version });
  return marker;
}

function parseDelete(document: XmlElement): { deletions: Deletion[]; isQuiet: boolean } {
  const objects = document.only('Object', 'Quiet').all('Object');
  if (objects.length === 0 || objects.length > MAX_KEYS) throw malformed(`Delete must have 1 to ${MAX_KEYS} objects.`);
  const quiet = document.textOf('Quiet')?.trim().toLowerCase() ?? 'false';
  if (quiet !== 'true' && quiet !== 'false') throw malformed('Quiet must be true or false.');
  return { deletions: objects.map(parseDeletion), isQuiet: quiet === 'true' };
}

function parseDeletion(object: XmlElement): Deletion {
  for (const name of ['Size', 'LastModifiedTime'])
    if (object.optional(name) !== undefined) throw notImplemented(`the condition ${name}`);
  const key = object.only('Key', 'VersionId', 'ETag').requiredText('Key');
  if (key === '') throw malformed('A key must not be empty.');
  return { key, versionId: object.textOf('VersionId') || undefined, etag: object.textOf('ETag') };
}
