/** Runs every request under a policy with one Allow or one Deny, and compares its effects with the client's rights. */
import { PERMISSIONS } from '../../../src/objects/policy/permissions.ts';
import { allow, type Caller, deny, USERS } from '../s3/access.ts';
import { CALLS, IDLE_CALLS, URL_CALLS, VERSION_CALLS } from './calls.ts';
import { type Call, Fixture, SWIFT } from './fixture.ts';
import { observe, ROLE_EFFECTS, USER_EFFECTS } from './observer.ts';

const NAMES = Object.keys(PERMISSIONS).map((name) => name.slice('s3:'.length));
const MANAGING = ['GetBucketPolicy', 'PutBucketPolicy', 'DeleteBucketPolicy'];
/** What read and write access to the objects amounts to. */
const USING = NAMES.filter((name) =>
  /^((Get|Put|Delete)Object(Tagging|Attributes)?|ListBucket|GetBucketLocation)$|Multipart/.test(name),
);

interface Client {
  readonly caller: Caller;
  /** The owner's request that admits the client. */
  readonly grant?: Call;
  readonly calls?: readonly Call[];
  policy(permission: string): object[];
  rights(permission: string): string[];
}

const allowed = (caller: Caller): Client => ({
  caller,
  policy: (permission) => [allow(USERS[caller], permission, '*')],
  rights: (permission) => (caller !== 'carl' && MANAGING.includes(permission) ? [] : [permission]),
});

/** A Deny also covers the variant for versions. */
const without = (rights: string[], permission: string) =>
  rights.filter((name) => name !== permission && name.replace('ObjectVersion', 'Object') !== permission);

const denied = (caller: Caller, rights: string[], ...allows: object[]): Client => ({
  caller,
  policy: (permission) => [...allows, deny(USERS[caller], permission, '*')],
  rights: (permission) => [
    ...without(rights, permission),
    ...(caller === 'anna' ? ['owner', ...ROLE_EFFECTS, ...MANAGING] : []),
  ],
});

export const CLIENTS = {
  'a member with one Allow': allowed('carl'),
  'another account with one Allow': allowed('bob'),
  'an anonymous client with one Allow': allowed('anonymous'),
  'an owner with one Deny': denied('anna', NAMES),
  'a member with every Allow and one Deny': denied('carl', NAMES, allow(USERS.carl, '*', '*')),
  'a container ACL with one Deny': {
    ...denied('bob', USING),
    grant: [`POST ${SWIFT}/bucket`, { 'x-container-read': 'other,named-reader', 'x-container-write': 'other' }],
  },
  'a share with one Deny': {
    ...denied('bob', USING),
    grant: [`POST ${SWIFT}/bucket/d?update`, { 'x-object-sharing': 'write=other' }],
  },
  'a temporary URL or a link with one Deny': { ...denied('anonymous', USING), calls: URL_CALLS },
} satisfies Record<string, Client>;

export const titleOf = ([line, headers = {}, body = '']: Call): string => `${line} ${JSON.stringify(headers)} ${body}`;

/** `unused` has the permissions under which a right of the client had no effect in any request. */
export async function runMatrix(client: Client, isVersioned: boolean, permissions = NAMES) {
  const fixture = await Fixture.create(isVersioned);
  if (client.grant) await fixture.must(...client.grant);
  const calls = client.calls ?? [...CALLS, ...(isVersioned ? VERSION_CALLS : []), ...IDLE_CALLS];
  const violations: string[] = [];
  const unused: Record<string, string[]> = {};
  for (const permission of permissions) {
    await fixture.setPolicy(client.policy(permission));
    const rights = new Set(client.rights(permission));
    const left = new Set(rights);
    if (client.caller !== 'anonymous') for (const effect of USER_EFFECTS) rights.add(effect);
    for (const call of calls) {
      const { status, effects } = await observe(fixture, client.caller, call);
      const excess = effects.filter((effect) => !effect.split('|').some((name) => rights.has(name)));
      if (excess.length > 0) violations.push(`${permission}: ${titleOf(call)} gets ${status} and needs ${excess}`);
      for (const effect of effects) left.delete(effect);
    }
    if (left.size > 0) unused[permission] = [...left];
  }
  return { violations, unused };
}
