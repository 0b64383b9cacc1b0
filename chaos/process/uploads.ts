/**
 * The ways in which a client of a soak stores content. Large content is drawn from a few blocks that all clients have,
 * so objects share blocks, and blocks keep losing their last holder. Every request may be repeated or applied late.
 */
import type { Prng } from '../../src/base/index.ts';
import { blockHash } from '../../src/objects/core/hashes.ts';
import { BLOCK_BYTES, INLINE_PIECES } from '../../src/objects/core/pieces.ts';
import { CONTAINER } from './file-client.ts';
import type { FileRequest, ObjectResponse } from './file-service.ts';

/** A container with versioning. */
export const VERSIONED = `${CONTAINER}-versions`;
/** A container of its own, because a listing shows the size of the content, and the counts that of the manifest. */
export const MANIFESTS = `${CONTAINER}-manifests`;
const SMALL_BYTES = 20_000;
const SHARED_BLOCKS = 12;
/** A shared block ends in zeros after this length, which saves time and still makes it a whole piece. */
const DATA_BYTES = 100_000;

/** Repeats a request until it gets one of the expected statuses. */
export type Request = (
  method: string,
  path: string,
  more: Pick<FileRequest, 'body' | 'headers'>,
  expected: readonly number[],
) => Promise<ObjectResponse>;

/** `path` is `CONTAINER/NAME`. `segments` are the paths that must be deleted with the object. */
export interface Upload {
  readonly path: string;
  readonly segments: readonly string[];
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

async function putSegments(request: Request, name: string, content: Buffer): Promise<string[]> {
  // Segments of an odd size are copied at the first clone.
  const parts = split(content, content.length % 4 === 0 ? 5 << 20 : 2 * BLOCK_BYTES);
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
};

/** An earlier attempt may have been applied without a response. */
export async function deleteUpload(request: Request, { path, segments }: Upload): Promise<void> {
  if (!path.startsWith(`${VERSIONED}/`)) {
    for (const each of [path, ...segments]) await request('DELETE', each, {}, [204, 404]);
    return;
  }
  const name = path.slice(VERSIONED.length + 1);
  const { body } = await request('GET', `${VERSIONED}?versions&format=json&prefix=${name}`, {}, [200]);
  for (const row of JSON.parse(body.toString()) as { name: string; version_id: string }[])
    if (row.name === name) await request('DELETE', `${path}?version-id=${row.version_id}`, {}, [204, 404]);
}
