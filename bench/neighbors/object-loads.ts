/** The requests of the noisy tenant. */
import { hash, randomBytes } from 'node:crypto';
import { forEachBounded } from '../../src/base/index.ts';
import type { ObjectClient } from '../support/objects/client.ts';
import type { S3Client } from '../support/objects/s3-client.ts';

const EMPTY = new Uint8Array();
const LARGE_SEGMENTS = 4;

/** Sends request number `place` of a measurement. */
export type Operation = (place: number) => Promise<unknown>;

export interface Sizes {
  /** The objects of the listed bucket. */
  readonly objects: number;
  /** The names in a bulk delete, and the segments of a manifest. */
  readonly batch: number;
}

/** Prepares one measurement. */
type Load<Client> = (client: Client, sizes: Sizes) => Promise<Operation>;

const listOf = <Item>(length: number, item: (at: number) => Item) => Array.from({ length }, (_, at) => item(at));
const manifestOf = (paths: readonly string[]) => Buffer.from(JSON.stringify(paths.map((path) => ({ path }))));

export async function fillBuckets(s3: S3Client, { objects }: Sizes): Promise<void> {
  for (const bucket of ['listed', 'scratch', 'versioned']) await s3.ask('PUT', bucket, EMPTY);
  const versioning = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>';
  await s3.ask('PUT', 'versioned?versioning=', Buffer.from(versioning));
  await forEachBounded(Array(objects).keys(), 32, (at) => s3.ask('PUT', `listed/${at}`, Buffer.from('x')));
  for (let at = 0; at < LARGE_SEGMENTS; at++) await s3.ask('PUT', `scratch/large${at}`, randomBytes(1 << 20));
}

export const S3_LOADS: Record<string, Load<S3Client>> = {
  's3/list': async (s3) => () => s3.ask('GET', 'listed?list-type=2'),
  // Each key gets a delete marker, so every request changes as many records as it has keys.
  's3/delete':
    async (s3, { batch }) =>
    (place) => {
      const keys = listOf(batch, (at) => `<Object><Key>${place}-${at}</Key></Object>`);
      const body = Buffer.from(`<Delete>${keys.join('')}</Delete>`);
      return s3.ask('POST', 'versioned?delete=', body, { 'content-md5': hash('md5', body, 'base64') });
    },
  's3/copy': async (s3) => (place) =>
    s3.ask('PUT', `scratch/copy${place % 512}`, EMPTY, { 'x-amz-copy-source': '/scratch/large0' }),
};

export const SWIFT_LOADS: Record<string, Load<ObjectClient>> = {
  'swift/list': async (swift) => () => swift.ask('GET', 'listed?format=json'),
  // Creating an object takes longer than deleting it, so only one name in 16 exists, and only in the first requests.
  async 'swift/delete'(swift, { batch }) {
    await forEachBounded(Array(16 * batch).keys(), 32, (at) => swift.ask('PUT', `scratch/old${16 * at}`, EMPTY));
    return (place) =>
      swift.ask(
        'POST',
        '?bulk-delete',
        Buffer.from(listOf(batch, (at) => `scratch/old${place * batch + at}\n`).join('')),
      );
  },
  // The gateway reads a large object for the MD5 of its copy.
  async 'swift/copy'(swift) {
    const manifest = manifestOf(listOf(LARGE_SEGMENTS, (at) => `/scratch/large${at}`));
    await swift.ask('PUT', 'scratch/segmented?multipart-manifest=put', manifest);
    return (place) => swift.ask('PUT', `scratch/copy${place % 512}`, EMPTY, { 'x-copy-from': '/scratch/segmented' });
  },
  async 'swift/static-manifest'(swift, { objects, batch }) {
    const manifest = manifestOf(listOf(batch, (at) => `/listed/${at % objects}`));
    return (place) => swift.ask('PUT', `scratch/static${place % 512}?multipart-manifest=put`, manifest);
  },
  async 'swift/dynamic-manifest'(swift) {
    await swift.ask('PUT', 'scratch/dynamic', EMPTY, { 'x-object-manifest': 'listed/1' });
    return () => swift.ask('HEAD', 'scratch/dynamic');
  },
};
