/** Downloads as resuming clients and large-object clients request them. */
import { createHash } from 'node:crypto';
import { beforeAll, describe, expect, it } from 'vitest';
import type { RequestHeaders } from './client.ts';
import { contentOf, newTenants, SNAPSHOT_CONTENT, type Tenants } from './tenants.ts';

const OBJECT = 'demo/box/report';
const SNAPSHOT = 'demo/snapshots/demo-disk';

let tenants: Tenants;

beforeAll(async () => {
  tenants = await newTenants();
});

const get = (path: string, headers: RequestHeaders = {}) => tenants.asOperator({ method: 'GET', path, headers });

describe('If-Range', () => {
  const resume = async (path: string, validator: unknown, range = 'bytes=3-') => {
    const { status, body } = await get(path, { range, 'if-range': String(validator) });
    return [status, String(body)];
  };

  it('gives the range of an unchanged object, and the whole of a replaced one', async () => {
    const path = 'demo/box/resumed';
    const { headers } = await tenants.asOperator({ method: 'PUT', path, body: 'oldoldold' });
    const validators = [headers['etag'], `"${headers['etag']}"`, headers['last-modified']];
    for (const validator of validators) expect(await resume(path, validator)).toEqual([206, 'oldold']);
    tenants.clock.advance(1000);
    await tenants.asOperator({ method: 'PUT', path, body: 'NEW' });
    for (const validator of validators)
      for (const range of ['bytes=1-', 'bytes=0-0,2-2', 'bytes=5-'])
        expect(await resume(path, validator, range)).toEqual([200, 'NEW']);
  });

  it('does not match a weak ETag, a wildcard, a later date or an empty value', async () => {
    const { headers } = await get(OBJECT);
    const later = new Date(Date.parse(String(headers['last-modified'])) + 1000).toUTCString();
    for (const validator of [`W/"${headers['etag']}"`, '*', later, ''])
      expect(await resume(OBJECT, validator)).toEqual([200, contentOf('demo/box')]);
  });

  it('applies to snapshots', async () => {
    expect((await resume(SNAPSHOT, (await get(SNAPSHOT)).headers['etag']))[0]).toBe(206);
    expect((await resume(SNAPSHOT, '"another"'))[0]).toBe(200);
  });
});

describe('?multipart-manifest', () => {
  const COPY = 'demo/box/disk';
  const copySnapshot = () =>
    tenants.asOperator({
      method: 'COPY',
      path: SNAPSHOT,
      headers: { destination: 'box/disk', 'content-encoding': 'gzip', 'x-object-meta-os': 'bsd' },
    });

  it.each([SNAPSHOT, COPY])('=get lists no segments for %s', async (path) => {
    await copySnapshot();
    const { status, headers, body } = await get(`${path}?multipart-manifest=get`);
    expect([status, String(body)]).toEqual([200, '[]']);
    expect(headers).toMatchObject({
      'content-length': 2,
      'content-type': 'application/json; charset=utf-8',
      etag: createHash('md5').update(body).digest('hex'),
      'x-static-large-object': 'True',
      ...(path === COPY && { 'x-object-meta-os': 'bsd' }),
    });
    expect(headers).not.toHaveProperty('content-encoding');
    expect(String((await get(path)).body)).toBe(SNAPSHOT_CONTENT);
  });

  it('=get returns the content of an uploaded object', async () => {
    const { headers, body } = await get(`${OBJECT}?multipart-manifest=get`);
    expect([String(body), headers['x-static-large-object']]).toEqual([contentOf('demo/box'), undefined]);
  });

  it('=delete deletes a copy of a snapshot', async () => {
    await copySnapshot();
    expect((await tenants.asOperator({ method: 'DELETE', path: `${COPY}?multipart-manifest=delete` })).status).toBe(
      204,
    );
    expect([(await get(COPY)).status, (await get(SNAPSHOT)).status]).toEqual([404, 200]);
  });
});
