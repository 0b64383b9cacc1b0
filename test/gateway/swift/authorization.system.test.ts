/**
 * Authorization through the real Swift handler, as a matrix of operation, principal and container ACL. The expectations
 * are tables from docs/reference/permissions.md and Swift's TempAuth: they share no code with the implementation.
 * Temporary URLs have their own file.
 */
import { describe, expect, it } from 'vitest';
import { fingerprintKey, signToken } from '../../../src/objects/auth/tokens.ts';
import type { Request, RequestHeaders } from './client.ts';
import {
  type Acl,
  contentOf,
  type Disclosure,
  newTenants,
  SNAPSHOT_CONTENT,
  summaryOf,
  type Tenants,
} from './tenants.ts';

/** `demo2:anna` and `other:carl` have the user names of `demo`, so that a check of only a part of the name fails. */
const ROLES = {
  'demo:anna': 'owner',
  'demo:carl': 'member',
  'demo:dora': 'member',
  'demo2:anna': 'owner',
  'other:bob': 'owner',
  'other:carl': 'member',
  'ops:root': 'operator',
} as const;
type User = keyof typeof ROLES;
const USERS = Object.keys(ROLES) as User[];

/** Clients without a token. The last two send a Referer header with that host. */
const ANONYMOUS = ['anonymous', 'www.example.org', 'bad.example.org'] as const;
/**
 * Each of these tokens is, or claims to be, that of an owner of `demo`. None gives any right, not even those of
 * anonymous clients.
 */
const INVALID = ['forged token', 'expired token', 'token of a changed key', 'token of a removed user'] as const;

type Principal = User | (typeof ANONYMOUS)[number] | (typeof INVALID)[number];
const EVERYONE: readonly Principal[] = [...USERS, ...ANONYMOUS];

const OWNERS: Readonly<Record<string, readonly Principal[]>> = {
  demo: ['demo:anna', 'ops:root'],
  other: ['other:bob', 'ops:root'],
};

/** The principals that an ACL admits in addition to the owners. */
interface Grants {
  readonly readers?: readonly Principal[];
  readonly listers?: readonly Principal[];
  readonly writers?: readonly Principal[];
}

const readAndList = (...principals: readonly Principal[]): Grants => ({ readers: principals, listers: principals });
const except = (excluded: Principal) => EVERYONE.filter((principal) => principal !== excluded);

const OPEN_ACL: Acl = { read: '.r:*,.rlistings', write: '*:*' };
const OPEN: Grants = { ...readAndList(...EVERYONE), writers: USERS };

const ACLS: readonly (readonly [Acl, Grants])[] = [
  [{}, {}],
  [{ read: 'other' }, readAndList('other:bob', 'other:carl')],
  [{ read: 'demo' }, readAndList('demo:carl', 'demo:dora')],
  [{ read: 'demo:dora, other:carl' }, readAndList('demo:dora', 'other:carl')],
  [{ read: '*:carl' }, readAndList('demo:carl', 'other:carl')],
  [{ read: '*:*' }, readAndList(...USERS)],
  [{ write: 'other:*' }, { writers: ['other:bob', 'other:carl'] }],
  [{ write: 'demo:carl,other:bob' }, { writers: ['demo:carl', 'other:bob'] }],
  [
    { read: 'other:bob,demo:carl', write: 'demo' },
    { ...readAndList('other:bob', 'demo:carl'), writers: ['demo:carl', 'demo:dora'] },
  ],
  // Near misses: a user name alone, a lone wildcard, parts of names, another case, and `.rlistings` without a referrer.
  [
    { read: 'bob,*,othe,other2,other:bo,other:bobby,other:,:bob,OTHER,.rlistings', write: 'carl,*,dem,demo:car,*:' },
    {},
  ],
  // `team.r` is a valid account name, and no referrer entry.
  [{ read: 'team.r:*,team.r:www.example.org' }, {}],
  [{ read: '.r:*' }, { readers: EVERYONE }],
  [{ read: '.r:www.example.org,.rlistings' }, readAndList('www.example.org')],
  [{ read: '.r:*.example.org,.r:-bad.example.org' }, { readers: ['www.example.org'] }],
  [{ read: '.r:*,.r:-bad.example.org,.rlistings' }, readAndList(...except('bad.example.org'))],
  [{ read: '.r:example.org,.r:ww.example.org,.r:.www.example.org,.r:www.example,.r:.example,.rlistings' }, {}],
];

/** A right on `ACCOUNT` or `ACCOUNT/CONTAINER`. No ACL grants `owners`. */
type Right = readonly [keyof Grants | 'owners', string];

interface Operation extends Request {
  /** A principal needs all of them. */
  readonly needs: readonly Right[];
  /** The remaining fields describe the result for an authorized principal. */
  readonly status: number;
  readonly changesState?: boolean;
  readonly discloses?: readonly Disclosure[];
  /** The object that is written, and its content. */
  readonly writes?: readonly [path: string, content: string];
}

function accountOperations(account: string): Operation[] {
  const base = { path: account, needs: [['owners', account]] } as const;
  const shown = ['counts', 'keys', 'metadata'] as const;
  return [
    { ...base, method: 'HEAD', status: 204, discloses: shown },
    ...['', '?format=json', '?format=xml', '/', '//report'].map(
      (suffix): Operation => ({
        ...base,
        method: 'GET',
        path: account + suffix,
        status: 200,
        discloses: [...shown, 'names'],
      }),
    ),
    { ...base, method: 'POST', headers: { 'x-account-meta-temp-url-key': 'mine' }, status: 204, changesState: true },
    {
      ...base,
      method: 'POST',
      headers: { 'x-remove-account-meta-temp-url-key-2': 'x' },
      status: 204,
      changesState: true,
    },
    ...['PUT', 'DELETE', 'COPY', 'OPTIONS'].map((method) => ({ ...base, method, status: 405 })),
  ];
}

/** Bulk delete acts on the whole account, whichever container or object the URL names. */
function bulkDeletes(path: string): Operation[] {
  const needs = [['owners', path]] as const;
  return ['POST', 'DELETE'].map((method) => ({
    method,
    path: `${path}?bulk-delete`,
    body: 'private/report\nbox/report',
    needs,
    status: 200,
    changesState: true,
  }));
}

function containerOperations(path: string): Operation[] {
  const listing = { path, needs: [['listers', path]] } as const;
  const owned = { path, needs: [['owners', path]] } as const;
  const changes = [
    { 'x-container-read': '*:*' },
    { 'x-container-write': '*:*' },
    { 'x-remove-container-read': 'x' },
    { 'x-container-meta-temp-url-key': 'mine' },
    { 'x-container-meta-note': 'mine' },
  ];
  return [
    { ...listing, method: 'HEAD', status: 204, discloses: ['counts', 'metadata'] },
    ...['', '/', '?format=json&prefix=l', '?path='].map(
      (suffix): Operation => ({
        ...listing,
        method: 'GET',
        path: path + suffix,
        status: 200,
        discloses: ['counts', 'metadata', 'names'],
      }),
    ),
    ...changes.map((headers) => ({ ...owned, method: 'POST', headers, status: 204, changesState: true })),
    { ...owned, method: 'PUT', headers: { 'x-container-write': '*:*' }, body: '', status: 202, changesState: true },
    { ...owned, method: 'DELETE', status: 409 },
    { ...owned, method: 'OPTIONS', status: 405 },
    { ...listing, method: 'COPY', headers: { destination: 'open/new' }, status: 405 },
  ];
}

function objectOperations(container: string): Operation[] {
  const reading = { path: `${container}/report`, needs: [['readers', container]] } as const;
  const writing = { path: `${container}/report`, needs: [['writers', container]] } as const;
  const upload = (name: string, headers: RequestHeaders): Operation => {
    const path = `${container}/${name}`;
    return {
      ...writing,
      method: 'PUT',
      path,
      headers,
      body: 'new',
      status: 201,
      changesState: true,
      discloses: ['etag'],
      writes: [path, 'new'],
    };
  };
  return [
    { ...reading, method: 'GET', status: 200, discloses: ['content', 'etag', 'metadata'] },
    {
      ...reading,
      method: 'GET',
      headers: { range: 'bytes=0-9' },
      status: 206,
      discloses: ['content', 'etag', 'metadata'],
    },
    { ...reading, method: 'GET', headers: { 'if-none-match': '*' }, status: 304, discloses: ['etag', 'metadata'] },
    { ...reading, method: 'HEAD', status: 200, discloses: ['etag', 'metadata'] },
    { ...reading, method: 'GET', path: `${container}/missing`, status: 404 },
    // The handler has a fast path for short uploads, which the last two do not take.
    upload('new', {}),
    upload('report', {}),
    upload('new', { 'transfer-encoding': 'chunked' }),
    upload('report', { expect: '100-continue' }),
    { ...writing, method: 'PUT', headers: { 'if-none-match': '*', expect: '100-continue' }, body: 'new', status: 412 },
    { ...writing, method: 'PUT', path: `${container}/new?extract-archive=tar`, body: 'new', status: 400 },
    { ...writing, method: 'POST', headers: { 'x-delete-after': '1' }, status: 202, changesState: true },
    { ...writing, method: 'DELETE', status: 204, changesState: true },
    { ...writing, method: 'DELETE', path: `${container}/missing`, status: 404 },
    { ...writing, method: 'PATCH', status: 405 },
  ];
}

/** A denial must not reveal whether the container exists. */
function missingContainerOperations(path: string): Operation[] {
  const needs = [['owners', path]] as const;
  return [
    ...['GET', 'HEAD', 'POST', 'DELETE'].flatMap((method) =>
      [path, `${path}/report`].map((each) => ({ method, path: each, needs, status: 404 })),
    ),
    { method: 'PUT', path: `${path}/report`, headers: { expect: '100-continue' }, body: 'new', needs, status: 404 },
    // The ACL in the request must not authorize the request itself.
    {
      method: 'PUT',
      path,
      headers: { 'x-container-read': '.r:*', 'x-container-write': '*:*' },
      needs,
      status: 201,
      changesState: true,
    },
  ];
}

function snapshotOperations(account: string): Operation[] {
  const [container, needs] = [`${account}/snapshots`, [['owners', account]]] as const;
  const object = `${container}/${account}-disk`;
  return [
    { method: 'GET', path: container, needs, status: 200, discloses: ['counts', 'names'] },
    { method: 'GET', path: object, needs, status: 200, discloses: ['content', 'etag'] },
    { method: 'HEAD', path: object, headers: { 'if-none-match': '*' }, needs, status: 304, discloses: ['etag'] },
    { method: 'GET', path: `${container}/${account === 'demo' ? 'other' : 'demo'}-disk`, needs, status: 404 },
    ...['PUT', 'POST', 'DELETE'].flatMap((method) =>
      [container, object].map((path) => ({ method, path, body: '', needs, status: 405 })),
    ),
  ];
}

/** The same copy as COPY and as PUT with X-Copy-From. The account header is sent only between accounts. */
function copies(source: string, target: string): Operation[] {
  const [[sourceAccount, sourceContainer], [targetAccount, targetContainer]] = [source.split('/'), target.split('/')];
  const isSnapshot = sourceContainer === 'snapshots';
  const name = isSnapshot ? `${sourceAccount}-disk` : 'report';
  const account = (header: string, value = '') =>
    sourceAccount === targetAccount ? {} : { [header]: `AUTH_${value}` };
  const result = {
    needs: [
      ['readers', source],
      ['writers', target],
    ],
    status: 201,
    changesState: true,
    discloses: isSnapshot ? (['etag'] as const) : (['etag', 'metadata'] as const),
    writes: [`${target}/new`, isSnapshot ? SNAPSHOT_CONTENT : contentOf(source)],
  } as const;
  const destination = { destination: `${targetContainer}/new`, ...account('destination-account', targetAccount) };
  const copyFrom = { 'x-copy-from': `${sourceContainer}/${name}`, ...account('x-copy-from-account', sourceAccount) };
  return [
    { ...result, method: 'COPY', path: `${source}/${name}`, headers: destination },
    { ...result, method: 'PUT', path: `${target}/new`, headers: copyFrom, body: '' },
  ];
}

/** The operations whose result depends on the ACL of `demo/box` and `demo/empty`. */
const ON_SHARED_CONTAINER: readonly Operation[] = [
  ...containerOperations('demo/box'),
  { method: 'DELETE', path: 'demo/empty', needs: [['owners', 'demo']], status: 204, changesState: true },
  ...objectOperations('demo/box'),
  ...bulkDeletes('demo/box/report'),
  ...copies('demo/box', 'demo/box'),
  ...copies('demo/box', 'other/open'),
  ...copies('other/open', 'demo/box'),
];

const CONTAINERS = ['demo/box', 'demo/private', 'other/box', 'other/open'];
const ELSEWHERE: Readonly<Record<string, readonly Operation[]>> = {
  accounts: [...accountOperations('demo'), ...accountOperations('other')],
  'bulk delete': ['demo', 'demo/box', 'demo/private/report', 'other', 'other/open/report'].flatMap(bulkDeletes),
  'containers without an ACL': ['demo/private', 'other/box'].flatMap((path) => [
    ...containerOperations(path),
    ...objectOperations(path),
  ]),
  'a missing container': missingContainerOperations('demo/missing'),
  snapshots: [...snapshotOperations('demo'), ...snapshotOperations('other')],
  copies: [...CONTAINERS, 'demo/snapshots', 'other/snapshots'].flatMap((source) =>
    CONTAINERS.flatMap((target) => copies(source, target)),
  ),
};

async function credentialsIn({ users, clock }: Tenants): Promise<Map<Principal, RequestHeaders>> {
  const credentials = new Map<Principal, RequestHeaders>();
  credentials.set('expired token', await users.add('demo:late', 'owner'));
  clock.advance(24 * 3_600_000);
  credentials.set('token of a changed key', await users.add('demo:changed', 'owner'));
  users.set('demo:changed', 'owner', 'another key');
  credentials.set('token of a removed user', await users.add('demo:removed', 'owner'));
  users.remove('demo:removed');
  for (const user of USERS) credentials.set(user, await users.add(user, ROLES[user]));
  const claims = {
    account: 'demo',
    user: 'anna',
    issuedAtMs: clock.wallMs(),
    expiresAtMs: clock.wallMs() + 60_000,
    keySign: fingerprintKey('cd'.repeat(32), (await users.user('demo', 'anna'))!.user.keyHash),
  };
  credentials.set('forged token', { 'x-auth-token': signToken('cd'.repeat(32), claims) });
  for (const host of ANONYMOUS)
    credentials.set(host, host === 'anonymous' ? {} : { referer: `https://${host}:8443/page` });
  return credentials;
}

function expectedSummary(operation: Operation, principal: Principal, acl: Acl, grants: Grants): string {
  const grantsOn: Record<string, Grants> = { 'demo/box': grants, 'other/open': OPEN };
  const isOwnerOf = (path: string) => OWNERS[path.split('/')[0]!]!.includes(principal);
  const has = ([right, path]: Right) =>
    isOwnerOf(path) || (right !== 'owners' && grantsOn[path]?.[right]?.includes(principal) === true);
  if (!operation.needs.every(has)) return principal in ROLES ? '403' : '401';
  const { status, changesState, discloses = [], needs } = operation;
  // Only owners see the ACL and the temporary URL keys of a container.
  const [right, path] = needs[0]!;
  const hasAcl = path === 'demo/box' && Object.keys(acl).length > 0;
  const privileged = right === 'listers' && status < 300 && isOwnerOf(path) ? ['keys', ...(hasAcl ? ['acl'] : [])] : [];
  return [status, ...(changesState ? ['changes state'] : []), ...[...discloses, ...privileged].sort()].join(', ');
}

/** One line for each cell of the matrix that differs from its expectation. */
async function violations(
  acl: Acl,
  grants: Grants,
  operations: readonly Operation[],
  principals: readonly Principal[],
): Promise<string[]> {
  const tenants = await newTenants(acl);
  const credentials = await credentialsIn(tenants);
  const found: string[] = [];
  for (const operation of operations) {
    const { method, path, headers = {}, writes } = operation;
    for (const principal of principals) {
      const outcome = await tenants.attempt(operation, credentials.get(principal));
      const [actual, expected] = [summaryOf(outcome), expectedSummary(operation, principal, acl, grants)];
      const report = (problem: string) =>
        found.push(`${principal}: ${method} ${path} ${JSON.stringify(headers)}: ${problem}`);
      if (actual !== expected) report(`expected ${expected}; got ${actual}`);
      else if (outcome.status === 401 && outcome.headers['www-authenticate'] === undefined)
        report('WWW-Authenticate is missing');
      else if (writes !== undefined && outcome.hasChanged) {
        const { body } = await tenants.asOperator({ method: 'GET', path: writes[0] });
        if (String(body) !== writes[1]) report(`${writes[0]} contains ${body}`);
      }
    }
  }
  return found;
}

describe('a container', () => {
  it.each(ACLS)('with the ACL %j admits exactly the principals that it names', async (acl, grants) => {
    expect(await violations(acl, grants, ON_SHARED_CONTAINER, EVERYONE)).toEqual([]);
  });

  it('with the widest ACL rejects invalid tokens, and keeps administration with its owners', async () => {
    expect(await violations(OPEN_ACL, OPEN, ON_SHARED_CONTAINER, [...EVERYONE, ...INVALID])).toEqual([]);
  });
});

describe('the widest ACL on one container', () => {
  it.each(Object.entries(ELSEWHERE))('gives no further rights for %s', async (_, operations) => {
    expect(await violations(OPEN_ACL, OPEN, operations, [...EVERYONE, ...INVALID])).toEqual([]);
  });
});

describe('a change of an ACL', () => {
  it.each([{ 'x-container-read': '' }, { 'x-remove-container-read': 'x' }, { 'x-container-read': 'other:carl' }])(
    'by %j revokes access at once',
    async (headers) => {
      const { users, attempt, asOperator } = await newTenants({ read: 'other:bob' });
      const read = { method: 'GET', path: 'demo/box/report', headers: await users.add('other:bob', 'owner') };
      expect((await attempt(read)).status).toBe(200);
      expect((await asOperator({ method: 'POST', path: 'demo/box', headers })).status).toBe(204);
      expect((await asOperator(read)).status).toBe(403);
    },
  );

  it.each([
    { 'x-container-write': '.r:*' },
    { 'x-container-write': 'other,.rlistings' },
    { 'x-container-read': 'other,.r:' },
  ])('to the invalid value %j is rejected', async (headers) => {
    const { users, attempt } = await newTenants();
    expect(
      summaryOf(await attempt({ method: 'POST', path: 'demo/box', headers }, await users.add('demo:anna', 'owner'))),
    ).toMatch(/^400(, acl)?$/);
  });

  it('is not possible through the headers of an object or an account', async () => {
    const { users, attempt, asOperator } = await newTenants({ write: 'other:bob' });
    const bob = await users.add('other:bob', 'owner');
    const headers = {
      'x-container-read': '*:*',
      'x-container-meta-temp-url-key': 'mine',
      'x-account-access-control': '{"admin":["other:bob"]}',
    };
    expect((await attempt({ method: 'PUT', path: 'demo/box/new', headers, body: 'new' }, bob)).status).toBe(201);
    expect((await asOperator({ method: 'POST', path: 'demo', headers })).status).toBe(204);
    for (const path of ['demo', 'demo/box', 'demo/box/new']) {
      expect((await asOperator({ method: 'GET', path, headers: bob })).status, path).toBe(403);
      expect(JSON.stringify((await asOperator({ method: 'HEAD', path })).headers), path).not.toMatch(
        /x-container-read|mine|access-control/,
      );
    }
  });
});

describe('the snapshots container', () => {
  it('lists all snapshots for an operator only in the account of that operator', async () => {
    const { users, attempt } = await newTenants();
    const list = async (account: string, credentials: RequestHeaders) =>
      String((await attempt({ method: 'GET', path: `${account}/snapshots` }, credentials)).body);
    const operator = await users.add('ops:root', 'operator');
    expect(await list('ops', operator)).toBe('demo-disk\nother-disk\n');
    expect(await list('demo', operator)).toBe('demo-disk\n');
    expect(await list('ops', await users.add('ops:admin', 'owner'))).toBe('');
    expect(await list('demo', await users.add('demo:anna', 'owner'))).toBe('demo-disk\n');
  });

  it('is no source for a copy of the snapshot of another account, and no target of any copy', async () => {
    const { users, attempt } = await newTenants();
    const anna = await users.add('demo:anna', 'owner');
    const summary = async (method: string, path: string, headers: RequestHeaders) =>
      summaryOf(await attempt({ method, path, headers }, anna));
    expect(await summary('COPY', 'demo/snapshots/other-disk', { destination: 'box/new' })).toBe('404');
    expect(await summary('PUT', 'demo/box/new', { 'x-copy-from': 'snapshots/other-disk' })).toBe('404');
    expect(await summary('COPY', 'demo/box/report', { destination: 'snapshots/new' })).toBe('405');
    expect(await summary('PUT', 'demo/snapshots/new', { 'x-copy-from': 'box/report' })).toBe('405');
  });
});
