/** What an `operator` token may do with objects: clone from its buckets, and publish snapshots in them. */
import { randomBytes } from 'node:crypto';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import type { Input } from '../../../src/api/handlers.ts';
import { type Principal, SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { ACCOUNT_LABEL, DOUBT_LABEL, silentLog } from '../../../src/base/index.ts';
import { Dispatcher } from '../../../src/gateway/admin/dispatch.ts';
import { JobTable } from '../../../src/gateway/admin/job-table.ts';
import { ROUTES } from '../../../src/gateway/admin/routes.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { holdSnapshot } from '../../../src/services/backups/snapshots.ts';
import { jobHandlers, jobMethods } from '../../../src/services/jobs/handlers.ts';
import { adminGate } from '../../../src/services/tokens/gate.ts';
import type { RequestHeaders } from '../../gateway/swift/client.ts';
import { settle } from '../../objects/support.ts';
import { type AccountCluster, newAccountCluster } from '../accounts/account-cluster.ts';

const FILE = '/glance/images/disk';
const DISK = 'boot'.repeat(128);
const FORBIDDEN = { code: 'forbidden' };

let cluster: AccountCluster;
let glance: RequestHeaders;

async function start(level?: number): Promise<void> {
  cluster = await newAccountCluster(level, { servesSnapshots: true });
  glance = await cluster.addUser('glance:store');
  for (const bucket of ['images', 'images2', 'private']) {
    await cluster.store(glance, { method: 'PUT', path: `glance/${bucket}` });
    await put(`${bucket}/disk`, DISK);
  }
}
beforeEach(() => start());

const put = (path: string, body: string, headers: RequestHeaders = {}) =>
  cluster.store(glance, { method: 'PUT', path: `glance/${path}`, body, headers });
const putStatic = (path: string, ...entries: object[]) =>
  put(`${path}?multipart-manifest=put`, JSON.stringify(entries));

type TokenFields = Partial<Input<'createToken'>['body']>;

/** Creates a token, and returns the caller that the real authenticator has admitted with it. */
async function admit(fields: TokenFields = {}): Promise<Principal> {
  const body = { name: 'cinder', role: 'operator', buckets: ['/glance/images'], ...fields } as const;
  const { token } = await cluster.admin.request('createToken', {
    body: { ...body, buckets: [...(body.buckets ?? [])] },
  });
  const { registry, clock } = cluster;
  const raft = { ...cluster.raft, unappliedCommands: () => [] };
  const { authenticator } = adminGate({ tokenFile: null, registry, raft, clock } as never);
  return (await authenticator.authenticate(token))!;
}

const operator = async (fields?: TokenFields) => localAdmin(cluster.handlers, undefined, await admit(fields)).request;
const suspend = (user = 'store') => cluster.finish(cluster.admin.request('suspendUser', { account: 'glance', user }));

const clone = (request: AdminRequest, body: Partial<Input<'cloneFile'>['body']> = {}) =>
  request('cloneFile', {
    query: { ifMissing: true },
    body: { file: FILE, name: randomBytes(4).toString('hex'), ...body },
  });

describe('cloning', () => {
  it('works only in the listed buckets, and discloses nothing about others', async () => {
    const request = await operator();
    expect(await clone(request, { account: null })).toMatchObject({ size: 512, account: null });
    await clone(cluster.admin.request, { file: '/glance/private/disk', name: 'existing' });
    for (const file of ['/glance/images2/disk', '/glance/private/absent', '/other/images/disk', '/glance/snapshots/x'])
      await expect(clone(request, { file })).rejects.toMatchObject(FORBIDDEN);
    await expect(clone(request, { file: '/glance/private/disk', name: 'existing' })).rejects.toMatchObject(FORBIDDEN);
    await expect(clone(await operator({ name: 'plain', buckets: [] }))).rejects.toMatchObject(FORBIDDEN);
  });

  it('gives no right to choose an account, or to set the labels of an admin', async () => {
    const request = await operator();
    for (const body of [
      { account: 'other' },
      { labels: { [ACCOUNT_LABEL]: 'other' } },
      { labels: { [DOUBT_LABEL]: '' } },
    ]) {
      await expect(clone(request, body)).rejects.toMatchObject(FORBIDDEN);
      for (const id of ['cloneSnapshot', 'cloneVolume'] as const)
        await expect(request(id, { name: 'any', body: { name: 'vm', ...body } })).rejects.toMatchObject(FORBIDDEN);
    }
  });

  it.each<[string, () => Promise<void>]>([
    ['dynamic segments', () => put('images/disk', '', { 'x-object-manifest': 'private/disk' })],
    ['static segments', () => putStatic('images/disk', { path: '/images2/disk' }, { path: '/private/disk' })],
    [
      'a nested manifest',
      async () => {
        await putStatic('private/nested', { path: '/images2/disk' }, { data: btoa(DISK) });
        await putStatic('images/disk', { path: '/private/nested' });
      },
    ],
  ])('needs the bucket of %s too, even if the disk has been laid out', async (_, upload) => {
    await upload();
    await clone(cluster.admin.request);
    const buckets = ['/glance/images', '/glance/images2'];
    await expect(clone(await operator({ buckets }))).rejects.toMatchObject({
      ...FORBIDDEN,
      message: expect.stringContaining('/glance/private'),
    });
    await clone(await operator({ name: 'wider', buckets: [...buckets, '/glance/private'] }));
  });

  it('never reaches the bucket `snapshots` through segments', async () => {
    await clone(cluster.admin.request, { name: 'vm', account: 'glance' });
    await cluster.snapshot('vm', 'monday');
    await put('images/disk', '', { 'x-object-manifest': 'snapshots/monday' });
    await clone(cluster.admin.request);
    await expect(clone(await operator())).rejects.toMatchObject(FORBIDDEN);
  });

  it('stops when the token is revoked while the image is being read', async () => {
    const request = await operator();
    const look = cluster.objects.look.bind(cluster.objects);
    vi.spyOn(cluster.objects, 'look').mockImplementationOnce(async (...query) => {
      await cluster.admin.request('removeToken', { name: 'cinder' });
      return look(...query);
    });
    await expect(clone(request, { name: 'vm' })).rejects.toMatchObject(FORBIDDEN);
    expect(cluster.registry.isTaken('vm')).toBe(false);
  });

  it('pauses while all admins of the account are suspended, or it has no user', async () => {
    const request = await operator();
    const closed = { ...FORBIDDEN, message: expect.stringContaining('is suspended or has no user') };
    await cluster.addUser('glance:second');
    await suspend();
    await clone(request);
    await suspend('second');
    await expect(clone(request)).rejects.toMatchObject(closed);
    await clone(cluster.admin.request);
    await cluster.admin.request('resumeUser', { account: 'glance', user: 'store' });
    await clone(request);
    for (const user of ['store', 'second'])
      await cluster.finish(cluster.admin.request('removeUser', { account: 'glance', user }));
    await expect(clone(request)).rejects.toMatchObject(closed);
  });

  it("lets an operator cancel an operator's job, but not an admin's", async () => {
    const { clock, registry, raft, calls } = cluster;
    const table = new JobTable({ node: 'n1', runId: '0123abcd', clock, log: silentLog });
    const dispatcher = new Dispatcher(cluster.handlers, table, () => [], silentLog);
    const nodes = { members: () => ['n1'], methods: () => jobMethods(table) };
    const jobs = jobHandlers(fakeClusterAccess({ clock, registry, propose: raft.propose, ...nodes }), table);
    const route = ROUTES.find(({ id }) => id === 'cloneFile')!;
    async function begin(principal: Principal, name: string) {
      const request = { params: {}, query: {}, body: { file: FILE, name }, headers: { prefer: 'respond-async' } };
      const reply = { request, raw: { once: vi.fn() }, status: () => ({ headers: vi.fn() }) };
      const { id } = (await dispatcher.serve(route, principal, request as never, reply as never)) as { id: string };
      return { id };
    }
    const principal = await admit();
    const { request } = localAdmin(jobs, undefined, principal);
    const releases = [calls.hold('mapDisk'), calls.hold('mapDisk')];
    const [ofAdmin, ofOperator] = [await begin(SOCKET_CLIENT, 'first'), await begin(principal, 'second')];
    await expect(cluster.finish(request('cancelJob', ofAdmin))).rejects.toMatchObject(FORBIDDEN);
    expect(await cluster.finish(request('cancelJob', ofOperator))).toMatchObject({ cancelledBy: 'cinder' });
    for (const release of releases) release();
    while (table.view(ofAdmin.id).state === 'running') await settle();
    expect(await request('jobInfo', ofAdmin)).toMatchObject({ state: 'done', role: 'admin', result: null });
  });

  it('ends when the account passes to another tenant', async () => {
    const request = await operator();
    expect(await request('whoAmI')).toMatchObject({ buckets: ['/glance/images'], endedBuckets: [], mayPublish: false });
    await cluster.finish(cluster.admin.request('removeUser', { account: 'glance', user: 'store' }));
    await cluster.finish(cluster.addUser('glance:next', { reuse: true }));
    await expect(clone(request)).rejects.toMatchObject({ ...FORBIDDEN, message: expect.stringContaining('has ended') });
    expect(await cluster.admin.request('listTokens')).toMatchObject([
      { buckets: [], endedBuckets: ['/glance/images'] },
    ]);
  });
});

it('refuses a list that could not work', async () => {
  const invalid: TokenFields[] = [
    { role: 'reader' },
    { buckets: [], mayPublish: true },
    ...['/glance/snapshots', 'glance/images', '/glance/images/disk', `/glance/${'x'.repeat(257)}`].map((path) => ({
      buckets: [path],
    })),
  ];
  for (const fields of invalid) await expect(operator(fields)).rejects.toMatchObject({ code: 'invalid-argument' });
  await expect(operator({ buckets: ['/future/images'] })).rejects.toMatchObject({ code: 'not-found' });
});

describe('publishing', () => {
  const publish = (request: AdminRequest, name = 'monday', file = '/glance/images/new', ifMissing = true) =>
    request('publishSnapshot', { name, query: { ifMissing }, body: { file } });
  async function addSnapshot(name: string, body: { size?: number; account?: string } = {}): Promise<void> {
    await cluster.admin.request('createVolume', { body: { name: `of-${name}`, size: 4096, ...body } });
    await cluster.snapshot(`of-${name}`, name);
  }
  const hiddenSnapshots = () =>
    cluster.registry.byIds(cluster.registry.indexes.byTrait.ids('hidden')).filter(({ kind }) => kind === 'snapshot');
  beforeEach(() => addSnapshot('monday'));

  it('creates an object that outlives the snapshot, is raw, and never replaces another', async () => {
    const request = await operator({ mayPublish: true });
    const published = await publish(request);
    expect(await publish(request)).toEqual(published);
    await addSnapshot('larger', { size: 8192 });
    for (const refused of [
      () => publish(request, 'monday', published.file, false),
      () => publish(request, 'larger'),
      () => publish(request, 'monday', FILE),
    ])
      await expect(refused()).rejects.toMatchObject({ code: 'exists' });
    await request('removeVolume', { name: 'monday', query: { permanent: true } });
    const { status, headers } = await cluster.request({ method: 'HEAD', path: published.file.slice(1) }, glance);
    expect([status, headers['etag']]).toEqual([200, expect.stringContaining(published.etag)]);
    expect(await clone(request, { file: published.file })).toMatchObject({ size: 4096 });
  });

  it('needs its own right, a listed bucket, and a snapshot of no other tenant', async () => {
    await expect(publish(await operator({ name: 'cloner' }))).rejects.toMatchObject(FORBIDDEN);
    const request = await operator({ mayPublish: true });
    await expect(publish(request, 'monday', '/glance/private/new')).rejects.toMatchObject(FORBIDDEN);
    await addSnapshot('foreign', { account: 'other' });
    await cluster.admin.request('labelVolume', { name: 'of-monday', body: { [ACCOUNT_LABEL]: 'other' } });
    for (const name of ['foreign', 'monday']) await expect(publish(request, name)).rejects.toMatchObject(FORBIDDEN);
    await publish(cluster.admin.request, 'foreign');
  });

  describe("a tenant's data without an account", () => {
    const cloneOf = (name: string) => cluster.admin.request('cloneSnapshot', { name, body: { name: 'copy' } });
    const setAccount = (name: string, account: string | null) =>
      cluster.admin.request('labelVolume', { name, body: { [ACCOUNT_LABEL]: account } });
    const remove = (name: string) => cluster.admin.request('removeVolume', { name, query: { permanent: true } });
    async function cloneBackupSnapshot(): Promise<void> {
      await addSnapshot('base', { account: 'other' });
      await holdSnapshot(cluster.access, cluster.registry.byName('base')!);
      await cloneOf('base');
      for (const name of ['base', 'of-base']) await remove(name);
    }
    async function restore(isStaged: boolean): Promise<void> {
      const { access, registry } = cluster;
      const importer = { node: 'n1', livenessEpoch: access.livenessEpoch()! };
      const fields = { name: 'copy', importer, createdAt: access.now() };
      const source = { snapshotId: registry.byName('monday')!.id };
      const { id } = await (isStaged
        ? access.propose({ type: 'stageVolume', ...fields, source, hasOrigin: true, image: null })
        : access.propose({ type: 'create', ...fields, sizeBytes: 4096, blockSizeBytes: 1 << 20, labels: {} }));
      // A replica of a standby stays hidden, and is cloned as it is.
      if (isStaged) return expect(registry.byId(id)).not.toHaveProperty('neverHadAccount');
      const unset = { labels: {}, accountId: null, limits: null, protected: false, restoredFrom: null, lostAt: null };
      const member = { ...unset, id, name: 'copy', access: [], createdAt: fields.createdAt };
      await access.propose({ type: 'publishVolumes', members: [member] });
    }

    it.each<[string, () => Promise<unknown>]>([
      ["a clone of a backup's snapshot, whose ancestors are gone", cloneBackupSnapshot],
      [
        'a clone of a snapshot from before its volume got an account',
        () => setAccount('of-monday', 'other').then(() => cloneOf('monday')),
      ],
      [
        'a volume that has lost its account',
        async () => {
          await cloneOf('monday');
          for (const account of ['other', null]) await setAccount('copy', account);
        },
      ],
      [
        'a clone for an account that has been purged',
        async () => {
          await cluster.addUser('other:anna');
          await cluster.admin.request('cloneSnapshot', { name: 'monday', body: { name: 'copy', account: 'other' } });
          await cluster.finish(cluster.admin.request('purgeAccount', { account: 'other', body: {} }));
        },
      ],
      [
        "a clone of another account's object",
        async () => {
          const path = 'other/private';
          const upload = { method: 'PUT', path: `${path}/disk`, body: DISK };
          await cluster.store(await cluster.addUser('other:anna'), { method: 'PUT', path }, upload);
          const request = await operator({ name: 'cloner', buckets: [`/${path}`] });
          await clone(request, { file: `/${upload.path}`, name: 'copy', account: null });
        },
      ],
      [
        'a clone of the hidden snapshot of an object',
        async () => {
          await addSnapshot('foreign', { account: 'other' });
          await publish(cluster.admin.request, 'foreign', '/glance/private/new');
          const fields = { name: 'copy', sizeBytes: null, createdAt: cluster.access.now() };
          const snapshotId = hiddenSnapshots()[0]!.id;
          await cluster.access.propose({ type: 'clone', snapshotId, ...fields });
        },
      ],
      ['a restored volume', () => restore(false)],
    ])('needs an admin in %s', async (_, createCopy) => {
      await createCopy();
      await cluster.snapshot('copy', 'leak');
      await expect(publish(await operator({ mayPublish: true }), 'leak')).rejects.toMatchObject(FORBIDDEN);
      await publish(cluster.admin.request, 'leak');
    });

    it('needs an admin in a clone that was stored at level 6', async () => {
      await start(6);
      await cloneBackupSnapshot();
      await cluster.snapshot('copy', 'leak');
      const node = { name: 'n1', peerId: 'peer', controlAddresses: [], dataAddresses: [] };
      await cluster.access.propose({ type: 'startNode', ...node, version: versionOf(7) });
      await cluster.access.propose({ type: 'raiseLevel', level: 7 });
      await expect(publish(await operator({ mayPublish: true }), 'leak')).rejects.toMatchObject(FORBIDDEN);
    });

    it('may be in a staged volume', () => restore(true));
  });

  it("accepts clones of its account's images and of volumes that never had an account, and its account's", async () => {
    const request = await operator({ mayPublish: true });
    await clone(request, { name: 'first', account: null });
    await cluster.snapshot('first', 'tuesday');
    await request('cloneSnapshot', { name: 'tuesday', body: { name: 'second', labels: { a: 'b' } } });
    await cluster.snapshot('second', 'wednesday');
    await addSnapshot('own', { account: 'glance' });
    for (const name of ['tuesday', 'wednesday', 'own']) await publish(request, name, `/glance/images/${name}`);
  });

  it('reports its success to a retry that follows the removal of its token', async () => {
    const request = await operator({ mayPublish: true });
    const copySnapshot = cluster.objects.copySnapshot.bind(cluster.objects);
    vi.spyOn(cluster.objects, 'copySnapshot').mockImplementationOnce(async (copy) => {
      await copySnapshot(copy);
      await cluster.admin.request('removeToken', { name: 'cinder' });
      return copySnapshot(copy);
    });
    await publish(request);
    expect(hiddenSnapshots()).toHaveLength(1);
  });

  describe.each(['look', 'copySnapshot'])('while it waits for the call %s', (call) => {
    const removeToken = () => cluster.admin.request('removeToken', { name: 'cinder' });
    it.each<[string, () => Promise<unknown>, TokenFields?]>([
      ['its token is removed', removeToken],
      ["an admin's token is removed", removeToken, { role: 'admin', buckets: [], mayPublish: false }],
      ['its token is replaced', () => removeToken().then(() => admit({ mayPublish: true }))],
      ['its token expires', async () => cluster.clock.advance(61_000), { expiresInMs: 60_000 }],
      ['its account is suspended', () => suspend()],
      [
        'its account passes to another tenant',
        async () => {
          await cluster.finish(cluster.admin.request('purgeAccount', { account: 'glance', body: {} }));
          await cluster.store(await cluster.addUser('glance:next'), { method: 'PUT', path: 'glance/images' });
        },
      ],
      [
        'the volume gets an account',
        () => cluster.admin.request('labelVolume', { name: 'of-monday', body: { [ACCOUNT_LABEL]: 'other' } }),
      ],
    ])('stops if %s', async (_, change, fields) => {
      const { calls } = cluster;
      const request = await operator({ mayPublish: true, ...fields });
      const [before, release] = [calls.count(call), calls.hold(call)];
      const publishing = publish(request);
      while (calls.count(call) === before) await settle();
      await change();
      release();
      await expect(publishing).rejects.toMatchObject(FORBIDDEN);
      expect((await cluster.files('look', { account: 'glance', container: 'images', name: 'new' })).object).toBeNull();
      expect(hiddenSnapshots()).toEqual([]);
    });
  });

  it('gives a clone the segments, not the snapshot, once the object has become a manifest', async () => {
    const { request } = cluster.admin;
    const { file } = await publish(request);
    const post = (headers: RequestHeaders) => cluster.store(glance, { method: 'POST', path: file.slice(1), headers });
    await post({ 'x-object-manifest': 'images2/disk' });
    expect(await clone(request, { file })).toMatchObject({ size: DISK.length });
    await post({});
    expect(await clone(request, { file })).toMatchObject({ size: 4096 });
  });

  it("cannot publish a snapshot without an account after its volume's removal", async () => {
    const request = await operator({ mayPublish: true });
    await cluster.admin.request('labelVolume', { name: 'of-monday', body: { [ACCOUNT_LABEL]: 'other' } });
    await request('removeVolume', { name: 'of-monday', query: { permanent: true } });
    await expect(publish(request)).rejects.toMatchObject(FORBIDDEN);
    await publish(cluster.admin.request);
  });

  it('refuses a volume, a missing bucket, an invalid name and an exceeded quota', async () => {
    const { request } = cluster.admin;
    await expect(publish(request, 'of-monday')).rejects.toMatchObject({ code: 'invalid-argument' });
    for (const bucket of ['absent', 'snapshots'])
      await expect(publish(request, 'monday', `/glance/${bucket}/new`)).rejects.toMatchObject({ code: 'not-found' });
    for (const name of ['a\0b', 'x'.repeat(1025)])
      await expect(publish(request, 'monday', `/glance/images/${name}`)).rejects.toMatchObject({
        code: 'invalid-argument',
      });
    await request('setQuota', { account: 'glance', body: { bytes: 4096 } });
    await expect(publish(request)).rejects.toMatchObject({ code: 'no-space' });
  });
});
