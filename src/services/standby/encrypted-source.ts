/**
 * A standby with a plain store follows an encrypted cluster only with the operator's consent. One that has chosen its
 * source before that recorded its encryption continues, because a stop would age its data. It gets a health finding.
 */
import { plainStoreError } from '../../backup/encrypted-source.ts';
import { supports } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Standby } from '../../registry/index.ts';

export const refusalToFollow = () => plainStoreError('repeat `archipelago standby follow`');

/** For a plain store. Throws if the standby must not choose this source. */
export async function admitEncryptedSource(cluster: ClusterAccess, { standbyId }: Standby): Promise<void> {
  const { standby, level } = cluster.registry;
  if (standby?.standbyId !== standbyId || standby.target.allowPlain || standby.exposesSource) return;
  if (standby.clusterId === null) throw refusalToFollow();
  if (supports(level, 'plainTargetConsent'))
    await cluster.propose({ type: 'markStandbySource', standbyId, allowPlain: false });
}
