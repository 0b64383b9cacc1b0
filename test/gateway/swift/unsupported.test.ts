/** Requests for features that the server lacks must not be carried out as ordinary requests. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { Request, RequestHeaders } from './client.ts';
import { contentOf, newTenants, summaryOf, type Tenants } from './tenants.ts';

const OBJECT = 'demo/box/report';
const HASHMAP = JSON.stringify({ bytes: 5, hashes: ['ab'.repeat(32)] });
const BINARY = { 'content-type': 'application/octet-stream' };

let tenants: Tenants;
let owner: RequestHeaders;

beforeAll(async () => {
  tenants = await newTenants();
  owner = await tenants.users.add('demo:anna', 'owner');
});

describe('an unsupported request', () => {
  it.each<[string, Request]>([
    ['?hashmap', { method: 'POST', path: `${OBJECT}?hashmap=True&format=json`, body: HASHMAP }],
    ['?extract-archive', { method: 'PUT', path: `${OBJECT}?extract-archive=tar`, body: 'archive' }],
    ['?update', { method: 'PUT', path: `${OBJECT}?update`, body: 'new' }],
    ['?version', { method: 'DELETE', path: `${OBJECT}?version=3` }],
    ['?until', { method: 'DELETE', path: `${OBJECT}?until=1700000000` }],
    ['?until', { method: 'DELETE', path: 'demo/empty?until=1700000000' }],
    ['?delimiter', { method: 'COPY', path: `${OBJECT}?delimiter=/`, headers: { destination: '/box/listed-name' } }],
    ['x-symlink-target', { method: 'PUT', path: OBJECT, headers: { 'x-symlink-target': 'box/listed-name' }, body: '' }],
    ['content-range', { method: 'PUT', path: OBJECT, headers: { 'content-range': 'bytes 5-8/9' }, body: 'rest' }],
    [
      'content-range',
      { method: 'POST', path: OBJECT, headers: { ...BINARY, 'content-range': 'bytes */*' }, body: 'more' },
    ],
    ['x-source-object', { method: 'POST', path: OBJECT, headers: { 'x-source-object': '/box/listed-name' } }],
    ['x-object-bytes', { method: 'POST', path: OBJECT, headers: { 'x-object-bytes': '0' } }],
    ['x-versions-location', { method: 'POST', path: 'demo/box', headers: { 'x-versions-location': 'empty' } }],
    ['x-history-location', { method: 'POST', path: 'demo/box', headers: { 'x-history-location': 'empty' } }],
    [
      'x-container-sync-to',
      { method: 'POST', path: 'demo/box', headers: { 'x-container-sync-to': '//realm/cluster/a/c' } },
    ],
    [
      'x-container-policy-project',
      { method: 'PUT', path: 'demo/new', headers: { 'x-container-policy-project': 'auto' } },
    ],
    [
      'POST with data',
      { method: 'POST', path: OBJECT, headers: { 'content-type': 'multipart/form-data; boundary=x' }, body: '--x--' },
    ],
  ])('with %s is refused and changes nothing (%#)', async (cause, request) => {
    const outcome = await tenants.attempt(request, owner);
    expect(outcome).toMatchObject({ status: 400, hasChanged: false, wasBodyRead: false });
    expect(String(outcome.body)).toContain(`${cause}: this server does not support`);
  });

  it('without credentials is denied like any other', async () => {
    expect(summaryOf(await tenants.attempt({ method: 'PUT', path: `${OBJECT}?hashmap`, body: HASHMAP }))).toBe('401');
  });
});

describe('a similar supported request', () => {
  it.each<[number, Request]>([
    [
      201,
      {
        method: 'PUT',
        path: `${OBJECT}?format=json&unknown`,
        headers: { 'x-object-manifest': '', 'x-object-public': 'false' },
        body: 'new',
      },
    ],
    [202, { method: 'POST', path: OBJECT, headers: BINARY, body: '' }],
    [202, { method: 'POST', path: 'demo/box?update', headers: { 'x-container-meta-more': '1' } }],
    [204, { method: 'DELETE', path: `${OBJECT}?version-id=null` }],
    [200, { method: 'POST', path: 'demo/box?bulk-delete', headers: BINARY, body: 'box/report' }],
  ])('is carried out with %i (%#)', async (status, request) => {
    expect(await tenants.attempt(request, owner)).toMatchObject({ status, hasChanged: true });
  });

  it('may add ?version to the URL of a public object', async () => {
    expect(String((await tenants.attempt({ method: 'GET', path: 'demo/open/report?version=1.2' })).body)).toBe(
      contentOf('demo/open'),
    );
  });
});
