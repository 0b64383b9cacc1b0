/** The events of named keys, and of the members that tenants manage. */
import type { Describers, Description } from './description.ts';

const CHANGES = {
  createKey: ['key.created', 'was created'],
  revokeKey: ['key.revoked', 'was revoked'],
  addMember: ['user.created', 'was created'],
  rekeyMember: ['user.keyChanged', 'got a new key, issued'],
  removeMember: ['user.removed', 'was removed'],
} as const;

const recoveryEvent =
  (type: Description['type'], predicate: string) =>
  ({
    command: { account, name },
    value: { key },
  }: {
    command: { account: string; name: string };
    value: { key: string | null };
  }) => ({
    type,
    message: `Key ${key} of user ${account}:${name} ${predicate}`,
    details: { account, user: name, key },
  });

export const KEY_EVENTS = {
  changeCredentials({ command: { account, by, change }, value: { byKey } }) {
    const [type, predicate] = CHANGES[change.kind];
    const isKey = type.startsWith('key.');
    const subject = isKey ? `Key ${change.name}` : `User ${account}:${change.name}`;
    const target = isKey ? { user: by.name, key: change.name } : { user: change.name };
    return {
      type,
      message: `${subject} ${predicate} by ${account}:${by.name} with key ${byKey}`,
      details: { account, ...target, byUser: by.name, byKey },
    };
  },
  resetAccountKeys: ({ command: { account, name, by }, value: { byKey } }) => ({
    type: 'key.reset',
    message: `All keys of the admins and members of ${account} were revoked, and ${account}:${name} got a new one`,
    details: { account, user: name, ...(by && { byUser: by.name, byKey }) },
  }),
  dropKey: recoveryEvent('key.revoked', 'was revoked again after a recovery'),
  adoptKey: recoveryEvent('key.created', 'was adopted'),
} satisfies Partial<Describers>;
