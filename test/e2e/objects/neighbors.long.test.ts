/** Expensive requests in both protocols have the right results when real daemons interleave them with another tenant's. */
import { hash } from 'node:crypto';
import { expect, test } from 'vitest';
import { ObjectClient } from '../../../bench/support/objects/client.ts';
import { S3Client } from '../../../bench/support/objects/s3-client.ts';
import type { S3Access } from '../../../chaos/process/minio.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';

const EMPTY = new Uint8Array();
const NAMES = Array.from({ length: 1100 }, (_, at) => String(at).padStart(40, '0'));
const LISTINGS = 128;

async function scenario(cluster: Cluster, signal: AbortSignal): Promise<void> {
  const connect = async (account: string) => {
    const user = (await cluster.jsonVia('n1', 'account', 'create', account)) as {
      s3: S3Access;
      key: string;
      authUrl: string;
    };
    const swift = new ObjectClient(LISTINGS);
    await swift.signInWhenUp(user.authUrl, `${account}:admin`, user.key);
    await swift.ask('PUT', account, EMPTY);
    return { swift, s3: new S3Client(user.s3, signal) };
  };
  const [{ swift, s3 }, quiet] = [await connect('busy'), await connect('quiet')];
  await forEachBounded(NAMES, LISTINGS, (name) => swift.ask('PUT', `busy/${name}`, EMPTY));

  await quiet.s3.ask('PUT', 'quiet/object', EMPTY);
  let isListed = false;
  const listings = Promise.all(Array.from({ length: LISTINGS }, () => swift.ask('GET', 'busy?format=json'))).finally(
    () => {
      isListed = true;
    },
  );
  while (!isListed) await quiet.s3.ask('GET', 'quiet/object');
  const bodies = new Set((await listings).map(({ body }) => body.toString()));
  expect([...bodies].map((body) => JSON.parse(body).map(({ name }: { name: string }) => name))).toEqual([NAMES]);
  const xml = (await swift.ask('GET', 'busy?format=xml')).body.toString();
  expect(xml.match(/(?<=<name>)\d+/g)).toEqual(NAMES);

  // Another thread parses a document of this length.
  const keys = NAMES.slice(0, 600).map((name) => `<Object><Key>${name}</Key></Object>`);
  const deleteKeys = (end: string) => {
    const body = Buffer.from(`<Delete>${keys.join('')}${end}`);
    return s3.ask('POST', 'busy?delete=', body, { 'content-md5': hash('md5', body, 'base64') });
  };
  await expect(deleteKeys('</Other>')).rejects.toThrow(/400.*MalformedXML.*not well-formed/s);
  await deleteKeys('</Delete>');

  // The container precedes its last objects, and the request has many batches.
  const lines = NAMES.map((name) => `busy/${name}`).toSpliced(1000, 0, 'busy');
  const { body } = await swift.ask('POST', '?bulk-delete&format=json', Buffer.from(lines.join('\n')));
  expect(JSON.parse(body.toString())).toMatchObject({ 'Number Deleted': 501, 'Number Not Found': 600, Errors: [] });
}

test('long listings and bulk deletes are complete beside another tenant', { timeout: 180_000 }, async ({ signal }) =>
  scenario(await startCluster({ nodes: 1 }), signal),
);
