/** Each operation of the object core authorizes its own action, whichever action its context was opened for. */
import { expect, it } from 'vitest';
import * as core from '../../../src/objects/index.ts';
import { Users } from '../../gateway/swift/users.ts';
import { newWorld } from '../../gateway/swift/world.ts';
import { TestClock } from '../support.ts';

const KEY = { account: 'demo', container: 'box', name: 'x' };
const METADATA = { headers: {}, contentType: 'text/plain', deleteAt: null, conditions: {} };
const UPLOAD = { ...METADATA, body: undefined, length: 0, md5: undefined };
const COPY = { ...METADATA, fromConditions: {}, isFresh: false, range: { start: 0, end: 0 } };

type Operation = (context: core.ObjectContext) => Promise<unknown>;

/** Each operation with the ACL that allows it. The read ACL has no `.rlistings`. */
const OPERATIONS: Record<string, readonly ['read' | 'write' | 'neither', Operation]> = {
  getObject: ['read', core.getObject],
  getContainer: ['neither', core.getContainer],
  putObject: ['write', (context) => core.putObject(context, UPLOAD)],
  updateObject: ['write', (context) => core.updateObject(context, () => METADATA)],
  deleteObject: ['write', (context) => core.deleteObject(context, {})],
  copyObject: ['neither', (context) => core.copyObject(context, { from: KEY, to: context.resource }, () => COPY)],
  getAccount: ['neither', core.getAccount],
  updateAccount: ['neither', (context) => core.updateAccount(context, {})],
  putContainer: ['neither', (context) => core.putContainer(context, {}, true)],
  deleteContainer: ['neither', core.deleteContainer],
  deleteMany: ['neither', async (context) => core.deleteMany(context, [KEY], () => undefined)],
};

it.each(['read', 'write'] as const)('a %s ACL on a container allows only its own operations', async (action) => {
  const clock = new TestClock();
  const users = new Users(clock);
  users.set('demo:anna', 'owner');
  for (const [name, [allowedBy, operation]] of Object.entries(OPERATIONS)) {
    const world = newWorld(clock, { authentication: users.authentication });
    const open = async (account: string, wanted: typeof action) => {
      const identity = { account, user: 'anna', keyId: 'key', isOperator: false, isMember: false };
      const credentials = { token: undefined, isSignedWith: null, referer: undefined };
      const request = { action: wanted, resource: KEY, mayDefer: false };
      return { ...(await core.openRequest(world.core, credentials, identity, request)), resource: KEY };
    };
    await core.putContainer(
      await open('demo', 'write'),
      { [`x-container-${action}`]: action === 'read' ? '.r:*' : 'other' },
      true,
    );
    await core.putObject(await open('demo', 'write'), UPLOAD);
    const outcome = await operation(await open('other', action)).then(
      () => 'allowed',
      (error: core.ObjectError) => error.reason,
    );
    expect(outcome, name).toBe(allowedBy === action ? 'allowed' : 'forbidden');
  }
});
