/**
 * The parts of volume operations that are reserved for admins. An account can download the snapshots of its volumes,
 * so a caller who chooses a volume's account can publish any data to any tenant. A snapshot and its clones inherit
 * the account of their source, which moves no data between tenants. The clone of an object inherits none.
 */
import type { AdminHandlers, Input, RequestContext } from '../../api/handlers.ts';
import { requireRole } from '../../api/roles.ts';
import { ACCOUNT_LABEL, labelPolicy } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { VolumeRecord } from '../../registry/index.ts';

type Guarded = Pick<
  AdminHandlers,
  'createVolume' | 'cloneSnapshot' | 'cloneVolume' | 'cloneFile' | 'labelVolume' | 'revertVolume'
>;

const SETS_ACCOUNT = 'choosing the account of a volume';

export function guardAccounts<Handlers extends Guarded>(cluster: ClusterAccess, handlers: Handlers): Handlers {
  const guarded: Guarded = {
    async createVolume(input, context) {
      checkNewVolume(input.body, context);
      return handlers.createVolume(input, context);
    },
    async cloneSnapshot(input, context) {
      checkNewVolume(input.body, context);
      return handlers.cloneSnapshot(input, context);
    },
    async cloneVolume(input, context) {
      checkNewVolume(input.body, context);
      return handlers.cloneVolume(input, context);
    },
    cloneFile(input, context) {
      checkNewVolume(input.body, context);
      return handlers.cloneFile(input, context);
    },
    async labelVolume(input, context) {
      checkLabels(input.body, context);
      return handlers.labelVolume(input, context);
    },
    async revertVolume(input, context) {
      if (context.principal.role === 'admin') return handlers.revertVolume(input, context);
      const snapshot = await cluster.find(input.body.snapshot);
      const volume = await cluster.find(input.name);
      // The volume has changed its account since the snapshot, which has the data of the previous one.
      if (accountOf(snapshot) !== accountOf(volume))
        requireRole(context.principal, 'admin', 'reverting to a snapshot of another account');
      // By id, so that a rename cannot substitute other records for the checked ones.
      const body = { ...input.body, snapshot: `id:${snapshot.id}` };
      return handlers.revertVolume({ ...input, name: `id:${volume.id}`, body }, context);
    },
  };
  return { ...handlers, ...guarded };
}

/** A null account publishes nothing, so an operator may pass that. */
function checkNewVolume(
  { account, labels = {} }: Pick<Input<'cloneFile'>['body'], 'account' | 'labels'>,
  context: RequestContext,
): void {
  if (typeof account === 'string') requireRole(context.principal, 'admin', SETS_ACCOUNT);
  checkLabels(labels, context);
}

function checkLabels(labels: object, { principal }: RequestContext): void {
  for (const key of Object.keys(labels))
    requireRole(principal, labelPolicy(key).role, key === ACCOUNT_LABEL ? SETS_ACCOUNT : `changing the label '${key}'`);
}

const accountOf = ({ labels }: VolumeRecord) => labels[ACCOUNT_LABEL] || null;
