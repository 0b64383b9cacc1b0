/**
 * A node fetches the master key of a scheduled target from the other members when it first needs it. That also covers
 * nodes that were down at the creation of the schedule, or have joined since, and keeps the key out of the registry.
 */

import { join } from 'node:path';
import { isSameLocation } from '../../backup/target/location.ts';
import type { PinnedDirectory } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import type { NodeKeys } from '../../daemon/node-keys.ts';
import { Keyring } from './keyring.ts';
import type { TargetReference } from './methods.ts';

const KEYS_DIRECTORY = 'backup-keys';

export class KeySharing {
  readonly keyring: Keyring;
  private readonly cluster: ClusterAccess;
  private readonly home: PinnedDirectory | undefined;

  constructor(
    cluster: ClusterAccess,
    dataDirectory: string,
    { home, keys }: { home?: PinnedDirectory; keys?: NodeKeys },
  ) {
    this.cluster = cluster;
    this.home = home;
    const sealingKey = async () => (keys?.sealsAt(cluster.registry.level) ? keys.nodeKey() : undefined);
    this.keyring = new Keyring(join(dataDirectory, KEYS_DIRECTORY), sealingKey, home);
  }

  /** Responds to another member. */
  async share(targetId: string): Promise<string | null> {
    return (await this.keyring.find(targetId))?.export().toString() ?? null;
  }

  /**
   * Fetches the key for an operation. A request of the dashboard names only a location, so the result requires
   * encryption wherever a schedule does.
   */
  async resolve(reference: TargetReference): Promise<TargetReference> {
    // The operation's process reads credentials and stores keys in the node's directory.
    if (this.home !== undefined) await this.home.expectInPlace();
    const scheduled = reference.id === undefined ? this.encryptedTargetAt(reference.location) : reference;
    if (!scheduled?.encrypted) return reference;
    if ((await this.keyring.find(scheduled.id!)) === null) await this.fetch(scheduled.id!);
    return { ...reference, encrypted: reference.encrypted ?? true };
  }

  private encryptedTargetAt(location: string) {
    const { schedules, standby } = this.cluster.registry;
    return [...Array.from(schedules.values(), ({ target }) => target), standby?.target].find(
      (target) => target?.encrypted && isSameLocation(target.location, location),
    );
  }

  private async fetch(targetId: string): Promise<void> {
    const { cluster } = this;
    for (const { name, alive } of cluster.registry.nodes()) {
      if (!alive || name === cluster.node) continue;
      // If no node responds with the key, the operation reports that it is missing.
      const key = await cluster.atNode(name, 'backupKey', { targetId }).catch(() => null);
      const master = key === null ? null : MasterKey.parse(Buffer.from(key));
      if (master?.id === targetId) return this.keyring.add(master);
    }
  }
}
