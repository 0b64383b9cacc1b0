/** Requests with `?multipart-manifest` and `?part-number`. */
import { STATUS_CODES } from 'node:http';
import * as core from '../../objects/index.ts';
import { type HttpResponse, text } from '../object-http/exchange.ts';
import { bulkResponse, reportResponse } from './bulk.ts';
import { adaptToRclone, downloadResponse } from './downloads.ts';
import { formOf } from './listing.ts';
import { parseManifest } from './manifest-input.ts';
import { isTrue, type SwiftRequest } from './parsing.ts';
import { pithosHeaders } from './pithos-headers.ts';
import { errorResponse } from './responses.ts';

const { MANIFEST_LIMITS } = core;
const JSON_TYPE = 'application/json; charset=utf-8';

const MISMATCHES: Readonly<Record<core.SegmentMismatch, string>> = {
  etag: 'Etag Mismatch',
  size: 'Size Mismatch',
  range: 'Unsatisfiable Range',
  empty: 'Only the last segment can be empty',
  dynamic: 'A dynamic large object cannot be a segment',
  itself: 'The segment is the manifest itself',
};

/** GET and HEAD of any object. */
export async function download(request: SwiftRequest, context: core.ObjectContext): Promise<HttpResponse> {
  const { headers, query } = request;
  if (query.get('multipart-manifest') === 'get') return downloadManifest(request, context);
  const object = await core.getObject(context).catch((error: unknown) => {
    // Swift clients send a HEAD before they delete or overwrite an object.
    if (error instanceof core.LostSegments && request.method === 'HEAD') return core.getOwnContent(context);
    throw error;
  });
  const isPart = object.large?.kind === 'static' && query.has('part-number');
  const response = isPart ? await downloadPart(request, context, object) : downloadResponse(object, headers);
  const shown = adaptToRclone(request, object, response.headers);
  return { ...response, headers: { ...shown, ...pithosHeaders(context, object) } };
}

/**
 * Any object without an MD5 is presented as a static large object, so clients fetch its manifest to find the segments
 * that they must delete with it. It has none. The manifest must carry `X-Static-Large-Object` too, or `swift download
 * --skip-identical` saves it as the object's content.
 */
async function downloadManifest({ headers, query }: SwiftRequest, context: core.ObjectContext): Promise<HttpResponse> {
  const own = await core.getOwnContent(context);
  const { name, contentType, modifiedAtMs, metadata, record } = own;
  const isStatic = record?.slo !== undefined;
  if (!isStatic && (own.hasMd5 || (record && core.isManifest(record)))) return downloadResponse(own, headers);
  const { 'content-encoding': _, ...shown } = metadata?.headers ?? {};
  const attributes = { name, modifiedAtMs, ...(metadata && { metadata: { ...metadata, headers: shown } }) };
  let manifest = core.objectWith(Buffer.from('[]'), { ...attributes, contentType: JSON_TYPE });
  // The raw format can be uploaded again, so it keeps the content type of the large object.
  if (isStatic && query.get('format') === 'raw')
    manifest = core.objectWith(await rawManifest(context, own), { ...attributes, contentType });
  else if (isStatic) manifest = { ...manifest, bytes: own.bytes, etag: own.etag, read: own.read };
  const response = downloadResponse(manifest, headers);
  return { ...response, headers: { ...response.headers, 'x-static-large-object': 'True' } };
}

async function rawManifest(context: core.ObjectContext, manifest: core.StoredObject): Promise<Buffer> {
  const entries: object[] = [];
  for await (const entry of core.entriesOf(context, manifest)) {
    if ('data' in entry) entries.push(entry);
    else entries.push({ etag: entry.hash, path: entry.name, range: entry.range, size_bytes: entry.bytes });
  }
  return Buffer.from(JSON.stringify(entries));
}

/** A part is one entry of the top manifest. The first has the number 1. */
async function downloadPart({ headers, query }: SwiftRequest, context: core.ObjectContext, object: core.StoredObject) {
  const number = /^\d+$/.test(query.get('part-number')!) ? Number(query.get('part-number')) : 0;
  if (number === 0) return text(400, '?part-number must be a whole number from 1.');
  if (headers.range !== undefined) return text(400, 'A request cannot have both ?part-number and Range.');
  let [count, offset] = [0, 0];
  const ranges: core.ByteRange[] = [];
  for await (const entry of core.entriesOf(context, object.large!.manifest)) {
    const { start, end } = core.rangeOf(entry);
    if (++count === number && start < end) ranges.push({ start: offset, end: offset + end - start });
    offset += end - start;
  }
  const response = downloadResponse(object, headers, ranges);
  return { ...response, headers: { ...response.headers, 'x-parts-count': count } };
}

type ManifestFields = Omit<core.ManifestUpload, 'entries'>;

/** `length` is null for a chunked body. `created` renders the response to a request without `heartbeat`. */
export async function uploadManifest(
  request: SwiftRequest,
  context: core.ObjectContext,
  { length, ...fields }: ManifestFields & { readonly length: number | null },
  created: (committed: core.Committed) => HttpResponse,
): Promise<HttpResponse> {
  core.checkManifestWriter(context);
  const tooLarge = text(413, `A manifest must not exceed ${MANIFEST_LIMITS.bytes} bytes.`);
  if ((length ?? 0) > MANIFEST_LIMITS.bytes) return tooLarge;
  const release = context.core.data.manifests.reserve(core.targetOf(context).tenant, length ?? MANIFEST_LIMITS.bytes);
  try {
    const body = await readBody(core.whileAuthorized(context, request.body));
    if (body === null) return tooLarge;
    const entries = await parseManifest(body, context);
    if (entries.filter((entry) => !('data' in entry)).length > MANIFEST_LIMITS.segments)
      return text(413, `A manifest must not have more than ${MANIFEST_LIMITS.segments} entries with a path.`);
    const stored = core.putStaticManifest(context, { ...fields, entries });
    if (isTrue(request.query.get('heartbeat'))) return await heartbeatResponse(request, stored);
    return await stored.then(created, (thrown) => invalidSegmentsResponse(request, thrown));
  } finally {
    release();
  }
}

/** Returns null if the body exceeds the limit. */
async function readBody(body: AsyncIterable<Uint8Array>): Promise<Buffer | null> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of body) {
    bytes += chunk.byteLength;
    if (bytes > MANIFEST_LIMITS.bytes) return null;
    chunks.push(Buffer.from(chunk));
  }
  return Buffer.concat(chunks);
}

/**
 * With `heartbeat` the status is 202, and the result is in the body. Swift sends blanks while it checks the segments,
 * and then an empty line. Here the check is too short to need more than the first blank.
 */
async function heartbeatResponse(request: SwiftRequest, stored: Promise<core.Committed>): Promise<HttpResponse> {
  const form = formOf(request) ?? 'plain';
  const report = await stored.then(
    ({ etag, modifiedAtMs }) => {
      const result = { Etag: `"${etag}"`, 'Last Modified': new Date(modifiedAtMs).toUTCString() };
      return reportResponse('upload', { ...result, 'Response Body': '', 'Response Status': statusLine(201) }, [], form);
    },
    (thrown: unknown) => {
      const isInvalid = thrown instanceof core.InvalidSegments;
      const { status, body, error } = isInvalid ? text(400, 'Bad Request') : errorResponse(thrown);
      const fields = { 'Response Body': String(body).trim(), 'Response Status': statusLine(status) };
      const problems = isInvalid ? thrown.problems.map(problemRow) : [];
      return { ...reportResponse('upload', fields, problems, form), ...(error && { error }) };
    },
  );
  return { ...report, status: 202, body: ` \r\n\r\n${report.body}` };
}

/** For the rejection of a request that stores a static manifest. Other errors are thrown again. */
export function invalidSegmentsResponse(request: SwiftRequest, thrown: unknown): HttpResponse {
  if (!(thrown instanceof core.InvalidSegments)) throw thrown;
  return { ...reportResponse('upload', {}, thrown.problems.map(problemRow), formOf(request) ?? 'plain'), status: 400 };
}

/** Like a bulk delete, it responds with 200 and reports failures in the body. */
export async function deleteLargeObject(
  request: SwiftRequest,
  context: core.ObjectContext,
  conditions: core.Conditions,
  version?: core.VersionId,
) {
  const deleteVersion = version === undefined ? undefined : () => core.deleteVersion(context, version, {});
  const { deleted, missing, problems } = await core.deleteWithSegments(context, conditions, deleteVersion);
  return bulkResponse({ removed: deleted, missing, errors: problems.map(problemRow) }, formOf(request) ?? 'plain');
}

function problemRow({ container, name, reason }: core.SegmentProblem): [path: string, problem: string] {
  const path = `/${container}/${name}`.split('/').map(encodeURIComponent).join('/');
  if (isMismatch(reason)) return [path, MISMATCHES[reason]];
  return [path, statusLine(errorResponse(new core.ObjectError(reason)).status)];
}

const isMismatch = (reason: string): reason is core.SegmentMismatch => Object.hasOwn(MISMATCHES, reason);

const statusLine = (status: number): string => `${status} ${STATUS_CODES[status]}`;
