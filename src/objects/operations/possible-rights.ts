/** For a request whose body names its objects: decides before the body is read whether any of them could be allowed. */
import type { Permission } from '../policy/permissions.ts';
import type { Statement } from '../policy/policy.ts';
import type { ContainerContext } from './containers.ts';
import { isAllowed, isOwner } from './context.ts';
import { ObjectError } from './types.ts';

/** Throws if no role, ACL, share or policy could grant one of the permissions. Each object needs its own decision. */
export async function enforcePossibleWrite(context: ContainerContext, permissions: readonly Permission[]) {
  if (isOwner(context)) return;
  const { core, found, resource } = context;
  const statements = (found.policy?.statements ?? []).filter(({ effect }) => effect === 'Allow').map(forAnyObject);
  const widest = { ...context, resource: { ...resource, name: '*' }, found: { ...found, policy: { statements } } };
  const isPossible = found.sharing?.namesReader || permissions.some((each) => isAllowed(widest, 'write', each));
  if (!isPossible || !(await core.authentication.isOpen(resource.account)))
    throw new ObjectError('forbidden', resource.account);
}

/** Keeps only the conditions on the client, such as its address. */
function forAnyObject(statement: Statement): Statement {
  const conditions = statement.conditions.filter(({ key }) => key.startsWith('aws:'));
  return { ...statement, resources: [() => true], conditions };
}
