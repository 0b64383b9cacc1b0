/** Removed accounts, purges, usage and keys, through the admin handlers and the object gateway. */
import { createHmac } from 'node:crypto';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ACCOUNT_LABEL, USERS_LOST_LABEL } from '../../../src/base/index.ts';
import { REVOCATION_MS } from '../../../src/objects/auth/authentication.ts';
import { ExpirySweep } from '../../../src/objects/index/expiry-sweep.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../../src/registry/index.ts';
import type { Request, RequestHeaders } from '../../gateway/swift/client.ts';
import { settle } from '../../objects/support.ts';
import { type AccountCluster, newAccountCluster } from './account-cluster.ts';

const REPORT = 'demo/box/report';
const SHARED = {
  'x-container-read': '.r:*,.rlistings',
  'x-container-write': 'other',
  'x-container-meta-temp-url-key-2': 'container key',
};
const ACCOUNT_METADATA: Request = {
  method: 'POST',
  path: 'demo',
  headers: { 'x-account-meta-temp-url-key': 'account key', 'x-account-meta-note': 'kept' },
};

let cluster: AccountCluster;
let anna: RequestHeaders;

async function start(): Promise<void> {
  cluster = await newAccountCluster();
  anna = await cluster.addUser('demo:anna');
}

const fill = () =>
  cluster.store(
    anna,
    ACCOUNT_METADATA,
    { method: 'PUT', path: 'demo/box', headers: SHARED },
    { method: 'PUT', path: REPORT, body: 'secret' },
  );
const statusOf = async (request: Request, credentials?: RequestHeaders) =>
  (await cluster.request(request, credentials)).status;

async function removeAnna(): Promise<void> {
  await cluster.finish(cluster.admin.request('removeUser', { account: 'demo', user: 'anna' }));
  cluster.clock.advance(REVOCATION_MS);
}

function temporaryUrl(method: string, key: string): Request {
  const expires = Math.floor(cluster.clock.wallMs() / 1000) + 60;
  const signature = createHmac('sha256', key).update(`${method}\n${expires}\n/v1/AUTH_${REPORT}`).digest('hex');
  return {
    method,
    path: `${REPORT}?temp_url_expires=${expires}&temp_url_sig=${signature}`,
    ...(method === 'PUT' && { body: 'secret' }),
  };
}

/** Runs all steps, and returns their results. */
async function purge(account = 'demo') {
  const steps = [await cluster.finish(cluster.admin.request('purgeAccount', { account, body: { resume: false } }))];
  while (!steps.at(-1)!.done)
    steps.push(await cluster.finish(cluster.admin.request('purgeAccount', { account, body: { resume: true } })));
  return steps;
}

describe('an account whose last user is removed', () => {
  beforeEach(() => start());

  it('serves only operators', async () => {
    const [bob, root] = [await cluster.addUser('other:bob'), await cluster.addUser('ops:root', { operator: true })];
    await fill();
    await cluster.store(bob, { method: 'PUT', path: 'other/mine' });
    const statuses = async () => [
      await statusOf({ method: 'GET', path: REPORT }),
      await statusOf({ method: 'GET', path: 'demo/box' }),
      await statusOf(temporaryUrl('GET', 'account key')),
      await statusOf(temporaryUrl('PUT', 'container key')),
      await statusOf({ method: 'GET', path: REPORT }, anna),
      await statusOf({ method: 'PUT', path: 'demo/box/new', body: 'x' }, bob),
      await statusOf(
        {
          method: 'PUT',
          path: 'other/mine/copy',
          headers: { 'x-copy-from': 'box/report', 'x-copy-from-account': 'AUTH_demo' },
          body: '',
        },
        bob,
      ),
      await statusOf({ method: 'GET', path: REPORT }, root),
    ];
    await cluster.addUser('demo:carl');
    await cluster.finish(cluster.admin.request('removeUser', { account: 'demo', user: 'carl' }));
    expect(await statuses()).toEqual([200, 200, 200, 201, 200, 201, 201, 200]);
    await removeAnna();
    expect(await statuses()).toEqual([401, 401, 401, 401, 401, 403, 403, 200]);
  });

  it.each([
    ['1 object, 1 container, metadata', fill],
    ['1 container', () => cluster.store(anna, { method: 'PUT', path: 'demo/box' })],
    ['metadata', () => cluster.store(anna, ACCOUNT_METADATA)],
    ['1 volume', () => cluster.admin.request('createVolume', { body: { name: 'vm', size: 512, account: 'demo' } })],
  ])('and that has %s gets a user only with reuse', async (remains, prepare) => {
    await prepare();
    await removeAnna();
    const message = `account 'demo' has no user, but still has ${remains}`;
    await expect(cluster.addUser('demo:new')).rejects.toMatchObject({
      code: 'exists',
      message,
      hint: expect.stringContaining('--reuse'),
    });
    expect(cluster.registry.users()).toEqual([]);
    await cluster.addUser('demo:new', { reuse: true });
  });

  it('and that has nothing left gets a user without reuse', async () => {
    await cluster.store(anna, { method: 'PUT', path: 'demo/box' }, { method: 'DELETE', path: 'demo/box' });
    await removeAnna();
    expect(await statusOf({ method: 'HEAD', path: 'demo' }, await cluster.addUser('demo:new'))).toBe(204);
  });

  it('gets no user while the object index is unavailable', async () => {
    await removeAnna();
    cluster.calls.fail('look');
    await expect(cluster.addUser('demo:new')).rejects.toMatchObject({ code: 'io-error' });
  });

  it('keeps objects and metadata when it is reused, but not its temporary URLs', async () => {
    await fill();
    await removeAnna();
    const heir = await cluster.addUser('demo:new', { reuse: true });
    expect(String((await cluster.request({ method: 'GET', path: REPORT }, heir)).body)).toBe('secret');
    expect((await cluster.request({ method: 'HEAD', path: 'demo' }, heir)).headers['x-account-meta-note']).toBe('kept');
    expect([
      await statusOf(temporaryUrl('PUT', 'account key')),
      await statusOf(temporaryUrl('PUT', 'container key')),
    ]).toEqual([401, 401]);
  });

  it.each([
    ['token', true, 401],
    ['temporary URL', true, 401],
    ['token', false, 201],
    ['temporary URL', false, 201],
  ])(
    'an upload by %s that outlasts its credentials, with a new holder of the name: %s',
    async (kind, isReplaced, status) => {
      await fill();
      const rest = Promise.withResolvers<void>();
      async function* body() {
        yield Buffer.from('la');
        await rest.promise;
        yield Buffer.from('te');
      }
      const [path, credentials] = kind === 'token' ? [REPORT, anna] : [temporaryUrl('PUT', 'account key').path, {}];
      const upload = cluster.swift.handle({
        method: 'PUT',
        url: `/v1/AUTH_${path}`,
        origin: '',
        headers: { ...credentials, 'content-length': '4' },
        body: body(),
      });
      await settle();
      cluster.clock.advance(25 * 3_600_000);
      if (isReplaced) await purge();
      const user = await cluster.addUser('demo:new');
      await cluster.store(user, { method: 'PUT', path: 'demo/box' });
      rest.resolve();
      expect([(await upload).status, await statusOf({ method: 'HEAD', path: REPORT }, user)]).toEqual([
        status,
        isReplaced ? 404 : 200,
      ]);
    },
  );
});

describe('an account with objects and volumes', () => {
  beforeEach(async () => {
    await start();
    await fill();
    await cluster.admin.request('createVolume', {
      body: { name: 'vm', size: 512, account: 'demo', labels: { tier: 'fast' } },
    });
    await cluster.snapshot('vm', 'monday');
  });

  const claimant = () => cluster.objects.findBucket({ bucket: 'box', account: null });

  async function expectPurged(): Promise<void> {
    expect([...cluster.registry.volumes()].map(({ name, labels }) => [name, labels[ACCOUNT_LABEL]])).toEqual([
      ['monday', undefined],
      ['vm', undefined],
    ]);
    const { account } = await cluster.objects.look({ account: 'demo', container: null, name: null });
    expect([account?.containers, account?.objects, account?.headers]).toEqual([0, 0, {}]);
    expect(await claimant()).toBeNull();
    expect(cluster.registry.users().filter(({ account }) => account === 'demo')).toEqual([]);
  }

  it('a purge deletes users, objects and metadata in bounded steps, and keeps volumes and other accounts', async () => {
    await cluster.store(anna, { method: 'POST', path: 'demo/box', headers: SHARED });
    expect(await claimant()).toBe('demo');
    const bob = await cluster.addUser('demo2:bob');
    await cluster.store(
      bob,
      { method: 'PUT', path: 'demo2/box' },
      { method: 'PUT', path: 'demo2/box/report', body: 'x' },
    );
    await cluster.store(anna, { method: 'PUT', path: 'demo/many' }, { method: 'PUT', path: 'demo/void' });
    await cluster.store(
      anna,
      ...Array.from({ length: 520 }, (_, index) => ({ method: 'PUT', path: `demo/many/${index}`, body: '' })),
    );
    expect(await purge()).toEqual([
      { account: 'demo', users: 1, volumes: 2, containers: 1, objects: 498, bytes: 6, remainingBytes: 0, done: false },
      { account: 'demo', users: 0, volumes: 0, containers: 2, objects: 23, bytes: 0, remainingBytes: 0, done: true },
    ]);
    await expectPurged();
    expect(cluster.registry.byName('vm')?.labels).toEqual({ tier: 'fast' });
    expect(await statusOf({ method: 'GET', path: 'demo2/box/report' }, bob)).toBe(200);
    expect(await statusOf({ method: 'PUT', path: 'demo/late' }, anna)).toBe(401);
    expect(await purge()).toMatchObject([{ objects: 0, done: true }]);
    await cluster.addUser('demo:new');
  });

  it.each(['label', 'look', 'objects', 'removeAll', 'changeAccount'])(
    'a purge that fails in %s keeps the name reserved, and can be repeated',
    async (call) => {
      cluster.calls.fail(call);
      await expect(purge()).rejects.toMatchObject({ code: 'io-error' });
      await expect(cluster.addUser('demo:new')).rejects.toMatchObject({ code: 'exists' });
      await purge();
      await expectPurged();
    },
  );

  it('a purge refuses the name of a user, and stops when the account is reused', async () => {
    await expect(purge('anna')).rejects.toMatchObject({ code: 'not-found' });
    await expect(
      cluster.admin.request('purgeAccount', { account: 'demo', body: { resume: true } }),
    ).rejects.toMatchObject({ code: 'conflict' });
    const firstStep = cluster.admin.request('purgeAccount', { account: 'demo', body: { resume: false } });
    await settle();
    const heir = await cluster.addUser('demo:new', { reuse: true });
    await expect(cluster.finish(firstStep)).rejects.toMatchObject({ code: 'conflict' });
    expect(await statusOf({ method: 'HEAD', path: REPORT }, heir)).toBe(200);
  });

  it('a purge waits for an index owner that leaves an expired object to its sweep, but times out', async () => {
    const sweepContainer = vi.spyOn(ExpirySweep.prototype, 'sweepContainer').mockResolvedValue();
    onTestFinished(() => sweepContainer.mockRestore());
    await cluster.store(anna, { method: 'PUT', path: 'demo/box/brief', headers: { 'x-delete-after': '1' }, body: 'x' });
    await expect(purge()).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('1 object, 1 container'),
    });
    await cluster.objects.sweep(10, 0);
    await purge();
    await expectPurged();
  });

  it('the list of accounts shows their usage, or null while the object index fails or stalls', async () => {
    await cluster.addUser('idle:bob');
    await removeAnna();
    expect(await cluster.admin.request('listAccounts')).toMatchObject([
      { account: 'demo', users: 0, volumes: 2, containers: 1, objects: 1, bytes: 6, unpackedBytes: 0 },
      { account: 'idle', users: 1, volumes: 0, containers: 0, objects: 0, bytes: 0, unpackedBytes: 0 },
    ]);
    const call = 'accountUsage';
    const unknown = [
      { account: 'demo', volumes: 2, bytes: null },
      { account: 'idle', users: 1, bytes: null },
    ];
    cluster.calls.fail(call);
    expect(await cluster.admin.request('listAccounts')).toMatchObject(unknown);
    cluster.calls.hold(call);
    expect(await cluster.finish(cluster.admin.request('listAccounts'))).toMatchObject(unknown);
    const sent = cluster.calls.count(call);
    expect(await cluster.finish(cluster.admin.request('listAccounts'))).toMatchObject(unknown);
    expect(cluster.calls.count(call)).toBe(sent);
  });

  it('only a generated key gets a fast hash', async () => {
    await cluster.addUser('demo:chosen', { key: 'a\tkey for Zoë' });
    expect(cluster.registry.users().map(({ keyHash }) => keyHash.split(':')[0])).toEqual(['sha256', 'scrypt']);
  });
});

it('the list of accounts includes those that have only objects, page by page', async () => {
  await start();
  for (const account of ['a', 'a.b', 'b'])
    await cluster.objects.changeContainer({ account, container: 'box', headers: {}, mayCreate: true });
  cluster.table.sliceEntries = 2;
  expect((await cluster.admin.request('listAccounts')).map(({ account }) => account)).toEqual([
    'a',
    'a.b',
    'b',
    'demo',
  ]);
});

it.each(['two\nlines', 'return\r', 'nul\0', 'del\x7f', ' leading', 'trailing\t', 'next\u0085line'])(
  'the key %j, which HTTP cannot carry, is refused',
  async (key) => {
    await start();
    await expect(cluster.addUser('demo:bob', { key })).rejects.toMatchObject({ code: 'invalid-argument' });
    await expect(
      cluster.admin.request('changeKey', { account: 'demo', user: 'anna', body: { key } }),
    ).rejects.toMatchObject({
      code: 'invalid-argument',
    });
  },
);

describe('after a recovery that has lost users', () => {
  /** The account has objects and no user. The recovered state is from `offsetMs` after its creation. */
  async function loseUsers(offsetMs: number): Promise<void> {
    await start();
    const since = new Date(cluster.clock.wallMs() + offsetMs).toISOString();
    await fill();
    await removeAnna();
    const command = { type: 'label', id: cluster.registry.table()!.id, labels: { [USERS_LOST_LABEL]: since } } as const;
    cluster.registry.apply(encodeCommand(command), 0, 1);
  }

  it('gives a newer account a user without `reuse`, until a user is removed', async () => {
    await loseUsers(-1000);
    expect(await statusOf({ method: 'GET', path: REPORT }, await cluster.addUser('demo:anna'))).toBe(200);
    await removeAnna();
    await expect(cluster.addUser('demo:bob')).rejects.toMatchObject({ code: 'exists' });
  });

  it('requires `reuse` for the remains of an interrupted purge of an account without users', async () => {
    await loseUsers(-1000);
    cluster.calls.fail('removeAll');
    await expect(purge()).rejects.toMatchObject({ code: 'io-error' });
    await expect(cluster.addUser('demo:bob')).rejects.toMatchObject({ code: 'exists' });
  });

  it('requires `reuse` for the remains of an interrupted purge that has removed users', async () => {
    await loseUsers(-1000);
    await cluster.addUser('demo:anna');
    cluster.calls.fail('look');
    await expect(purge()).rejects.toMatchObject({ code: 'io-error' });
    expect(cluster.registry.users()).toEqual([]);
    await expect(cluster.addUser('demo:bob')).rejects.toMatchObject({ code: 'exists' });
  });

  it('is not affected by the purge of an account that does not exist', async () => {
    await loseUsers(-1000);
    await expect(purge('typo')).rejects.toMatchObject({ code: 'not-found' });
    await cluster.addUser('demo:anna');
  });

  it('protects an account that already had no user in the recovered state', async () => {
    await loseUsers(1000);
    await expect(cluster.addUser('demo:bob')).rejects.toMatchObject({ code: 'exists' });
  });
});

describe.each([FLOOR_LEVEL, LATEST_LEVEL])('`newAccount` at level %d', (level) => {
  const create = ({ admin }: AccountCluster, user: string) =>
    admin.request('addUser', { body: { account: 'lab', user, newAccount: true } });

  it('issues no key for an account that has a user', async () => {
    const cluster = await newAccountCluster(level);
    expect(await create(cluster, 'admin')).not.toHaveProperty('accountExisted');
    for (const user of ['admin', 'other'])
      await expect(create(cluster, user)).rejects.toMatchObject({ message: 'account "lab" already exists' });
    const added = await cluster.admin.request('addUser', { body: { account: 'lab', user: 'other' } });
    expect(added.accountExisted).toBe(true);
  });
});

it('of two concurrent requests for a new account, one fails', async () => {
  const { admin, registry } = await newAccountCluster();
  const create = (user: string) => admin.request('addUser', { body: { account: 'lab', user, newAccount: true } });
  await Promise.allSettled([create('anna'), create('bob')]);
  expect(registry.usersOf('lab')).toHaveLength(1);
});
