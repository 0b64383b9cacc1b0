/**
 * The ways in which a client of a soak stores content. Large content is drawn from a few blocks that all clients have,
 * so objects share blocks, and blocks keep losing their last holder. Every request may be repeated or applied late.
 */
import type { Prng } from '../../src/base/index.ts';
import { blockHash } from '../../src/objects/core/hashes.ts';
import { BLOCK_BYTES, INLINE_PIECES } from '../../src/objects/core/pieces.ts';
import { CONTAINER } from './file-client.ts';
import {
  beginUpload,
  completion,
  elementsOf,
  MIN_PART_BYTES,
  md5,
  multiDelete,
  type Request,
  uploadParts,
} from './s3-requests.ts';

/** A container with versioning. */
export const VERSIONED = `${CONTAINER}-versions`;
/** A container of its own, because a listing shows the size of the content, and the counts that of the manifest. */
export const MANIFESTS = `${CONTAINER}-manifests`;
const SMALL_BYTES = 20_000;
const SHARED_BLOCKS = 12;
/** A shared block ends in zeros after this length, which saves time and still makes it a whole piece. */
const DATA_BYTES = 100_000;

/** `path` is `CONTAINER/NAME`. `segments` are the paths that must be deleted with the object. */
export interface Upload {
  readonly path: string;
  readonly segments: readonly string[];
  /** The object is deleted over S3. */
  readonly isS3?: true;
}

type Method = (request: Request, name: string, content: Buffer) => Promise<Upload>;

export function newContent(prng: Prng, name: string): Buffer {
  if (prng.chance(0.4)) return Buffer.alloc(1 + prng.below(SMALL_BYTES), `${name} `);
  const count = prng.chance(0.2) ? INLINE_PIECES + 1 : prng.below(3);
  const blocks = Array.from({ length: count }, () => {
    const block = Buffer.alloc(BLOCK_BYTES);
    return prng.chance(0.2) ? block : block.fill(`shared block ${prng.below(SHARED_BLOCKS)} `, 0, DATA_BYTES);
  });
  return Buffer.concat([...blocks, Buffer.alloc(1 + prng.below(BLOCK_BYTES / 4), `${name} `)]);
}

function split(content: Buffer, bytes: number): Buffer[] {
  const count = Math.ceil(content.length / bytes);
  return Array.from({ length: count }, (_, place) => content.subarray(place * bytes, (place + 1) * bytes));
}

export const hashesOf = (content: Buffer): string[] => split(content, BLOCK_BYTES).map(blockHash);

/** Segments and parts of an odd size are copied at the first clone. */
const partsOf = (content: Buffer) => split(content, content.length % 4 === 0 ? MIN_PART_BYTES : 2 * BLOCK_BYTES);

/** An earlier attempt may have ended the upload. A later read finds out whether the object exists. */
const complete = (request: Request, upload: string, etags: readonly string[]) =>
  request('POST', upload, { body: completion(etags), isS3: true }, [200, 404]);

async function putSegments(request: Request, name: string, content: Buffer): Promise<string[]> {
  const parts = partsOf(content);
  const paths = parts.map((_, place) => `${CONTAINER}/${name}.segments/${place}`);
  for (const [place, body] of parts.entries()) await request('PUT', paths[place]!, { body }, [201]);
  return paths;
}

export const UPLOADS: Readonly<Record<string, Method>> = {
  async plain(request, name, body) {
    await request('PUT', `${CONTAINER}/${name}`, { body }, [201]);
    return { path: `${CONTAINER}/${name}`, segments: [] };
  },
  async hashmap(request, name, content) {
    const blocks = new Map(split(content, BLOCK_BYTES).map((block) => [blockHash(block), block]));
    const body = Buffer.from(JSON.stringify({ bytes: content.length, hashes: hashesOf(content) }));
    for (;;) {
      const response = await request('PUT', `${CONTAINER}/${name}?hashmap&format=json`, { body }, [201, 409]);
      if (response.status === 201) return { path: `${CONTAINER}/${name}`, segments: [] };
      const headers = { 'content-type': 'application/octet-stream' };
      for (const hash of JSON.parse(response.body.toString()) as string[])
        await request('POST', `${CONTAINER}?update`, { body: blocks.get(hash)!, headers }, [202]);
    }
  },
  async dlo(request, name, content) {
    const segments = await putSegments(request, name, content);
    const headers = { 'x-object-manifest': `${CONTAINER}/${name}.segments/` };
    await request('PUT', `${CONTAINER}/${name}`, { body: Buffer.alloc(0), headers }, [201]);
    return { path: `${CONTAINER}/${name}`, segments };
  },
  async slo(request, name, content) {
    const segments = await putSegments(request, name, content);
    const body = Buffer.from(JSON.stringify(segments.map((path) => ({ path }))));
    await request('PUT', `${MANIFESTS}/${name}?multipart-manifest=put`, { body }, [201]);
    return { path: `${MANIFESTS}/${name}`, segments };
  },
  /** The object is an older version that has become current again. */
  async restored(request, name, body) {
    const path = `${VERSIONED}/${name}`;
    await request('PUT', path, { body }, [201]);
    const { headers } = await request('PUT', path, { body }, [201]);
    await request('DELETE', `${path}?version-id=${headers.get('x-object-version-id')}`, {}, [204, 404]);
    return { path, segments: [] };
  },
  /** A second upload of the same name shares the blocks, and is aborted. */
  async multipart(request, name, content) {
    const [path, parts] = [`${CONTAINER}/${name}`, partsOf(content)];
    const aborted = await uploadParts(request, path, parts.slice(0, 1));
    const upload = await uploadParts(request, path, parts);
    await request('DELETE', aborted, { isS3: true }, [204, 404]);
    await complete(request, upload, parts.map(md5));
    return { path, segments: [], isS3: true };
  },
  /** The source is deleted before the upload is completed. */
  async partCopies(request, name, content) {
    const [path, source, parts] = [`${CONTAINER}/${name}`, `${CONTAINER}/${name}.source`, partsOf(content)];
    await request('PUT', source, { body: content, isS3: true }, [200]);
    const upload = await beginUpload(request, path);
    const etags: string[] = [];
    for (const [place, { length }] of parts.entries()) {
      const start = place * parts[0]!.length;
      const headers = {
        'x-amz-copy-source': source,
        'x-amz-copy-source-range': `bytes=${start}-${start + length - 1}`,
      };
      const { body } = await request('PUT', `${upload}&partNumber=${place + 1}`, { headers, isS3: true }, [200]);
      etags.push(...elementsOf(body, 'ETag'));
    }
    await request('DELETE', source, { isS3: true }, [204]);
    await complete(request, upload, etags);
    return { path, segments: [], isS3: true };
  },
  /** The object is a copy of a version that is behind a delete marker. */
  async copiedVersion(request, name, body) {
    const [path, source] = [`${VERSIONED}/${name}`, `${VERSIONED}/${name}.source`];
    const version = (await request('PUT', source, { body, isS3: true }, [200])).headers.get('x-amz-version-id');
    await request('DELETE', source, { isS3: true }, [204]);
    const headers = { 'x-amz-copy-source': `${source}?versionId=${version}` };
    await request('PUT', path, { headers, isS3: true }, [200]);
    await deleteOverS3(request, source);
    return { path, segments: [], isS3: true };
  },
};

/** Deletes all versions of an object with one request. */
async function deleteOverS3(request: Request, path: string): Promise<void> {
  const [container, name] = path.split('/') as [string, string];
  for (;;) {
    const { body } = await request('GET', `${container}?versions&prefix=${name}`, { isS3: true }, [200]);
    const ids = elementsOf(body, 'VersionId');
    const targets = elementsOf(body, 'Key').flatMap((key, place) =>
      key === name ? { name, version: ids[place]! } : [],
    );
    if (targets.length === 0) return;
    const deleted = await request('POST', `${container}?delete`, multiDelete(targets), [200]);
    if (elementsOf(deleted.body, 'Error').length === 0) return;
  }
}

/** An earlier attempt may have been applied without a response. */
export async function deleteUpload(request: Request, { path, segments, isS3 }: Upload): Promise<void> {
  if (isS3) return deleteOverS3(request, path);
  if (!path.startsWith(`${VERSIONED}/`)) {
    for (const each of [path, ...segments]) await request('DELETE', each, {}, [204, 404]);
    return;
  }
  const name = path.slice(VERSIONED.length + 1);
  const { body } = await request('GET', `${VERSIONED}?versions&format=json&prefix=${name}`, {}, [200]);
  for (const row of JSON.parse(body.toString()) as { name: string; version_id: string }[])
    if (row.name === name) await request('DELETE', `${path}?version-id=${row.version_id}`, {}, [204, 404]);
}
