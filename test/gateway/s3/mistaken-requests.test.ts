/** Requests that would change more, or something else, than their clients mean. */
import { hash } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { allow, deny, type RawRequest, raw, setPolicy, store, USERS } from './access.ts';
import { type S3World, s3World } from './world.ts';

/** Returns the status, and the error code if there is one. */
async function outcome(world: S3World, line: string, request?: RawRequest): Promise<string> {
  const { status, text } = await raw(world, 'anna', line, request);
  return [status, /<Code>(\w+)/.exec(text)?.[1]].filter(Boolean).join(' ');
}

/** The bucket has the object `a`, and an upload for it. `ID` in a request stands for the upload's id. */
async function withUpload() {
  const world = await s3World();
  await store(world, 'a');
  const id = /<UploadId>(\w+)/.exec((await raw(world, 'anna', 'POST /bucket/a?uploads')).text)![1]!;
  return { world, send: (line: string, request?: RawRequest) => outcome(world, line.replace('ID', id), request) };
}

it.each(['PUT /bucket/a', 'PUT /bucket/a?uploadId=ID&partNumber=1'])(
  'does not take the fragment in %s for the whole content',
  async (line) => {
    const { world, send } = await withUpload();
    const before = world.table.entries;
    expect(await send(line, { body: 'x', headers: { 'content-range': 'bytes 5-5/10' } })).toBe('501 NotImplemented');
    expect(world.table.entries).toBe(before);
  },
);

it.each([
  ['DELETE /bucket/a', '204'],
  ['DELETE /bucket/a?tagging', '204'],
  ['DELETE /bucket/a?uploadId=ID', '204'],
  ['POST /bucket/a?uploads', '200'],
])('verifies the body of %s, which has no meaning', async (line, success) => {
  const { world, send } = await withUpload();
  const before = world.table.entries;
  const headers = { 'x-amz-content-sha256': hash('sha256', 'signed') };
  expect(await send(line, { body: 'other', headers })).toBe('400 XAmzContentSHA256Mismatch');
  expect(world.table.entries).toBe(before);
  expect(await send(line, { body: 'signed', headers })).toBe(success);
});

it.each(['DELETE /bucket/a?tagging', 'POST /bucket/a?uploads', 'PUT /bucket/a?uploadId=ID&partNumber=1'])(
  'does not ignore a condition on %s',
  async (line) => {
    const { send } = await withUpload();
    expect(await send(line, { headers: { 'if-match': '"other"' } })).toBe('501 NotImplemented');
  },
);

it('refuses a multi-delete with more elements than its keys can have', async () => {
  const body = `<Delete>${'<Object></Object>'.repeat(7000)}</Delete>`;
  expect((await raw(await s3World(), 'anna', 'POST /bucket?delete', { body })).text).toContain('7000 elements');
});

it('takes a completion for a repetition only if it has the same ETags', async () => {
  const { send } = await withUpload();
  const complete = (etag: string) => {
    const part = `<Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part>`;
    return send('POST /bucket/a?uploadId=ID', { body: `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>` });
  };
  await send('PUT /bucket/a?uploadId=ID&partNumber=1', { body: 'x' });
  const etag = hash('md5', 'x');
  expect([await complete(etag), await complete(etag)]).toEqual(['200', '200']);
  expect([await complete('abc'), await complete(`${etag}zz`)]).toEqual(['404 NoSuchUpload', '404 NoSuchUpload']);
});

describe('the copy of an object with an expiry time', () => {
  async function withExpiry() {
    const world = await s3World();
    const headers = { 'x-delete-after': '500' };
    await world.viaSwift({ method: 'PUT', path: 'demo/bucket/a', body: 'a', headers });
    const expires = async (name: string) => {
      const { status, headers } = await world.viaSwift({ method: 'HEAD', path: `demo/bucket/${name}` });
      expect(status).toBe(200);
      return 'x-delete-at' in headers;
    };
    return { world, expires };
  }

  it.each([{}, { 'x-amz-checksum-algorithm': 'SHA256' }])('does not expire if S3 makes it with %j', async (more) => {
    const { world, expires } = await withExpiry();
    const headers = { 'x-amz-copy-source': 'bucket/a', 'x-amz-tagging-directive': 'REPLACE', ...more };
    for (const name of ['b', 'a']) expect(await outcome(world, `PUT /bucket/${name}`, { headers })).toBe('200');
    expect([await expires('a'), await expires('b')]).toEqual([true, false]);
  });

  it('does not get around a Deny of s3:DeleteObject in Swift', async () => {
    const { world, expires } = await withExpiry();
    await setPolicy(world, deny(USERS.anna, 'DeleteObject', 'bucket/kept'));
    for (const name of ['kept', 'other'])
      await world.viaSwift({ method: 'COPY', path: 'demo/bucket/a', headers: { destination: `bucket/${name}` } });
    expect([await expires('kept'), await expires('other')]).toEqual([false, true]);
  });
});

describe('the right to copy', () => {
  const headers = { 'x-amz-copy-source': 'bucket/a' };

  it.each([
    ['its ACL', { 'x-amz-acl': 'public-read' }],
    ['its tag', { 'x-amz-tagging': 'open=yes' }],
  ])('does not pass from an object that %s opens to a private one that replaces it', async (_, opening) => {
    const world = await s3World();
    const isTagged = { StringEquals: { 's3:ExistingObjectTag/open': 'yes' } };
    if ('x-amz-tagging' in opening) await setPolicy(world, allow('*', 'GetObject', 'bucket/*', isTagged));
    await raw(world, 'anna', 'PUT /bucket/a', { body: 'public', headers: opening });
    await raw(world, 'bob', 'PUT /bobs');
    expect((await raw(world, 'bob', 'PUT /bobs/copy', { headers })).status).toBe(200);
    const { index } = world.core;
    const copy = index.copy.bind(index);
    vi.spyOn(index, 'copy').mockImplementationOnce(async (request) => {
      await raw(world, 'anna', 'PUT /bucket/a', { body: 'private' });
      return copy(request);
    });
    expect((await raw(world, 'bob', 'PUT /bobs/copy', { headers })).status).toBe(403);
    expect((await raw(world, 'bob', 'GET /bobs/copy')).text).toBe('public');
  });

  it('admits no upload that merely has the header of a copy', async () => {
    const world = await s3World();
    await store(world, 'a');
    const isCopy = { StringEquals: { 's3:x-amz-copy-source': 'bucket/a' } };
    await setPolicy(world, allow(USERS.carl, 'GetObject'), allow(USERS.carl, 'PutObject', 'bucket/*', isCopy));
    const fields = { key: 'b', ...headers, file: 'x' };
    const parts = Object.entries(fields).map(
      ([name, value]) => `--B\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`,
    );
    const form = { body: `${parts.join('')}--B--\r\n`, headers: { 'content-type': 'multipart/form-data; boundary=B' } };
    const swift = await world.viaSwift({ method: 'PUT', path: 'demo/bucket/b', body: 'x', headers }, 'carl');
    const copied = await raw(world, 'carl', 'PUT /bucket/b', { headers });
    await setPolicy(world, allow('*', 'PutObject', 'bucket/*', isCopy));
    const posted = await raw(world, 'anonymous', 'POST /bucket', form);
    expect([swift.status, posted.status, copied.status]).toEqual([403, 403, 200]);
  });
});
