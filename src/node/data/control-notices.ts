/**
 * Applies the notices of the control process: registry changes, the liveness epoch and the lease deadline. The index
 * process receives them in the same order.
 */

import type { LivenessEpoch, VolumeId } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { Peers } from '../../cluster/data-peers.ts';
import type { IndexChild } from '../../cluster/index-child.ts';
import type { IndexRoutes } from '../../cluster/index-routes.ts';
import type { LeaseNotice, LivenessNotice, RegistryNotice, RegistryTable } from '../../cluster/protocol.ts';
import type { NbdServer } from '../../gateway/nbd/server.ts';
import {
  type DamageEntry,
  damageKey,
  type Healing,
  healedSince,
  healingsOf,
  isDamageTracked,
  type VolumeRecord,
} from '../../registry/index.ts';
import type { ClientTable } from '../../services/nbd-clients/client-table.ts';
import type { Disconnects } from '../../services/nbd-clients/disconnects.ts';
import type { NamedWriters } from '../../services/nbd-clients/named-writers.ts';
import type { NodeLease, Volumes } from '../../volume/index.ts';

interface Receivers {
  readonly index: Pick<IndexChild, 'notify'>;
  readonly routes: Pick<IndexRoutes, 'update'>;
  readonly writers?: Pick<NamedWriters, 'reconcile'>;
  readonly clients?: Pick<ClientTable, 'update' | 'remove'>;
}

export class ControlNotices {
  livenessEpoch = 0 as LivenessEpoch;
  level = 0;
  private damageKeys = new Set<string>();
  private healings = new Map<string, Healing>();
  private readonly volumes: Volumes;
  private readonly index: Receivers['index'];
  private readonly routes: Receivers['routes'];
  private readonly writers: Receivers['writers'];
  private readonly clients: Receivers['clients'];
  private readonly peers: Pick<Peers, 'replaceAll' | 'update' | 'remove'>;
  private readonly nodeLease: NodeLease;
  private readonly disconnects: Disconnects;
  private readonly servers: readonly Pick<NbdServer, 'checkSizes' | 'checkAccess'>[];

  constructor(
    volumes: Volumes,
    { index, routes, writers, clients }: Receivers,
    peers: Pick<Peers, 'replaceAll' | 'update' | 'remove'>,
    nodeLease: NodeLease,
    disconnects: Disconnects,
    servers: readonly Pick<NbdServer, 'checkSizes' | 'checkAccess'>[],
  ) {
    this.servers = servers;
    this.disconnects = disconnects;
    this.volumes = volumes;
    this.index = index;
    this.routes = routes;
    this.writers = writers;
    this.clients = clients;
    this.peers = peers;
    this.nodeLease = nodeLease;
  }

  table({ volumes, nodes, level, damageKeys, healings = [] }: RegistryTable): void {
    this.healings = new Map(healings.map((healing) => [damageKey(healing), healing]));
    this.damageKeys = new Set(damageKeys);
    this.level = level;
    this.index.notify('table', { volumes, nodes, level });
    this.peers.replaceAll(nodes);
    for (const volume of volumes) this.updateClients(volume);
    this.volumes.replaceAll(volumes);
    this.writers?.reconcile(volumes.map(({ id }) => id));
    this.routes.update(volumes.find(({ kind }) => kind === 'table') ?? null);
    this.checkClients();
  }

  registry(notice: RegistryNotice): void {
    this.index.notify('registry', notice);
    if ('volume' in notice) {
      this.updateClients(notice.volume);
      this.volumes.update(notice.volume);
      this.writers?.reconcile([notice.volume.id]);
      if (notice.volume.kind === 'table') this.routes.update(notice.volume);
      this.checkClients();
    } else if ('removed' in notice) {
      this.disconnects.remove(notice.removed);
      this.volumes.remove(notice.removed);
      this.clients?.remove(notice.removed);
      this.checkClients();
    } else if ('removedNode' in notice) this.peers.remove(notice.removedNode);
    else if ('node' in notice) this.peers.update(notice.node);
    else this.level = notice.level;
  }

  damageChanged(entry: DamageEntry, isDropped: boolean): void {
    if (isDropped) this.healings.delete(damageKey(entry));
    else for (const healing of healingsOf([entry])) this.healings.set(damageKey(entry), healing);
    if (!isDropped && isDamageTracked(entry)) this.damageKeys.add(damageKey(entry));
    else if (this.damageKeys.delete(damageKey(entry)) && !isDropped) this.volumes.damageCleared();
  }

  healedSince(snapshotId: VolumeId): ObjectName[] {
    return healedSince(this.healings.values(), snapshotId);
  }

  isOnDamageRecord(block: ObjectName): boolean {
    return this.damageKeys.has(damageKey(block));
  }

  private updateClients(record: VolumeRecord): void {
    this.disconnects.update(record);
    this.clients?.update(record);
  }

  private checkClients(): void {
    for (const server of this.servers) {
      server.checkAccess();
      server.checkSizes();
    }
  }

  lease({ livenessEpoch, deadlineMs }: LeaseNotice): void {
    this.index.notify('lease', { livenessEpoch, deadlineMs });
    this.nodeLease.extend(livenessEpoch, deadlineMs);
  }

  liveness({ livenessEpoch }: LivenessNotice): void {
    this.index.notify('liveness', { livenessEpoch });
    this.livenessEpoch = livenessEpoch;
    this.nodeLease.begin(livenessEpoch);
  }
}
