/** Who may do what: a table of cases. */
import { describe, expect, it } from 'vitest';
import { type Asked, accessList, mayDo, type Verdict } from '../../../src/objects/auth/authorize.ts';

const user = (account: string, name: string, rest: object = {}) => ({
  account,
  user: name,
  isOperator: false,
  isMember: false,
  ...rest,
});
const WHO = {
  anna: user('demo', 'anna'),
  carl: user('demo', 'carl', { isMember: true }),
  bob: user('other', 'bob'),
  root: user('ops', 'root', { isOperator: true }),
  stranger: null,
} as const;

/** What is asked for: nothing but the account, `box/`, or an object in it. */
const WHERE = { account: [null, null], container: ['box', null], object: ['box', 'x'] } as const;

type Row = readonly [
  who: keyof typeof WHO,
  method: string,
  where: keyof typeof WHERE,
  read: string,
  write: string,
  verdict: Verdict,
];

const ALL = '.r:*,.rlistings';
const CASES: readonly Row[] = [
  // Users of the account, and of the cluster, whatever a container says.
  ['anna', 'GET', 'account', '', '', 'owner'],
  ['anna', 'POST', 'account', '', '', 'owner'],
  ['anna', 'PUT', 'container', '', '', 'owner'],
  ['anna', 'DELETE', 'object', 'other', 'other', 'owner'],
  ['root', 'PUT', 'object', '', '', 'owner'],
  ['root', 'GET', 'account', '', '', 'owner'],
  // All others have nothing but what a container gives.
  ['bob', 'GET', 'account', ALL, 'other', 'no'],
  ['bob', 'GET', 'container', '', '', 'no'],
  ['bob', 'GET', 'object', '', 'other', 'no'],
  ['bob', 'PUT', 'object', 'other', '', 'no'],
  ['bob', 'PUT', 'object', ALL, '', 'no'],
  ['carl', 'GET', 'account', '', '', 'no'],
  ['carl', 'GET', 'object', '', '', 'no'],
  ['carl', 'POST', 'container', 'demo', 'demo', 'no'],
  ['stranger', 'GET', 'account', ALL, '', 'sign in'],
  ['stranger', 'GET', 'object', '', '', 'sign in'],
  ['stranger', 'GET', 'object', 'other', '', 'sign in'],
  ['stranger', 'PUT', 'object', ALL, '*:*', 'sign in'],
  // By account, and by user.
  ['bob', 'GET', 'object', 'other', '', 'yes'],
  ['bob', 'HEAD', 'container', 'x,other:bob', '', 'yes'],
  ['bob', 'GET', 'object', 'other:carl', '', 'no'],
  ['bob', 'GET', 'object', 'othe', '', 'no'],
  ['bob', 'GET', 'object', '*:bob', '', 'yes'],
  ['bob', 'GET', 'object', 'other:*', '', 'yes'],
  ['bob', 'GET', 'object', '*', '', 'no'],
  ['bob', 'PUT', 'object', '', 'other:bob', 'yes'],
  ['bob', 'DELETE', 'object', '', '*:*', 'yes'],
  ['bob', 'PUT', 'container', '', 'other:bob', 'no'],
  ['bob', 'DELETE', 'container', '', 'other:bob', 'no'],
  ['carl', 'GET', 'object', 'demo:carl', '', 'yes'],
  ['carl', 'POST', 'object', '', 'demo', 'yes'],
  // Everybody, by the page that the request comes from.
  ['stranger', 'GET', 'object', '.r:*', '', 'yes'],
  ['stranger', 'GET', 'container', '.r:*', '', 'sign in'],
  ['stranger', 'GET', 'container', ALL, '', 'yes'],
  ['stranger', 'HEAD', 'container', '.rlistings', '', 'sign in'],
  ['bob', 'GET', 'container', ALL, '', 'yes'],
  ['stranger', 'GET', 'object', '.r:www.example.org', '', 'yes'],
  ['stranger', 'GET', 'object', '.r:.example.org', '', 'yes'],
  ['stranger', 'GET', 'object', '.r:example.org', '', 'sign in'],
  ['stranger', 'GET', 'object', '.r:*,.r:-www.example.org', '', 'sign in'],
  ['stranger', 'GET', 'object', '.r:-.example.org,.r:*', '', 'yes'],
];

const asked = (
  who: keyof typeof WHO,
  method: string,
  where: keyof typeof WHERE,
  read: string,
  write: string,
): Asked => ({
  method,
  identity: WHO[who],
  pass: null,
  account: 'demo',
  container: WHERE[where][0],
  object: WHERE[where][1],
  headers: { 'x-container-read': read, 'x-container-write': write },
  referer: 'https://www.example.org/page',
});

describe('rights', () => {
  it.each(CASES)('%s %s %s with read=%s write=%s: %s', (who, method, where, read, write, verdict) => {
    expect(mayDo(asked(who, method, where, read, write))).toBe(verdict);
  });

  it('of a signed address end with its scope', () => {
    const by = (account: string, container: string | null, where: keyof typeof WHERE) =>
      mayDo({ ...asked('stranger', 'PUT', where, '', ''), pass: { account, container } });
    expect(by('demo', null, 'object')).toBe('yes');
    expect(by('demo', 'box', 'object')).toBe('yes');
    expect(by('demo', 'other', 'object')).toBe('sign in');
    expect(by('other', null, 'object')).toBe('sign in');
    expect(by('demo', null, 'container')).toBe('sign in');
  });
});

describe('an access list', () => {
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
  ])('%j is kept as %j', (given, kept) => {
    expect(accessList(given, true)).toBe(kept);
  });

  it('lets nobody write by the page that he comes from', () => {
    expect(accessList('.r:*', false)).toBeNull();
    expect(accessList('.rlistings', false)).toBeNull();
    expect(accessList('other:bob', false)).toBe('other:bob');
  });
});
