/** Pithos' hashmaps, which describe an object by the hashes of its blocks, and the uploads of those blocks. */

import { ArchipelagoError } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import { withBlanks } from '../object-http/blanks.ts';
import { firstHeader, type HttpResponse, json as jsonResponse, text } from '../object-http/exchange.ts';
import { downloadResponse } from './downloads.ts';
import { hasMoreValues, parseFields } from './json-values.ts';
import { FORMS, formOf } from './listing.ts';
import type { SwiftRequest } from './parsing.ts';
import { pithosHeaders } from './pithos-headers.ts';
import { uploadConditions } from './upload-conditions.ts';

export const BLOCK_HASH = 'sha256';
/** `MAX_HASHES` hashes with some white space. */
const MAX_HASHMAP_BYTES = 20 << 20;
/** Leaves room for the other fields, and for unknown ones. */
const MAX_VALUES = core.MAX_HASHES + 1024;
/** A longer hashmap takes megabytes of memory for as long as its blocks are verified. It describes about 15 GiB. */
const SHORT_HASHMAP_BYTES = 256 << 10;
const MAX_LONG_HASHMAPS = 4;
const MAX_LONG_HASHMAPS_PER_ACCOUNT = 2;
const VERIFIED_BYTES_PER_BLANK = 64 << 20;
const CHUNK_BYTES = 64 << 10;
const HASHES_PER_CHUNK = 1024;
/** With its quotes and the preceding comma or bracket. */
const LISTED_HASH_BYTES = 67;
const BAD_HASHES = 'The field "hashes" of a hashmap must be an array of SHA-256 hashes in hex.';
/** These headers describe the object's content, and would be wrong for its hashmap. */
const CONTENT_HEADERS = ['accept-ranges', 'content-encoding', 'content-length'];

/** The accounts of the requests with long hashmaps that are in flight in this process. */
const longHashmaps: string[] = [];

export async function hashmapResponse(request: SwiftRequest, context: core.ObjectContext): Promise<HttpResponse> {
  const object = await core.getObject(context);
  if ((request.query.get('format') ?? 'json') !== 'json') return text(406, 'A hashmap needs format=json.');
  const { range: _range, ...conditions } = request.headers;
  const plain = downloadResponse(object, conditions);
  if (plain.status !== 200) return plain;
  const headers = Object.entries({ ...plain.headers, ...pithosHeaders(context, object) }).filter(
    ([name]) => !CONTENT_HEADERS.includes(name),
  );
  const verifies = request.query.has('verify');
  // Verification costs the client nothing, and serves only a client that can repair the object.
  if (verifies) core.enforce(context, 'write');
  const chunks = verifies ? verificationText(context, object) : hashmapText(context, object);
  const body = withBlanks(chunks, context.core.clock);
  return { status: 200, headers: { ...Object.fromEntries(headers), 'content-type': FORMS.json }, body };
}

async function* hashmapText(context: core.ObjectContext, object: core.StoredObject): AsyncGenerator<Uint8Array> {
  const takeTurn = () => core.takeTurn(context);
  const payer = { account: core.payerOf(context), takeTurn };
  let chunk = `{"block_size":${core.BLOCK_BYTES},"block_hash":"${BLOCK_HASH}","bytes":${object.bytes},"hashes":[`;
  let separator = '';
  for await (const hash of context.core.data.hashmaps.of(context.resource, object, payer)) {
    chunk += `${separator}"${hash}"`;
    separator = ',';
    if (chunk.length < CHUNK_BYTES) continue;
    yield Buffer.from(chunk);
    chunk = '';
    await takeTurn();
  }
  yield Buffer.from(`${chunk}]}`);
}

/** The blanks let a disconnect end the work. */
async function* verificationText(context: core.ObjectContext, object: core.StoredObject): AsyncGenerator<Uint8Array> {
  let [bytes, isAbandoned, blank] = [0, false, Promise.withResolvers<null>()];
  const progress = (verifiedBytes: number) => {
    if (isAbandoned) throw new ArchipelagoError('cancelled', 'the client has disconnected');
    bytes += verifiedBytes;
    if (bytes >= VERIFIED_BYTES_PER_BLANK) blank.resolve(null);
  };
  const verifying = context.core.data.verify(object, progress, (chunks) => core.pacedChunks(context, chunks));
  try {
    while ((await Promise.race([verifying, blank.promise])) === null) {
      [bytes, blank] = [0, Promise.withResolvers()];
      yield Buffer.from(' ');
    }
    yield Buffer.from(JSON.stringify({ intact: await verifying }));
  } finally {
    isAbandoned = true;
  }
}

export async function putHashmap(
  request: SwiftRequest,
  context: core.ObjectContext,
  metadata: core.Metadata,
): Promise<core.HashmapResult> {
  const { headers, query } = request;
  if ((query.get('format') ?? 'json') !== 'json') throw invalid('A hashmap must be sent with format=json.');
  const account = context.principal.identity?.account ?? '';
  let isLong = false;
  const admitLong = () => {
    const own = longHashmaps.filter((each) => each === account).length;
    if (longHashmaps.length >= MAX_LONG_HASHMAPS || own >= MAX_LONG_HASHMAPS_PER_ACCOUNT)
      throw new core.ObjectError('hashmaps-busy');
    longHashmaps.push(account);
    isLong = true;
  };
  const length = Number(firstHeader(headers, 'content-length') ?? SHORT_HASHMAP_BYTES);
  const release = context.core.data.manifests.reserve(account, Math.min(length, SHORT_HASHMAP_BYTES));
  try {
    return await core.putHashmap(context, {
      ...metadata,
      conditions: uploadConditions(headers),
      etag: firstHeader(headers, 'etag')?.replaceAll('"', '').toLowerCase(),
      verifies: query.has('verify'),
      readHashmap: async () => parseHashmap(await readBody(request, admitLong), context),
      progress: () => request.keepAlive?.(context.core.clock.nowMs()),
    });
  } finally {
    release();
    if (isLong) longHashmaps.splice(longHashmaps.indexOf(account), 1);
  }
}

async function readBody({ headers, body }: SwiftRequest, admitLong: () => void): Promise<Buffer> {
  if (Number(firstHeader(headers, 'content-length')) > MAX_HASHMAP_BYTES) throw new core.ObjectError('too-many-blocks');
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    if (bytes <= SHORT_HASHMAP_BYTES && bytes + chunk.byteLength > SHORT_HASHMAP_BYTES) admitLong();
    bytes += chunk.byteLength;
    if (bytes > MAX_HASHMAP_BYTES) throw new core.ObjectError('too-many-blocks');
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

async function parseHashmap(body: Buffer, context: core.ObjectContext): Promise<core.Hashmap> {
  if (await hasMoreValues(body, MAX_VALUES, context)) throw new core.ObjectError('too-many-blocks');
  let fields: Record<string, unknown>;
  try {
    fields = await parseFields(body, context);
  } catch {
    throw invalid('The hashmap is not valid JSON.');
  }
  const { bytes, hashes, block_size: blockSize = core.BLOCK_BYTES, block_hash: blockHash = BLOCK_HASH } = fields;
  if (typeof bytes !== 'number' || !Number.isSafeInteger(bytes) || bytes < 0)
    throw invalid('The field "bytes" of a hashmap must be the length of the object.');
  if (!Array.isArray(hashes)) throw invalid(BAD_HASHES);
  const lowerCase: string[] = [];
  await core.forEachHash(context, hashes, (hash: unknown) => {
    if (typeof hash !== 'string' || !/^[0-9a-f]{64}$/i.test(hash)) throw invalid(BAD_HASHES);
    lowerCase.push(hash.toLowerCase());
  });
  if (blockSize !== core.BLOCK_BYTES || blockHash !== BLOCK_HASH)
    throw invalid(`A hashmap must have the block size ${core.BLOCK_BYTES} and the block hash ${BLOCK_HASH}.`);
  return { bytes, hashes: lowerCase };
}

/** Whether a request for a container uploads blocks. */
export function isBlockUpload({ method, headers, query }: SwiftRequest): boolean {
  if (method !== 'POST' || query.has('bulk-delete')) return false;
  const hasBody = Number(firstHeader(headers, 'content-length')) > 0 || headers['transfer-encoding'] !== undefined;
  return hasBody && /^application\/octet-stream\b/i.test(firstHeader(headers, 'content-type') ?? '');
}

export async function handleBlockUpload(
  request: SwiftRequest,
  objectCore: core.ObjectCore,
  identity: core.Identity,
  bucket: Omit<core.ObjectKey, 'name'>,
  mustBeRequested: boolean,
): Promise<HttpResponse> {
  const { headers, body } = request;
  const changing = Object.keys(headers).find((name) => /^x-(remove-)?(container|versions|history)-/.test(name));
  if (changing !== undefined) return text(400, `${changing}: an upload of blocks cannot also change the container.`);
  const length = headers['transfer-encoding'] === undefined ? Number(firstHeader(headers, 'content-length')) : null;
  const hashes = await core.postBlocks(objectCore, identity, bucket, body!, length, mustBeRequested);
  if (formOf(request) === 'json') return hashList(202, hashes, { core: objectCore, resource: identity });
  return { status: 202, headers: { 'content-type': FORMS.plain }, body: hashes.map((hash) => `${hash}\n`).join('') };
}

/** Lists a page of the container's open uploads by hashmap. */
export async function listHashmaps({ query }: SwiftRequest, context: core.ContainerContext): Promise<HttpResponse> {
  const uploads = await core.listHashmaps(context, query.get('marker') ?? '');
  return jsonResponse(
    uploads.map(({ name, writer, bytes, chargedBytes, expiresAtMs, marker }) => {
      const expires = new Date(expiresAtMs).toISOString();
      return { name, user: writer, bytes, charged_bytes: chargedBytes, expires, marker };
    }),
  );
}

export function hashList(status: number, hashes: readonly string[], request: core.ChargedRequest): HttpResponse {
  const headers = { 'content-type': FORMS.json };
  if (hashes.length <= HASHES_PER_CHUNK) return { status, headers, body: JSON.stringify(hashes) };
  async function* chunks() {
    for (let first = 0; first < hashes.length; first += HASHES_PER_CHUNK) {
      await core.takeTurn(request);
      yield Buffer.from(`${first === 0 ? '[' : ','}"${hashes.slice(first, first + HASHES_PER_CHUNK).join('","')}"`);
    }
    yield Buffer.from(']');
  }
  return { status, headers: { ...headers, 'content-length': LISTED_HASH_BYTES * hashes.length + 1 }, body: chunks() };
}

const invalid = (message: string) => new ArchipelagoError('invalid-argument', message);
