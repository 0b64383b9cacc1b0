/** The handlers that suspend and resume users. `registry/accounts/suspensions.ts` has the rules. */
import type { AdminHandlers } from '../../api/handlers.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { isAccountOpen, isSuspended, type User } from '../../registry/index.ts';
import { endAccess, findUser, type UserOptions, userView } from './users.ts';

export function suspensionHandlers(cluster: ClusterAccess, options: UserOptions) {
  const { registry, clock } = cluster;
  const now = () => Math.floor(clock.wallMs());
  /** This node may not have applied the command yet. */
  function viewOf(user: User) {
    const users = [user, ...registry.usersOf(user.account).filter(({ name }) => name !== user.name)];
    const effects = { accountClosed: !isAccountOpen(users), temporaryUrlsRefused: !isAccountOpen(users, true) };
    return { ...userView(user), ...effects };
  }
  return {
    async suspendUser({ account, user: name }) {
      await findUser(cluster, account, name);
      const user = await cluster.propose({ type: 'suspendUser', account, name, atMs: now() });
      return endAccess(cluster, options, viewOf(user));
    },
    async resumeUser({ account, user: name }) {
      const user = await findUser(cluster, account, name);
      if (!isSuspended(user)) return viewOf(user);
      const suspendedAtMs = user.suspension!.changedAtMs;
      return viewOf(await cluster.propose({ type: 'resumeUser', account, name, atMs: now(), suspendedAtMs }));
    },
  } satisfies Partial<AdminHandlers>;
}
