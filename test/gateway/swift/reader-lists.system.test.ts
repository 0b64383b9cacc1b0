/** `GET ?readers`, compared with what real requests may do. */
import { expect, it } from 'vitest';
import {
  describeLimits,
  type ListedReader,
  type OpenPathPage,
  Prng,
  type ReaderList,
  readersBeyond,
} from '../../../src/base/index.ts';
import { newAccountCluster } from '../../services/accounts/account-cluster.ts';
import { allow, deny, raw, setPolicy, store, USERS } from '../s3/access.ts';
import { s3World } from '../s3/world.ts';
import { send } from './client.ts';

const BUCKET = { account: 'demo', container: 'bucket' };

async function startWorld() {
  const world = await s3World();
  const get = async <Body>(path: string) =>
    JSON.parse(String((await world.viaSwift({ method: 'GET', path })).body)) as Body;
  return {
    ...world,
    get,
    post: (path: string, headers: Record<string, string>) =>
      world.viaSwift({ method: 'POST', path: `demo${path}?update`, headers }),
    readersOf: async (name: string) => (await get<ReaderList>(`demo/bucket?readers=${name}`)).readers,
    async pages(path = 'demo?readers'): Promise<OpenPathPage[]> {
      const pages = [await get<OpenPathPage>(path)];
      while (pages.at(-1)!.next !== null) pages.push(await get(`${path}&marker=${pages.at(-1)!.next}`));
      return pages;
    },
  };
}

/** `user` is null for an anonymous client. */
function admits({ kind, name, limits = [] }: ListedReader, user: string | null, isAdmin: boolean): boolean {
  const [account, own] = user?.split(':') ?? [];
  if (limits.some((limit) => limit.kind !== 'except' || limit.names.some((each) => each === user || each === account)))
    return false;
  const names = { user, account, 'user-name': own, admins: isAdmin ? account : null, users: user && '', anyone: '' };
  return kind in names && names[kind as keyof typeof names] === name;
}

it.each([1, 2, 3, 4])('agrees with real requests under random settings of seed %i', async (seed) => {
  const world = await startWorld();
  const { post, users, swift, objects } = world;
  const prng = new Prng(seed);
  const pick = <Item>(...items: Item[]) => items[prng.below(items.length)]!;
  const names = ['docs/a', 'docs/hr/b', 'top'];
  const clients = new Map<string | null, object>([[null, {}]]);
  for (const user of ['demo:dora', 'other:eve']) clients.set(user, await users.add(user, 'member'));
  for (const user of ['other:fred', 'third:eve']) clients.set(user, await users.add(user, 'owner'));
  const person = () => pick('other', 'other:eve', 'demo:dora', 'third');
  const statement = () =>
    pick(allow, deny)(
      pick('*', 'other', 'arn:aws:iam::other:user/eve', 'arn:aws:iam::demo:user/dora', 'third'),
      pick('GetObject', 'GetObject', 'PutObject', 'DeleteObject'),
      pick('bucket/*', 'bucket/docs/*', 'bucket/docs/hr/*', 'bucket/t?p'),
      pick(undefined, undefined, { StringEquals: { 's3:ExistingObjectTag/k': 'v' } }),
    );
  for (let round = 0; round < 12; round++) {
    await raw(world, 'anna', 'DELETE /bucket?policy');
    await store(world, ...names);
    await post('', { 'x-account-group-crew': `${person()},${person()}` });
    const [path, entry] = [pick('docs', 'docs/hr/', ...names), pick(person(), '*', '.none', 'AUTH_demo:crew')];
    await post(`/bucket/${path}`, { 'x-object-sharing': `${pick('read', 'write')}=${entry}` });
    await post(`/bucket/${pick('docs', 'docs/hr/')}`, { 'x-object-public': pick('folder', 'false') });
    const acl = () => pick('', '', '', person(), '*:eve', '*:*', 'other:*');
    await post('/bucket', {
      'x-container-read': pick(acl(), acl(), '.r:*,.rlistings', '.r:*,.r:-*', '.r:example.org'),
      'x-container-write': acl(),
    });
    const canned = pick('', '', 'public-read-write', 'authenticated-read');
    await objects.changeContainer({ ...BUCKET, headers: { 'x-container-canned-acl': canned }, mayCreate: false });
    const change = pick({ isPublic: true as const }, { tags: [{ key: 'k', value: 'v' }] });
    await objects.changeAttributes({ ...BUCKET, name: pick(...names), change });
    const links = await world.get<{ name: string; x_object_public: string }[]>('demo/bucket?public&format=json');
    await setPolicy(world, statement(), statement(), statement());
    for (const name of names) {
      const readers = await world.readersOf(name);
      for (const { name: folder, x_object_public: url } of links.filter((link) => name.startsWith(link.name))) {
        const token = url.split('/').at(-1)!;
        const request = { method: 'GET', url: `/v1/public/${token}/${name.slice(folder.length).replace(/^\//, '')}` };
        const { status } = await swift.handle({ ...request, origin: '', headers: {} } as never);
        expect(
          readers.some((reader) => reader.name === token),
          `${round} ${name}`,
        ).toBe(status === 200);
      }
      for (const [user, headers] of clients) {
        const isAdmin = user === 'other:fred' || user === 'third:eve';
        // The unmet conditions keep the object as it is.
        const requests = {
          read: { method: 'HEAD', path: `demo/bucket/${name}` },
          write: { method: 'PUT', path: `demo/bucket/${name}`, body: '', headers: { 'if-match': 'other' } },
          delete: { method: 'DELETE', path: `demo/bucket/${name}`, headers: { 'if-match': 'other' } },
        };
        for (const [right, request] of Object.entries(requests)) {
          const { status } = await send(swift, request, headers as never);
          const isListed = readers.some((each) => each.rights.includes(right as 'read') && admits(each, user, isAdmin));
          expect(isListed, `${round} ${user} ${right} ${name} ${JSON.stringify(readers)}`).toBe(
            ![401, 403].includes(status),
          );
        }
      }
    }
  }
});

it('shows what depends on the request, and takes none of it for certain', async () => {
  const world = await startWorld();
  const office = { IpAddress: { 'aws:SourceIp': '10.0.0.0/8' } };
  await world.post('/bucket/docs/', { 'x-object-sharing': 'read=other' });
  await setPolicy(
    world,
    allow('*', 'GetObject', 'bucket/pub/*', office),
    deny('other', 'GetObject', 'bucket/docs/hr/*'),
  );
  const [docs, published] = [await world.readersOf('docs/'), await world.readersOf('pub/a')];
  expect([docs, published]).toMatchObject([
    [{ kind: 'admins', name: 'other', limits: [{ kind: 'names', effect: 'Deny', patterns: ['bucket/docs/hr/*'] }] }],
    [{ kind: 'anyone', cause: 'policy', limits: [{ kind: 'condition', keys: ['aws:SourceIp'] }] }],
  ]);
  expect(await world.get('demo/bucket?readers=docs/hr/')).toMatchObject({
    readers: [],
    denied: [{ name: 'other' }],
    sharedBy: 'docs/',
  });
  const shared = await world.readersOf('docs/a');
  expect([readersBeyond(shared, published), readersBeyond(docs, shared)]).toEqual([shared, []]);
});

it('does not take a Deny for some users as one for all', async () => {
  const world = await startWorld();
  const gone = 'arn:aws:iam::gone:user/eve';
  await setPolicy(
    world,
    allow('*', 'GetObject'),
    ...['other', gone].map((each) => deny(each, 'GetObject', 'bucket/hr/*')),
  );
  expect((await world.readersOf('')).map(describeLimits)).toEqual([' (except bucket/hr/* for other)']);
});

it('applies the Deny of an account to its users, and to its own links and temporary URLs', async () => {
  const world = await startWorld();
  await store(world, 'a');
  await world.post('/bucket', { 'x-container-meta-temp-url-key': 'secret' });
  await world.post('/bucket/a', { 'x-object-sharing': 'read=other:bob', 'x-object-public': 'true' });
  const viewers = async () => (await world.readersOf('a')).map(({ kind, rights }) => rights[0] === 'read' && kind);
  await setPolicy(world, deny('other', 'GetObject'));
  expect(await viewers()).toEqual(['link', 'temporary-url']);
  await setPolicy(world, deny('demo', 'GetObject'));
  expect(await viewers()).toEqual(['user', false]);
});

it('does not promise the content of a large object', async () => {
  const { viaSwift, post, readersOf } = await startWorld();
  await viaSwift({ method: 'PUT', path: 'demo/bucket/big', body: '', headers: { 'x-object-manifest': 'parts/big/' } });
  await post('/bucket/big', { 'x-object-sharing': 'write=other' });
  expect((await readersOf('big')).map(({ rights, limits }) => [rights, limits])).toEqual([
    [['read'], [{ kind: 'segments' }]],
    [['write', 'delete'], undefined],
  ]);
});

it('lists a Keystone project that has no account yet, but no other unknown name', async () => {
  const { post, readersOf } = await startWorld();
  const project = 'a1'.repeat(16);
  await post('/bucket', { 'x-container-read': `gone,${project}` });
  expect((await readersOf('a')).map(({ name }) => name)).toEqual([project]);
});

it('keeps suspended readers, and marks them', async () => {
  const { addUser, store, admin, finish, request } = await newAccountCluster();
  const anna = await addUser('demo:anna');
  for (const user of ['demo:ben', 'other:bob', 'third:tom']) await addUser(user);
  const headers = { 'x-container-read': 'other,other:bob,third', 'x-container-meta-temp-url-key': 'secret' };
  await store(anna, { method: 'PUT', path: 'demo/box', headers });
  for (const [account, user] of [
    ['demo', 'ben'],
    ['other', 'bob'],
  ] as const)
    await finish(admin.request('suspendUser', { account, user }));
  const { readers }: ReaderList = JSON.parse(
    String((await request({ method: 'GET', path: 'demo/box?readers=a' }, anna)).body),
  );
  expect(readers.map(({ name, limits }) => `${name} ${limits?.[0]?.kind}`)).toEqual([
    'other suspended',
    'other:bob suspended',
    'third undefined',
    'demo/box suspended',
  ]);
});

it('counts all users of an account before level 8', async () => {
  const world = await startWorld();
  const user = world.users.user.bind(world.users);
  world.users.user = async (...name) => user(...name).then((found) => found && { ...found, level: 7 });
  await world.post('/bucket/docs/', { 'x-object-sharing': 'read=other' });
  expect(await world.readersOf('docs/a')).toMatchObject([{ kind: 'account', name: 'other' }]);
});

it("answers only an admin's unrestricted key, and obeys a Deny", async () => {
  const world = await startWorld();
  const { token } = await world.users.addKey('demo:anna', 'reader', { isReadOnly: true });
  for (const name of ['docs/', 'hr/'])
    await world.post(`/bucket/${name}`, { 'x-object-sharing': 'write=other,demo:carl' });
  await setPolicy(world, allow('*', '*'), deny(USERS.anna, 'GetObjectAcl', 'bucket/hr/*'));
  for (const path of ['demo?readers', 'demo/bucket?readers=docs/', 'demo/bucket?readers&below']) {
    const request = { method: 'GET', path };
    const responses = [
      world.viaSwift(request, 'bob'),
      world.viaSwift(request, 'carl'),
      send(world.swift, request, token),
      send(world.swift, request),
    ];
    expect(
      (await Promise.all(responses)).map(({ status }) => status),
      path,
    ).toEqual([403, 403, 403, 401]);
  }
  expect((await world.viaSwift({ method: 'GET', path: 'demo/bucket?readers=hr/a' })).status).toBe(403);
  const pages = await world.pages();
  expect(pages.flatMap(({ paths }) => paths.map(({ name }) => name))).toEqual(['', 'docs/']);
  expect(pages.flatMap(({ unlisted }) => unlisted)).toEqual([expect.stringContaining('bucket bucket')]);
});

it('lists many buckets and shares in pages, and lets no marker reach another account', async () => {
  const world = await startWorld();
  const names = Array.from({ length: 60 }, (_, place) => `b${100 + place}`);
  for (const name of names)
    await world.viaSwift({ method: 'PUT', path: `demo/${name}`, headers: { 'x-container-read': 'other' } });
  const paths = Array.from({ length: 205 }, (_, place) => `p${100 + place}/`);
  for (const path of paths) await world.post(`/bucket/${path}`, { 'x-object-sharing': 'read=other' });
  const pages = await world.pages();
  expect(pages.length).toBeGreaterThan(2);
  expect(pages.flatMap((page) => page.paths.map(({ bucket, name }) => name || bucket))).toEqual([...names, ...paths]);
  expect((await world.pages('demo/bucket?readers=p1&below')).flatMap((page) => page.paths)).toHaveLength(100);

  await world.users.add('a:admin', 'owner').then(async (admin) => {
    for (const path of ['a/box', 'a/box/x']) await send(world.swift, { method: 'PUT', path, body: '' }, admin);
  });
  await world.objects.changeAttributes({ account: 'a', container: 'box', name: 'x', change: { isPublic: true } });
  const marker = (position: object) => Buffer.from(JSON.stringify(position)).toString('base64url');
  expect(await world.get(`demo?readers&marker=${marker({ isOld: false, key: 'AA==', pages: 0 })}`)).toMatchObject({
    paths: [],
  });
  for (const text of ['x', marker({ bucket: 'a\0', name: null })])
    expect((await world.viaSwift({ method: 'GET', path: `demo?readers&marker=${text}` })).status).toBe(400);
});
