/** The handlers with which the operator links users to people at an OpenID Connect provider. */
import { randomBytes } from 'node:crypto';
import type { AdminHandlers } from '../../api/handlers.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Person } from '../../objects/index.ts';
import { endAccess, findUser, type UserOptions, userView } from './users.ts';

export const newLinkId = (): string => randomBytes(8).toString('hex');

export function newLink({ issuer, subject, displayName }: Person, clock: Clock) {
  return { id: newLinkId(), issuer, subject, displayName, linkedAtMs: Math.floor(clock.wallMs()) };
}

export function ssoHandlers(cluster: ClusterAccess, options: UserOptions) {
  return {
    async linkUser({ account, user: name, body }) {
      await cluster.barrier();
      const issuer = body.issuer ?? options.config.files?.oidc?.issuer;
      if (issuer === undefined)
        throw new ArchipelagoError('invalid-argument', 'this node has no `files.oidc.issuer`', {
          hint: 'name the provider with --issuer',
        });
      const link = newLink({ ...body, issuer }, cluster.clock);
      return userView(await cluster.propose({ type: 'linkUser', account, name, link }));
    },
    async unlinkUser({ account, user: name }) {
      const { sso } = await findUser(cluster, account, name);
      if (sso === undefined)
        throw new ArchipelagoError('not-found', `user ${account}:${name} has no single sign-on`, {
          hint: 'list the linked users with `archipelago account sso ls`',
        });
      const user = await cluster.propose({ type: 'unlinkUser', account, name, linkId: sso.id });
      return endAccess(cluster, options, userView(user));
    },
  } satisfies Partial<AdminHandlers>;
}
