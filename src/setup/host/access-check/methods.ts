import type { NodeConfig } from '../../../daemon/config.ts';
import type { JobKind } from '../../../daemon/job/protocol.ts';
import type { SystemUser } from '../../../daemon/users.ts';

interface AccessRequest {
  readonly user: SystemUser;
  readonly store: NodeConfig['store'];
  readonly clusterId: string;
  /** True if the node will create the store, which may therefore be absent. */
  readonly isNewCluster: boolean;
  /** Files that the node reads. */
  readonly files: readonly string[];
}

export const ACCESS_CHECK_JOB: JobKind<AccessRequest, void> = { name: 'access-check', parent: {} };

export interface StoreCluster {
  readonly clusterId: string;
  /** The reason why the node's key, or its lack of one, does not open the store. */
  readonly keyMismatch: string | null;
}

export const STORE_CLUSTER_JOB: JobKind<Pick<AccessRequest, 'store' | 'files'>, StoreCluster | null> = {
  name: 'store-cluster',
  parent: {},
};
