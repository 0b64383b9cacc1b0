/** Access decisions as a table of cases, and the syntax of ACLs. */
import { describe, expect, it } from 'vitest';
import { normalizeAcl } from '../../../src/objects/auth/acl.ts';
import { type Action, allows, authorize, type Verdict } from '../../../src/objects/auth/authorize.ts';

const user = (account: string, name: string, rest: object = {}) => ({
  account,
  user: name,
  keyId: 'key',
  isOperator: false,
  isMember: false,
  ...rest,
});
const WHO = {
  anna: user('demo', 'anna'),
  carl: user('demo', 'carl', { isMember: true }),
  bob: user('other', 'bob'),
  root: user('ops', 'root', { isOperator: true }),
  anonymous: null,
} as const;

/** The resource: the account, the container `box`, or an object in it. */
const WHERE = { account: [null, null], container: ['box', null], object: ['box', 'x'] } as const;

type Row = readonly [
  who: keyof typeof WHO,
  action: Action,
  where: keyof typeof WHERE,
  read: string,
  write: string,
  verdict: Verdict,
];

const ALL = '.r:*,.rlistings';
const CASES: readonly Row[] = [
  // Owners and operators, regardless of the ACLs.
  ['anna', 'read', 'account', '', '', 'owner'],
  ['anna', 'write', 'account', '', '', 'owner'],
  ['anna', 'write', 'container', '', '', 'owner'],
  ['anna', 'write', 'object', 'other', 'other', 'owner'],
  ['root', 'write', 'object', '', '', 'owner'],
  ['root', 'read', 'account', '', '', 'owner'],
  // All other principals have only the rights that the ACLs grant.
  ['bob', 'read', 'account', ALL, 'other', 'forbidden'],
  ['bob', 'read', 'container', '', '', 'forbidden'],
  ['bob', 'read', 'object', '', 'other', 'forbidden'],
  ['bob', 'write', 'object', 'other', '', 'forbidden'],
  ['bob', 'write', 'object', ALL, '', 'forbidden'],
  ['carl', 'read', 'account', '', '', 'forbidden'],
  ['carl', 'read', 'object', '', '', 'forbidden'],
  ['carl', 'write', 'container', 'demo', 'demo', 'forbidden'],
  ['anonymous', 'read', 'account', ALL, '', 'unauthenticated'],
  ['anonymous', 'read', 'object', '', '', 'unauthenticated'],
  ['anonymous', 'read', 'object', 'other', '', 'unauthenticated'],
  ['anonymous', 'write', 'object', ALL, '*:*', 'unauthenticated'],
  ['anna', 'administer', 'account', '', '', 'owner'],
  ['bob', 'administer', 'object', 'other', 'other', 'forbidden'],
  // By account, and by user.
  ['bob', 'read', 'object', 'other', '', 'granted'],
  ['bob', 'read', 'container', 'x,other:bob', '', 'granted'],
  ['bob', 'read', 'object', 'other:carl', '', 'forbidden'],
  ['bob', 'read', 'object', 'othe', '', 'forbidden'],
  ['bob', 'read', 'object', '*:bob', '', 'granted'],
  ['bob', 'read', 'object', 'other:*', '', 'granted'],
  ['bob', 'read', 'object', '*', '', 'forbidden'],
  ['bob', 'write', 'object', '', 'other:bob', 'granted'],
  ['bob', 'write', 'object', '', '*:*', 'granted'],
  ['anonymous', 'write', 'object', '', '.r:*', 'unauthenticated'],
  ['bob', 'write', 'container', '', 'other:bob', 'forbidden'],
  ['carl', 'read', 'object', 'demo:carl', '', 'granted'],
  ['carl', 'write', 'object', '', 'demo', 'granted'],
  // Any client, by its referrer.
  ['anonymous', 'read', 'object', '.r:*', '', 'granted'],
  ['anonymous', 'read', 'container', '.r:*', '', 'unauthenticated'],
  ['anonymous', 'read', 'container', ALL, '', 'granted'],
  ['anonymous', 'read', 'container', '.rlistings', '', 'unauthenticated'],
  ['bob', 'read', 'container', ALL, '', 'granted'],
  ['anonymous', 'read', 'object', '.r:www.example.org', '', 'granted'],
  ['anonymous', 'read', 'object', '.r:.example.org', '', 'granted'],
  ['anonymous', 'read', 'object', '.r:example.org', '', 'unauthenticated'],
  ['anonymous', 'read', 'object', '.r:*,.r:-www.example.org', '', 'unauthenticated'],
  ['anonymous', 'read', 'object', '.r:-.example.org,.r:*', '', 'granted'],
];

const principal = (who: keyof typeof WHO) => ({
  identity: WHO[who],
  temporaryUrl: null,
  referer: 'https://www.example.org/page',
});

const resource = (where: keyof typeof WHERE, read = '', write = '') => ({
  account: 'demo',
  container: WHERE[where][0],
  name: WHERE[where][1],
  headers: { 'x-container-read': read, 'x-container-write': write },
  isVirtual: false,
});

describe('authorize', () => {
  it.each(CASES)('%s %s %s with read=%s write=%s: %s', (who, action, where, read, write, verdict) => {
    expect(authorize(principal(who), action, resource(where, read, write))).toBe(verdict);
  });

  it('limits a temporary URL to the objects in its scope', () => {
    const by = (account: string, container: string | null, where: keyof typeof WHERE, action: Action = 'write') =>
      authorize({ ...principal('anonymous'), temporaryUrl: { account, container } }, action, resource(where));
    expect(by('demo', null, 'object')).toBe('granted');
    expect(by('demo', 'box', 'object')).toBe('granted');
    expect(by('demo', 'other', 'object')).toBe('unauthenticated');
    expect(by('other', null, 'object')).toBe('unauthenticated');
    expect(by('demo', null, 'container')).toBe('unauthenticated');
    expect(by('demo', null, 'object', 'administer')).toBe('forbidden');
  });

  it('limits a public link to reading its own object', () => {
    const object = resource('object');
    const client = { ...principal('anna'), link: object };
    expect(authorize(client, 'read', object)).toBe('granted');
    expect(authorize(client, 'write', object)).toBe('unauthenticated');
    for (const other of [{ account: 'other' }, { container: 'other' }, { name: 'other' }, { isVirtual: true }])
      expect(authorize(client, 'read', { ...object, ...other })).toBe('unauthenticated');
  });

  it.each([
    ['bob', 'read', 'object', ['browse', 'read']],
    ['bob', 'write', 'object', ['browse', 'read', 'write']],
    ['bob', 'write', 'container', ['browse']],
    ['carl', 'write', 'object', []],
    ['carl', 'write', 'container', []],
    ['anonymous', 'write', 'object', []],
  ] as const)("gives %s, through bob's share to %s, these rights on the %s: %j", (who, access, where, rights) => {
    const share = { grants: [{ access, text: 'other', audience: 'other' }] } as never;
    const shared = { ...resource(where), sharing: { share, link: '', namesReader: who === 'bob', ownerHeaders: {} } };
    const actions = ['browse', 'read', 'write', 'administer'] as const;
    expect(actions.filter((action) => allows(authorize(principal(who), action, shared)))).toEqual(rights);
  });

  it('ignores ACLs and temporary URLs in a virtual container', () => {
    const virtual = { ...resource('object', `${ALL},other`), isVirtual: true };
    const temporaryUrl = { account: 'demo', container: null };
    expect(authorize(principal('bob'), 'read', virtual)).toBe('forbidden');
    expect(authorize({ ...principal('anonymous'), temporaryUrl }, 'read', virtual)).toBe('unauthenticated');
    expect(authorize({ ...principal('anna'), temporaryUrl }, 'read', virtual)).toBe('owner');
  });
});

describe('an ACL', () => {
  it.each([
    ['bob , sue:ann,,', 'bob,sue:ann'],
    ['.referrer : *', '.r:*'],
    ['.ref:*.example.com, .rlistings', '.r:.example.com,.rlistings'],
    ['.r:-thief.example.com', '.r:-thief.example.com'],
    ['', ''],
    ['.r:', null],
    ['.r:-', null],
    ['.r:.', null],
    ['.x:*', null],
    ['.rlisting', null],
  ])('%j is stored as %j', (given, kept) => {
    expect(normalizeAcl(given, true)).toBe(kept);
  });

  it('cannot grant write access by referrer', () => {
    expect(normalizeAcl('.r:*', false)).toBeNull();
    expect(normalizeAcl('.rlistings', false)).toBeNull();
    expect(normalizeAcl('other:bob', false)).toBe('other:bob');
  });
});
