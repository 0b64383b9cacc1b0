/** Bulk delete removes exactly the objects and containers that the lines of its body name. */
import { beforeEach, describe, expect, it } from 'vitest';
import { REMOVED_AT_ONCE } from '../../../src/objects/index.ts';
import type { RequestHeaders } from './client.ts';
import { newTenants, type Tenants } from './tenants.ts';

let tenants: Tenants;

beforeEach(async () => {
  tenants = await newTenants();
});

const bulkDelete = (body: string | Uint8Array, headers: RequestHeaders = { accept: 'application/json' }) =>
  tenants.asOperator({ method: 'POST', path: 'demo?bulk-delete', headers, body });
const resultOf = async (body: string | Uint8Array) => JSON.parse(String((await bulkDelete(body)).body));
const list = async (path: string) =>
  String((await tenants.asOperator({ method: 'GET', path })).body)
    .split('\n')
    .slice(0, -1);
const create = (name: string) =>
  tenants.asOperator({ method: 'PUT', path: `demo/empty/${encodeURIComponent(name)}`, body: '' });

describe('a line that cannot be decoded', () => {
  it.each([
    'empty/100%.jpg',
    'empty/%',
    '/empty/%zz',
    'empty/%ff',
    'empty/%c3',
    'empty/a%00b',
    'empty/\0',
    'empty%/report',
    '%ff',
    '/',
    '//empty',
  ])('%j is reported, and deletes nothing', async (line) => {
    expect(await resultOf(line)).toMatchObject({
      'Number Deleted': 0,
      'Number Not Found': 0,
      'Response Status': '400 Bad Request',
      Errors: [[line, '412 Precondition Failed']],
    });
    expect(await list('demo')).toContain('empty');
  });

  it('because of raw bytes that are not UTF-8 does not delete the object with a replacement character in its name', async () => {
    await create('\ufffd');
    expect(await resultOf(Buffer.from('empty/\xff', 'latin1'))).toMatchObject({
      'Number Deleted': 0,
      Errors: [['empty/\ufffd', '412 Precondition Failed']],
    });
    expect(await list('demo/empty')).toEqual(['\ufffd']);
  });

  it('does not affect the other lines, nor the container that they empty', async () => {
    expect(await resultOf('box/report\nbox/100%.jpg\nprivate\nbox/listed-name')).toMatchObject({
      'Number Deleted': 2,
      Errors: [
        ['box/100%.jpg', '412 Precondition Failed'],
        ['private', '409 Conflict'],
      ],
    });
    expect(await list('demo')).toContain('box');
  });
});

describe('a name', () => {
  // `Ã©` is what the UTF-8 bytes of `é` look like in Latin-1. The last three end with Unicode white space.
  const NAMES = ['é', 'Ã©', 'φωτό', 'a/b', 'a b', 'a', 'à', 'a\u00a0', 'a\u3000', '\u3000'];

  it.each(NAMES)('%j deletes only that object, whether percent-encoded or raw UTF-8', async (name) => {
    for (const written of [encodeURIComponent(name), name]) {
      for (const each of NAMES) await create(each);
      expect(await resultOf(`empty/${written}\n`)).toMatchObject({ 'Number Deleted': 1, Errors: [] });
      expect(new Set(await list('demo/empty'))).toEqual(new Set(NAMES.filter((each) => each !== name)));
    }
  });

  it('is decoded once', async () => {
    for (const name of ['100%.jpg', '%41', 'A']) await create(name);
    expect(await resultOf('empty/100%25.jpg\nempty/%2541')).toMatchObject({ 'Number Deleted': 2 });
    expect(await list('demo/empty')).toEqual(['A']);
  });

  it.each(['empty', '/empty', 'empty/', ' \tempty \r\n\r\n', '\ufeffempty'])('%j is the container', async (body) => {
    expect(await resultOf(body)).toMatchObject({ 'Number Deleted': 1, 'Number Not Found': 0, Errors: [] });
    expect(await list('demo')).not.toContain('empty');
  });

  it('refers to the account in the URL and to no other', async () => {
    const body = 'box/report\n../AUTH_other/box/report\n/v1/AUTH_other/box/report\nsnapshots/demo-disk';
    expect(await resultOf(body)).toMatchObject({ 'Number Deleted': 1, 'Number Not Found': 3 });
    expect([await list('demo/box'), await list('other/box')]).toEqual([['listed-name'], ['listed-name', 'report']]);
  });
});

describe('a bulk delete', () => {
  it('processes each line once across batches, up to 10,000 lines', async () => {
    const lines = Array.from({ length: 10_000 }, () => '%');
    lines.fill('box/missing', 0, REMOVED_AT_ONCE + 1);
    lines[REMOVED_AT_ONCE - 1] = 'box/report';
    lines[9_999] = 'box/listed-name';
    expect(await resultOf(lines.join('\n'))).toMatchObject({
      'Number Deleted': 2,
      'Number Not Found': REMOVED_AT_ONCE,
    });
  });

  it('deletes nothing if the list has too many names, or ends with a line that is too long', async () => {
    const lines = ['box/report', ...Array<string>(9_999).fill('box/missing')].join('\n');
    expect((await bulkDelete(`${lines}\nbox/last`)).status).toBe(413);
    expect((await bulkDelete(`${lines}${'x'.repeat(4000)}`)).status).toBe(400);
    expect(await resultOf('box/report')).toMatchObject({ 'Number Deleted': 1 });
  });

  it('accepts the longest encoded name, and rejects a longer line', async () => {
    const longest = `/${'%61'.repeat(256)}/${'%61'.repeat(1024)}`;
    expect(await resultOf(longest)).toMatchObject({ 'Number Not Found': 1 });
    expect((await bulkDelete(`${longest}a`)).status).toBe(400);
  });

  it('reports in plain text or XML, and deletes nothing for a client that accepts no format', async () => {
    const report = async (accept: string) => {
      const { headers, body } = await bulkDelete('box/missing\nprivate\n<%', { accept });
      return [headers['content-type'], String(body)];
    };
    expect(await report('text/plain')).toEqual([
      'text/plain; charset=utf-8',
      'Number Deleted: 0\nNumber Not Found: 1\nResponse Body: \nResponse Status: ' +
        '400 Bad Request\nErrors:\n<%, 412 Precondition Failed\nprivate, 409 Conflict\n',
    ]);
    expect(await report('application/xml')).toEqual([
      'application/xml; charset=utf-8',
      '<delete><number_deleted>0</number_deleted><number_not_found>1</number_not_found><response_body></response_body><response_status>400 ' +
        'Bad Request</response_status><errors><object><name>&lt;%</name><status>412 Precondition ' +
        'Failed</status></object><object><name>private</name><status>409 ' +
        'Conflict</status></object></errors></delete>',
    ]);
    expect((await bulkDelete('empty', { accept: 'image/png' })).status).toBe(406);
    expect(await list('demo')).toContain('empty');
  });

  it.each(['GET', 'HEAD', 'PUT'])('is not started by %s', async (method) => {
    await tenants.asOperator({ method, path: 'demo?bulk-delete', body: 'empty' });
    expect(await list('demo')).toContain('empty');
  });
});
