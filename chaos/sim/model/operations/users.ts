/** Users. The commands are proposed directly, because the admin API would spend most of a run on hashing keys. */
import { ACCOUNT_LABEL, ArchipelagoError, USERS_LOST_LABEL } from '../../../../src/base/index.ts';
import { CONTAINER } from '../checks.ts';
import type { Node } from '../cluster/node.ts';
import { type RegistryState, registryOf } from '../cluster/registry-log.ts';
import type { Operation, Run } from '../run.ts';

export const ACCOUNTS = ['red', 'blue'];
const NAMES = ['anna', 'bob'];
const FIRST_SECRET = 'f'.repeat(64);

/** Returns the entries of a map of the model that belong to an account or a user. */
export const entriesOf = (map: ReadonlyMap<string, string>, owner: string) =>
  [...map].filter(([name]) => name.startsWith(`${owner}:`));

export function endNamedKeys({ model }: Run, owner: string): void {
  for (const [name] of entriesOf(model.namedKeys, owner)) model.namedKeys.delete(name);
}

async function changeUser(run: Run): Promise<void> {
  const { users } = run.model;
  const [account, name, node] = [run.pick(ACCOUNTS)!, run.pick(NAMES)!, run.anyNode()];
  const user = `${account}:${name}`;
  const key = { keyHash: `key${run.uniqueNumber()}`, changedAtMs: 0 };
  endNamedKeys(run, user);
  if (users.has(user) && run.random.chance(0.5)) {
    run.note('remove user', user);
    await run.succeed(node.admin.request('removeUser', { account, user: name }));
    users.delete(user);
    forgetLostUsers(run);
    return;
  }
  run.note(users.has(user) ? 'change key' : 'add user', `${user} ${key.keyHash}`);
  if (run.registry.tokenSecret === null) run.model.tokenSecret = FIRST_SECRET;
  if (users.has(user)) await run.succeed(node.propose({ type: 'changeKey', account, name, ...key }));
  else
    await run.succeed(
      node.propose({ type: 'addUser', user: { account, name, role: 'owner', ...key }, tokenSecret: FIRST_SECRET }),
    );
  users.set(user, key.keyHash);
  if (!run.model.hasContainer || run.mayFail('write')) return;
  // Gives the account a container that outlives its users.
  const createdAt = run.position;
  await run.succeed(
    node.gateway.ask('changeContainer', { account, container: CONTAINER, headers: {}, mayCreate: true }),
  );
  if (!run.model.accounts.has(account)) run.model.accounts.set(account, { createdAt, isLost: false });
}

async function rotateSecret(run: Run): Promise<void> {
  run.note('rotate secret');
  const tokenSecret = String(run.uniqueNumber()).padStart(64, '0');
  await run.succeed(run.anyNode().propose({ type: 'rotateSecret', tokenSecret }));
  run.model.tokenSecret = tokenSecret;
}

function forgetLostUsers({ model }: Run): void {
  model.mayHaveLostUsers = false;
  for (const [name, account] of model.accounts) model.accounts.set(name, { ...account, isLost: false });
}

/**
 * Updates the model after `gc adopt`, from the registry states that the recovery used. `file` is the state of a backup
 * file that was the only source. Allowance: without one, the time of the loss is unknown, so every account may need
 * `--reuse`.
 */
export function noteLostUsers(
  run: Run,
  states: readonly RegistryState[],
  hadStoredBackup: boolean,
  file: RegistryState | null,
): void {
  const { model } = run;
  model.mayHaveLostUsers =
    !hadStoredBackup || states.some((state) => registryOf(state).table()?.labels[USERS_LOST_LABEL] !== undefined);
  for (const [name, { createdAt }] of model.accounts)
    model.accounts.set(name, { createdAt, isLost: file !== null && createdAt > file.position });
}

function hasUser({ model }: Run, account: string): boolean {
  return entriesOf(model.users, account).length > 0;
}

async function hasContainer(run: Run, account: string): Promise<boolean> {
  if (!run.model.accounts.has(account)) return false;
  return (
    (await run.succeed(run.anyNode().gateway.ask('look', { account, container: CONTAINER, name: null }))).container !==
    null
  );
}

/** The step of `account create` that decides whether the name needs `--reuse`. */
async function needsReuse({ accountRemoval }: Node, account: string): Promise<boolean> {
  try {
    await accountRemoval.prepareForUser(account, 'admin', false);
    return false;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'exists') return true;
    throw error;
  }
}

export async function checkClosedAccounts(run: Run): Promise<void> {
  const { model } = run;
  for (const [account, { isLost }] of model.accounts) {
    if (hasUser(run, account) || run.mayFail('read') || !(await hasContainer(run, account))) continue;
    run.note(isLost ? 'account create for lost users' : 'account create without --reuse', account);
    const isRefused = await run.succeed(needsReuse(run.anyNode(), account));
    if (isRefused && isLost)
      run.violate('available', `account ${account} needs --reuse, although a recovery has lost its users`);
    if (!isRefused && !model.mayHaveLostUsers)
      run.violate('closed-account-stays-closed', `account ${account} needs no --reuse`);
  }
}

/**
 * Removes the account's users, container and label, and no disk. Half way, as after an interruption, its name must need
 * `--reuse`.
 */
export async function purgeAccount(run: Run): Promise<void> {
  const { users } = run.model;
  const account = run.pick(ACCOUNTS.filter((each) => hasUser(run, each) || run.model.accounts.has(each)));
  if (account === undefined || run.mayFail('read')) return;
  const hasUsers = hasUser(run, account);
  const hasRemains = await hasContainer(run, account);
  if (!hasUsers && !hasRemains) return;
  run.note(hasUsers ? 'purge account' : 'purge account without users', account);
  const node = run.anyNode();
  let wasClosed = true;
  const meanwhile = async () => {
    wasClosed = await needsReuse(node, account);
  };
  if (hasRemains) node.gateway.interruption = { kind: 'delay', meanwhile };
  await run.succeed(node.admin.request('purgeAccount', { account, body: { resume: false } }));
  if (!wasClosed)
    run.violate('closed-account-stays-closed', `the remains of account ${account} need no --reuse during its purge`);
  if (await hasContainer(run, account))
    run.violate('correct-or-error', `the purge has left the container of account ${account}`);
  forgetLostUsers(run);
  for (const [user] of entriesOf(users, account)) users.delete(user);
  endNamedKeys(run, account);
  for (const disk of run.model.allDisks()) {
    const { [ACCOUNT_LABEL]: owner, ...others } = disk.labels;
    if (owner === account) disk.labels = others;
  }
}

export const USER_OPERATIONS: readonly Operation[] = [
  { name: 'change user', weight: 5, perform: changeUser },
  { name: 'rotate secret', weight: 2, perform: rotateSecret },
  { name: 'purge account', weight: 1, perform: purgeAccount },
  { name: 'account create', weight: 1, perform: checkClosedAccounts },
];
