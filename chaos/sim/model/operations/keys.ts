/** Named keys, members and resets. Like those of users, the commands are proposed directly. */
import { DEFAULT_KEY, REVOKED_HASH } from '../../../../src/base/index.ts';
import type { Command } from '../../../../src/registry/index.ts';
import type { Operation, Run } from '../run.ts';
import { endNamedKeys, entriesOf } from './users.ts';

type Change = Extract<Command, { type: 'changeCredentials' }>['change'];

const KEY_NAMES = ['laptop', 'phone'];
const MEMBERS = ['carl', 'dora'];
const UNRESTRICTED = { isReadOnly: false, bucket: null, expiresAtMs: null };

function newKey(run: Run, name: string) {
  const number = run.uniqueNumber();
  return { name, keyHash: `key${number}`, createdAtMs: number };
}

/** Returns a user who has a key, or undefined. */
function pickActor(run: Run, needsAdmin: boolean) {
  const actors = Array.from(run.model.users, ([user, defaultHash]) => {
    const [account = '', name = ''] = user.split(':');
    const keys = new Map(entriesOf(run.model.namedKeys, user).map(([key, hash]) => [key.split(':')[2]!, hash]));
    if (defaultHash !== REVOKED_HASH) keys.set(DEFAULT_KEY, defaultHash);
    const request = (change: Change, keyHash = run.pick([...keys.values()])!) => {
      const fields = { account, by: { name, keyHash }, requestId: `request${run.uniqueNumber()}`, change };
      return run.anyNode().propose({ type: 'changeCredentials', ...fields });
    };
    return { user, account, name, keys, request };
  });
  return run.pick(actors.filter(({ name, keys }) => keys.size > 0 && !(needsAdmin && MEMBERS.includes(name))));
}

async function createKey(run: Run): Promise<void> {
  const actor = pickActor(run, false);
  if (actor === undefined) return;
  const key = newKey(run, run.pick(KEY_NAMES)!);
  run.note('key create', `${actor.user}:${key.name} ${key.keyHash}`);
  const request = actor.request({ kind: 'createKey', ...key, ...UNRESTRICTED });
  if (actor.keys.has(key.name)) return await run.expectRefusal(request, 'exists');
  await run.succeed(request);
  run.model.namedKeys.set(`${actor.user}:${key.name}`, key.keyHash);
}

async function revokeKey(run: Run): Promise<void> {
  const actor = pickActor(run, false);
  if (actor === undefined) return;
  const [name, keyHash] = run.pick([...actor.keys])!;
  run.note('key revoke', `${actor.user}:${name}`);
  const request = actor.request({ kind: 'revokeKey', name });
  if (actor.keys.size === 1) return await run.expectRefusal(request, 'conflict');
  await run.succeed(request);
  if (name === DEFAULT_KEY) run.model.users.set(actor.user, REVOKED_HASH);
  else run.model.namedKeys.delete(`${actor.user}:${name}`);
  const successor = { kind: 'createKey', ...newKey(run, 'successor'), ...UNRESTRICTED } as const;
  await run.expectRefusal(actor.request(successor, keyHash), 'forbidden');
}

async function changeMember(run: Run): Promise<void> {
  const actor = pickActor(run, true);
  if (actor === undefined) return;
  const { users } = run.model;
  const key = newKey(run, run.pick(MEMBERS)!);
  const member = `${actor.account}:${key.name}`;
  endNamedKeys(run, member);
  if (users.has(member) && run.random.chance(0.5)) {
    run.note('member rm', member);
    await run.succeed(actor.request({ kind: 'removeMember', name: key.name }));
    users.delete(member);
    return;
  }
  run.note(users.has(member) ? 'member rekey' : 'member add', `${member} ${key.keyHash}`);
  await run.succeed(actor.request({ kind: users.has(member) ? 'rekeyMember' : 'addMember', ...key }));
  users.set(member, key.keyHash);
}

async function resetAccount(run: Run): Promise<void> {
  const actor = pickActor(run, true);
  if (actor === undefined) return;
  const { users } = run.model;
  const { account } = actor;
  const key = newKey(run, actor.name);
  run.note('account reset', `${actor.user} ${key.keyHash}`);
  await run.succeed(run.anyNode().propose({ type: 'resetAccountKeys', account, by: null, ...key }));
  endNamedKeys(run, account);
  for (const [user] of entriesOf(users, account)) users.set(user, user === actor.user ? key.keyHash : REVOKED_HASH);
}

export const KEY_OPERATIONS: readonly Operation[] = [
  { name: 'key create', weight: 20, perform: createKey },
  { name: 'key revoke', weight: 10, perform: revokeKey },
  { name: 'change member', weight: 6, perform: changeMember },
  { name: 'account reset', weight: 1, perform: resetAccount },
];
