/** Dynamic and static large objects through the real Swift handler. */
import { createHash, createHmac } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { LISTED_AT_ONCE, openLargeObjectAsWriter, SegmentError } from '../../../src/objects/index.ts';
import { type RequestHeaders, send } from './client.ts';
import { hashmapOf } from './pithos.ts';
import { Users } from './users.ts';
import { newWorld, type World } from './world.ts';

const md5 = (content: string | Buffer) => createHash('md5').update(content).digest('hex');
const DYNAMIC = { 'x-object-manifest': 'parts/p' };
const PARTS = { p1: 'aaaaa', p2: 'bbb', p3: 'cccc' };
const ENTRIES = Object.keys(PARTS).map((name) => ({ path: `/parts/${name}` }));
const CONTENT = 'aaaaabbbcccc';
const JOINT_ETAG = `"${md5(Object.values(PARTS).map(md5).join(''))}"`;
const BOTH = ['box/dlo', 'box/slo'];

let world: World;
let clock: ManualClock;
let users: Users;
let anna: Client;
let carl: Client;

function clientWith(credentials: RequestHeaders) {
  const request = (method: string, path: string, headers: RequestHeaders = {}, body?: string | Buffer) =>
    send(world.swift, { method, path: `demo/${path}`, headers, ...(body !== undefined && { body }) }, credentials);
  const status = async (...args: Parameters<typeof request>) => (await request(...args)).status;
  return {
    credentials,
    request,
    status,
    put: (path: string, body: string | Buffer, headers: RequestHeaders = {}) => status('PUT', path, headers, body),
    putStatic: (path: string, entries: unknown, headers: RequestHeaders = {}, query = '') =>
      request('PUT', `${path}?multipart-manifest=put${query}`, headers, JSON.stringify(entries)),
    /** Returns the status of an error, and `cut` if the response ends early. */
    read: (path: string, headers: RequestHeaders = {}) =>
      request('GET', path, headers).then(
        ({ status, body }) => (status < 300 ? body.toString() : status),
        (error) => (error instanceof SegmentError ? 'cut' : Promise.reject(error)),
      ),
  };
}
type Client = ReturnType<typeof clientWith>;

const setAcl = (container: string, read: string, write = '') =>
  anna.request('POST', container, { 'x-container-read': read, 'x-container-write': write });

beforeEach(async () => {
  clock = new ManualClock();
  clock.advance(Date.UTC(2026, 0, 1));
  users = new Users(clock);
  world = newWorld(clock, { authentication: users.authentication });
  anna = clientWith(await users.add('demo:anna', 'owner'));
  carl = clientWith(await users.add('demo:carl', 'member'));
  for (const container of ['box', 'parts']) await anna.request('PUT', container);
  for (const [name, content] of Object.entries(PARTS)) await anna.put(`parts/${name}`, content);
  await anna.put('box/dlo', '', DYNAMIC);
  await anna.putStatic('box/slo', ENTRIES);
});

it('takes the dynamic manifest with which rclone copies a static one, but no other claim to be static', async () => {
  const claim = { 'x-static-large-object': 'True' };
  expect((await anna.request('PUT', 'box/copy', { ...claim, 'content-length': '0' })).status).toBe(400);
  await anna.put('box/copy', '', { ...DYNAMIC, ...claim });
  const { headers, body } = await anna.request('GET', 'box/copy');
  expect([String(body), headers['x-static-large-object']]).toEqual([CONTENT, undefined]);
});

it.each(['dynamic', 'static'])(
  'keeps the segments of a moved %s object that `swift upload` has reused',
  async (kind) => {
    const prefix = 'box_segments/f/1700000000.000000/4/4/';
    const segment = `${prefix}00000000`;
    const upload = async () => {
      await anna.put(segment, 'data');
      if (kind === 'static') await anna.putStatic('box/f', [{ path: segment }]);
      else await anna.put('box/f', '', { 'x-object-manifest': prefix });
    };
    await anna.request('PUT', 'box_segments');
    await upload();
    await anna.request('MOVE', 'box/f', { destination: 'box/kept' });
    await upload();
    await anna.request('DELETE', 'box/f?multipart-manifest=delete');
    const bulk = await anna.request('POST', '?bulk-delete', { accept: 'application/json' }, segment);
    expect(JSON.parse(String(bulk.body)).Errors).toEqual([[segment, '409 Conflict']]);
    expect(await anna.status('DELETE', segment)).toBe(409);
    expect([await anna.read('box/f'), await anna.read('box/kept')]).toEqual([404, 'data']);
    await anna.request('DELETE', 'box/kept?multipart-manifest=delete');
    expect(await anna.status('DELETE', segment)).toBe(kind === 'static' ? 404 : 204);
  },
);

describe.each(BOTH)('%s', (path) => {
  it('has the content, the size and the joint ETag of its segments', async () => {
    const { headers, body } = await anna.request('GET', path);
    expect([body.toString(), headers.etag, headers['content-length']]).toEqual([CONTENT, JOINT_ETAG, 12]);
    const marks = [headers['x-object-manifest'], headers['x-static-large-object'], headers['x-object-hash']];
    expect(marks).toEqual(path === 'box/dlo' ? ['parts/p', undefined, undefined] : [undefined, 'True', undefined]);
  });

  it('serves every range', async () => {
    for (let first = 0; first < CONTENT.length; first++)
      for (let last = first; last < CONTENT.length; last++)
        expect(await anna.read(path, { range: `bytes=${first}-${last}` })).toBe(CONTENT.slice(first, last + 1));
    expect(await anna.read(path, { range: 'bytes=12-' })).toBe(416);
  });

  it('compares conditions of reads and writes with the joint ETag', async () => {
    expect(await anna.read(path, { 'if-none-match': JOINT_ETAG })).toBe(304);
    expect(await anna.read(path, { 'if-range': JOINT_ETAG, range: 'bytes=8-' })).toBe('cccc');
    expect(await anna.put(path, 'new', { 'if-match': md5('other') })).toBe(412);
    expect(await anna.put(path, 'new', { 'if-match': JOINT_ETAG })).toBe(201);
    expect(await anna.read(path)).toBe('new');
  });

  it('is cut if a segment changes during the download', async () => {
    const request = { method: 'GET', url: `/v1/AUTH_demo/${path}`, origin: '', headers: anna.credentials };
    const { body } = await world.swift.handle(request);
    await anna.put('parts/p3', 'CCCC');
    let received = '';
    const download = async () => {
      for await (const chunk of body as AsyncIterable<Uint8Array>) received += Buffer.from(chunk);
    };
    await expect(download()).rejects.toThrow('parts/p3 is a segment that has changed');
    expect(received).toBe('aaaaabbb');
  });

  it('needs the right to read its segments', async () => {
    await setAcl('box', 'demo:carl', 'demo:carl');
    const denied = path === 'box/dlo' ? 403 : 409;
    expect(await carl.read(path)).toBe(denied);
    expect(await carl.status('COPY', path, { destination: 'box/copy' })).toBe(denied);
    // The hashmap is cached by now.
    expect(JSON.parse(String(await anna.read(`${path}?hashmap`)))).toMatchObject(hashmapOf(Buffer.from(CONTENT)));
    expect(await carl.read(`${path}?hashmap`)).toBe(denied);
    await setAcl('parts', 'demo:carl');
    expect(await carl.read(path)).toBe(CONTENT);
  });

  it('stays a manifest as an old version, and when that is restored', async () => {
    await anna.request('POST', 'box', { 'x-versions-enabled': 'true' });
    const { headers } = await anna.request('COPY', `${path}?multipart-manifest=get`, { destination: 'box/x' });
    const version = `box/x?version-id=${headers['x-object-version-id']}`;
    await anna.put('box/x', 'new');
    expect([await anna.read('box/x'), await anna.read(version)]).toEqual(['new', CONTENT]);
    expect(String(await anna.read('box?versions'))).not.toContain('x_object_hash');
    await anna.put(version, '');
    expect((await anna.request('HEAD', 'box/x')).headers.etag).toBe(JOINT_ETAG);
  });

  it('is moved as a manifest', async () => {
    expect(await anna.put('box/moved', '', { 'x-move-from': `/${path}` })).toBe(201);
    expect([await anna.read(path), await anna.read('box/moved')]).toEqual([404, CONTENT]);
    expect((await anna.request('HEAD', 'box/moved')).headers.etag).toBe(JOINT_ETAG);
  });

  it('is copied as an ordinary object, or as a manifest', async () => {
    await anna.request('POST', path, { 'x-object-meta-colour': 'red', ...(path === 'box/dlo' && DYNAMIC) });
    await anna.request('COPY', path, { destination: 'box/content' });
    await anna.request('COPY', path, { destination: 'box/range', range: 'bytes=4-8' });
    await anna.request('COPY', `${path}?multipart-manifest=get`, {
      destination: 'box/manifest',
      'x-fresh-metadata': 'true',
    });
    expect(await anna.read('box/manifest')).toBe(CONTENT);
    expect(await anna.status('COPY', path, { destination: path })).toBe(201);
    await anna.put('parts/p1', 'AAAAA');
    for (const copy of ['box/content', path]) {
      const { headers, body } = await anna.request('GET', copy);
      expect([body.toString(), headers.etag, headers['x-object-meta-colour']]).toEqual([CONTENT, md5(CONTENT), 'red']);
    }
    expect(await anna.read('box/range')).toBe('abbbc');
    expect(await anna.read('box/manifest')).toBe(path === 'box/dlo' ? 'AAAAAbbbcccc' : 409);
  });
});

describe('a dynamic large object', () => {
  it('pages through its segments, and is cut if a later page changes', async () => {
    const numbers = Array.from({ length: LISTED_AT_ONCE + 2 }, (_, number) => String(number).padStart(3, '0'));
    for (const number of numbers) await anna.put(`parts/n${number}`, number);
    await anna.put('box/many', '', { 'x-object-manifest': 'parts/n' });
    const { headers, body } = await anna.request('GET', 'box/many', { range: 'bytes=-10' });
    expect([body.toString(), headers.etag]).toEqual(['8499500501', `"${md5(numbers.map(md5).join(''))}"`]);

    const reading = { ...anna.credentials, range: 'bytes=-10' };
    const started = await world.swift.handle({
      method: 'GET',
      url: '/v1/AUTH_demo/box/many',
      origin: '',
      headers: reading,
    });
    await anna.request('DELETE', 'parts/n500');
    const download = async () => {
      for await (const _ of started.body as AsyncIterable<Uint8Array>);
    };
    await expect(download()).rejects.toThrow('has segments that changed');
  });

  it('does not resume a download by its date, which segments do not change', async () => {
    const { headers } = await anna.request('HEAD', 'box/dlo');
    expect(await anna.read('box/dlo', { 'if-range': String(headers['last-modified']), range: 'bytes=8-' })).toBe(
      CONTENT,
    );
  });

  it('includes static large objects, and only the own bytes of dynamic ones', async () => {
    await anna.put('box/slo2', 'own', { 'x-object-manifest': 'box/slo' });
    expect(await anna.read('box/slo2')).toBe(`${CONTENT}own`);
    expect(await anna.read('box/slo2?multipart-manifest=get')).toBe('own');
  });

  it('is denied as a whole if a nearer share hides a segment', async () => {
    for (const name of ['1', '2']) await anna.put(`box/dir/parts/${name}`, name);
    await anna.put('box/dir/x', '', { 'x-object-manifest': 'box/dir/parts/' });
    await anna.request('POST', 'box/dir?update', { 'x-object-sharing': 'read=demo:carl' });
    expect(await carl.read('box/dir/x')).toBe('12');
    await anna.request('POST', 'box/dir/parts/2?update', { 'x-object-sharing': 'read=.none' });
    expect(await carl.read('box/dir/x')).toBe(403);
  });

  it('decodes its prefix', async () => {
    await anna.put('parts/%C3%A4%20%25/1', 'found');
    await anna.put('box/x', '', { 'x-object-manifest': 'parts/%C3%A4%20%25/' });
    expect(await anna.read('box/x')).toBe('found');
  });

  it('is made and unmade by POST, but not unmade by a merge', async () => {
    await anna.put('box/x', 'own');
    await anna.request('POST', 'box/x', DYNAMIC);
    await anna.request('POST', 'box/x?update', { 'x-object-meta-colour': 'red' });
    expect(await anna.read('box/x')).toBe(CONTENT);
    await anna.request('POST', 'box/x');
    expect(await anna.read('box/x')).toBe('own');
  });

  it.each(['parts', 'parts/', '/parts/p', 'parts//p', 'parts/p?x', 'parts/%ff', 'parts/%00'])(
    'refuses %s',
    async (value) => {
      expect(await anna.put('box/x', '', { 'x-object-manifest': value })).toBe(400);
      expect(await anna.status('POST', 'box/dlo', { 'x-object-manifest': value })).toBe(400);
    },
  );
});

describe('a static large object', () => {
  const MIXED = [{ path: 'parts/p1', range: '-2' }, { data: btoa('XY') }, { path: 'box/slo', range: '4-8' }];

  it('has ranges of segments, inline data and nested manifests, each as one part', async () => {
    const etag = md5(`${md5('aaaaa')}:3-4;${md5('XY')}${JOINT_ETAG.slice(1, -1)}:4-8;`);
    expect((await anna.putStatic('box/x', MIXED, { etag: md5('other') })).status).toBe(422);
    expect((await anna.putStatic('box/x', MIXED, { etag })).headers.etag).toBe(`"${etag}"`);
    expect([await anna.read('box/x'), await anna.read('box/x', { range: 'bytes=3-5' })]).toEqual(['aaXYabbbc', 'Yab']);
    const parts = await Promise.all([0, 1, 2, 3, 4].map((number) => anna.read(`box/x?part-number=${number}`)));
    expect(parts).toEqual([400, 'aa', 'XY', 'abbbc', 416]);
    const raw = JSON.parse(String(await anna.read('box/x?multipart-manifest=get&format=raw')));
    expect((await anna.putStatic('box/y', raw)).headers.etag).toBe(`"${etag}"`);
  });

  it('is listed with its total size, and counted with its own', async () => {
    const manifest = String(await anna.read('box/slo?multipart-manifest=get'));
    const { headers, body } = await anna.request('GET', 'box?format=json&prefix=slo');
    expect(JSON.parse(body.toString())).toMatchObject([{ bytes: 12, hash: md5(manifest), slo_etag: JOINT_ETAG }]);
    expect(headers['x-container-bytes-used']).toBe(manifest.length);
  });

  it('gives 409 or is cut at a segment that is missing or has changed', async () => {
    await anna.request('DELETE', 'parts/p2');
    expect([await anna.read('box/slo'), await anna.read('box/slo', { range: 'bytes=5-' })]).toEqual(['cut', 409]);
    await anna.put('parts/p2', 'BBB');
    expect(await anna.read('box/slo', { range: 'bytes=5-' })).toBe(409);
    expect(await anna.status('COPY', 'box/slo', { destination: 'box/copy' })).toBe(409);
    expect(await anna.read('box/copy')).toBe(404);
    await anna.put('parts/p2', 'bbb');
    expect(await anna.read('box/slo')).toBe(CONTENT);
  });

  it('is read through ten levels of manifests, and no more', async () => {
    for (let level = 2; level <= 11; level++)
      await anna.putStatic(`box/${level}`, [{ path: level === 2 ? 'box/slo' : `box/${level - 1}` }]);
    expect([await anna.read('box/10'), await anna.read('box/11')]).toEqual([CONTENT, 409]);
  });

  it.each([
    [[{ path: 'parts/p1', etag: md5('other') }], '/parts/p1, Etag Mismatch'],
    [[{ path: 'parts/p1', size_bytes: '4' }], 'Size Mismatch'],
    [[{ path: 'parts/p1', range: '5-' }], 'Unsatisfiable Range'],
    [[{ path: 'parts/none' }], '404 Not Found'],
    [[{ path: 'box/dlo' }], 'dynamic large object'],
    [[{ path: 'box/slo' }], 'the manifest itself'],
    [[{ path: 'parts/p1', size: 5 }], 'unexpected keys "size"'],
    [[{ path: 'parts' }], '/CONTAINER/OBJECT'],
    [[{ path: 'parts/p1', range: '3-1' }], 'FIRST-LAST'],
    [[{ path: 'parts/p1' }, { data: 'YQ' }], 'Index 1: "data" is not base64'],
    [[{ data: 'YQ==' }], 'must have a "path"'],
    [[], 'at least one segment'],
    [{}, 'must be a JSON array'],
  ])('is not replaced by %j', async (entries, message) => {
    const { status, body } = await anna.putStatic('box/slo', entries);
    expect([status, body.toString()]).toEqual([400, expect.stringContaining(message)]);
    expect(await anna.read('box/slo')).toBe(CONTENT);
  });

  it('limits the segments and the size of a manifest', async () => {
    expect((await anna.putStatic('box/x', Array(1001).fill(ENTRIES[0]))).status).toBe(413);
    expect((await anna.putStatic('box/x', [...ENTRIES, ...Array(9998).fill({ data: 'YQ==' })])).status).toBe(400);
    const chunked = { 'transfer-encoding': 'chunked' };
    expect(await anna.put('box/x?multipart-manifest=put', Buffer.alloc((8 << 20) + 1), chunked)).toBe(413);
  });

  it('refuses large manifests at the memory limit, and releases the memory of each request', async () => {
    const entries = [...ENTRIES, { data: btoa('x'.repeat(60_000)) }];
    await anna.putStatic('box/x', entries);
    await anna.read('box/x', { range: 'bytes=0-0' });
    const release = world.core.data.manifests.reserve('demo', 96 << 20);
    expect([await anna.read('box/x'), (await anna.putStatic('box/x', entries)).status]).toEqual([503, 503]);
    release();
    expect(await anna.read('box/x')).toHaveLength(60_012);
  });

  it('reports the result in the body with heartbeat=on', async () => {
    const put = async (entries: unknown) => {
      const { status, body } = await anna.putStatic('box/x', entries, { accept: 'application/json' }, '&heartbeat=on');
      return { status, ...JSON.parse(body.toString()) };
    };
    expect(await put(ENTRIES)).toMatchObject({ status: 202, 'Response Status': '201 Created', Etag: JOINT_ETAG });
    expect(await put([{ path: 'parts/none' }])).toMatchObject({
      'Response Status': '400 Bad Request',
      Errors: [['/parts/none', '404 Not Found']],
    });
  });

  it('stays one after POST, and cannot be dynamic too', async () => {
    expect(await anna.status('POST', 'box/slo', DYNAMIC)).toBe(400);
    expect((await anna.putStatic('box/slo', ENTRIES, DYNAMIC)).status).toBe(400);
    expect(await anna.status('POST', 'box/slo', { 'x-object-meta-colour': 'red' })).toBe(202);
    expect(await anna.read('box/slo')).toBe(CONTENT);
  });

  it('is deleted with its nested segments, and stays while one is denied', async () => {
    await anna.putStatic('box/x', MIXED);
    await setAcl('box', 'demo:carl', 'demo:carl');
    const remove = async (client: Client) =>
      JSON.parse((await client.request('DELETE', 'box/x?multipart-manifest=delete&format=json')).body.toString());
    expect(await remove(carl)).toMatchObject({ 'Number Deleted': 0, 'Response Status': '400 Bad Request' });
    expect(await anna.read('box/x')).toBe('aaXYabbbc');
    await anna.request('DELETE', 'parts/p2');
    expect(await remove(anna)).toMatchObject({ 'Number Deleted': 4, 'Number Not Found': 1, Errors: [] });
    expect([await anna.read('box'), await anna.read('parts')]).toEqual(['dlo\n', '']);
  });

  it('cannot be made of segments that its writer must not read', async () => {
    await setAcl('box', 'demo:carl', 'demo:carl');
    const { body } = await carl.putStatic('box/x', [{ path: 'parts/p1' }, { path: 'parts/none' }]);
    expect(body.toString()).toBe('Errors:\n/parts/p1, 403 Forbidden\n/parts/none, 403 Forbidden\n');
  });
});

describe('a copy of the content', () => {
  it('shares the blocks of large segments, has their MD5, and obeys the quota', async () => {
    const segments = [Buffer.alloc(1 << 20, 'x'), Buffer.alloc((1 << 20) + 1, 'y'), Buffer.from('z')];
    for (const [place, segment] of segments.entries()) await anna.put(`parts/p${place + 1}`, segment);
    const { usedBytes } = await world.blockStore.status();
    expect((await anna.request('COPY', 'box/dlo', { destination: 'box/copy' })).headers.etag).toBe(
      md5(Buffer.concat(segments)),
    );
    expect((await world.blockStore.status()).usedBytes).toBe(usedBytes);
    await anna.request('DELETE', 'parts/p1');
    expect(md5((await anna.request('GET', 'box/copy')).body)).toBe(md5(Buffer.concat(segments)));

    await anna.request('POST', 'box', { 'x-container-meta-quota-bytes': String(3 << 20) });
    expect(await anna.status('COPY', 'box/dlo', { destination: 'box/second' })).toBe(413);
    expect((await anna.putStatic('box/x', Array(4).fill({ path: 'parts/p2' }))).status).toBe(201);
  });
});

describe('a temporary URL', () => {
  const anonymous = clientWith({});
  function signed(method: string, path: string, key: string): string {
    const expires = clock.wallMs() / 1000 + 60;
    const signature = createHmac('sha256', key).update(`${method}\n${expires}\n/v1/AUTH_demo/${path}`).digest('hex');
    return `${path}?temp_url_sig=${signature}&temp_url_expires=${expires}`;
  }

  beforeEach(async () => {
    await anna.request('POST', '', { 'x-account-meta-temp-url-key': 'account' });
    for (const container of ['box', 'parts'])
      await anna.request('POST', container, { 'x-container-meta-temp-url-key': 'container' });
  });

  it('reaches the segments within the scope of its key', async () => {
    const read = (paths: string[], key: string) =>
      Promise.all(paths.map((path) => anonymous.read(signed('GET', path, key))));
    expect(await read(BOTH, 'account')).toEqual([CONTENT, CONTENT]);
    expect(await read(BOTH, 'container')).toEqual([401, 409]);
    await anna.put('parts/dlo', '', DYNAMIC);
    await anna.putStatic('parts/slo', ENTRIES);
    expect(await read(['parts/dlo', 'parts/slo'], 'container')).toEqual([CONTENT, CONTENT]);
  });

  it('cannot create a manifest, or delete segments', async () => {
    const [put, post, remove] = ['PUT', 'POST', 'DELETE'].map((method) => signed(method, 'box/slo', 'account'));
    const copying = (source: string) => anonymous.put(`${put}&multipart-manifest=get`, '', { 'x-copy-from': source });
    const statuses = [
      await anonymous.put(put!, '', DYNAMIC),
      await anonymous.put(`${put}&multipart-manifest=put`, JSON.stringify(ENTRIES)),
      await anonymous.status('POST', signed('POST', 'parts/p1', 'account'), DYNAMIC),
      await anonymous.status('POST', `${post}&update`, DYNAMIC),
      await anonymous.status('DELETE', `${remove}&multipart-manifest=delete`),
    ];
    expect(statuses).toEqual(statuses.map(() => 400));
    const copies = [await anonymous.put(put!, '', { 'x-copy-from': 'parts/p1', ...DYNAMIC }), await copying('box/dlo')];
    expect(copies).toEqual([403, 403]);
  });
});

describe("the rights of a manifest's writer", () => {
  async function readAsWriter(name: string): Promise<string> {
    const key = { account: 'demo', container: 'box', name };
    try {
      const object = await openLargeObjectAsWriter(world.core, key, (await world.objects.look(key)).object!);
      let content = '';
      for await (const chunk of object.read(0, object.bytes)) content += Buffer.from(chunk);
      return content;
    } catch (error) {
      if (error instanceof SegmentError) return 'denied';
      throw error;
    }
  }

  beforeEach(() => setAcl('box', 'demo:carl', 'demo:carl'));

  it('are those of the user who last chose the segments', async () => {
    await carl.request('POST', 'box/dlo', { ...DYNAMIC, 'x-object-meta-colour': 'red' });
    await carl.request('POST', 'box/slo', { 'x-object-meta-colour': 'red' });
    expect([await readAsWriter('dlo'), await readAsWriter('slo')]).toEqual([CONTENT, CONTENT]);
    await setAcl('parts', 'demo:carl');
    await carl.request('COPY', 'box/dlo?multipart-manifest=get', { destination: 'box/copy' });
    await carl.request('POST', 'box/dlo', { 'x-object-manifest': 'parts/p2' });
    await setAcl('parts', '');
    expect([await readAsWriter('dlo'), await readAsWriter('copy')]).toEqual(['denied', 'denied']);
  });

  it('pass to a user who moves the manifest', async () => {
    await setAcl('parts', 'demo:carl');
    await carl.put('box/moved', '', { 'x-move-from': '/box/slo' });
    await setAcl('parts', '');
    expect(await readAsWriter('moved')).toBe('denied');
  });

  it('end with the ACL, and with the user', async () => {
    await setAcl('parts', 'demo:carl');
    await carl.putStatic('box/x', ENTRIES);
    expect(await readAsWriter('x')).toBe(CONTENT);
    await setAcl('parts', '');
    expect(await readAsWriter('x')).toBe('denied');
    await setAcl('parts', '.r:*');
    users.remove('demo:carl');
    expect(await readAsWriter('x')).toBe('denied');
    await anna.request('COPY', 'box/x?multipart-manifest=get', { destination: 'box/x' });
    expect(await readAsWriter('x')).toBe(CONTENT);
  });
});
