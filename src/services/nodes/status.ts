/** This node's part of the cluster status. */

import { hostname } from 'node:os';
import type { ClusterView } from '../../api/admin.ts';
import type { NodeProbes } from '../../api/probes.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { RaftAdmission } from '../../cluster/membership/admission.ts';
import type { NodeStatus } from '../../cluster/protocol.ts';
import { advertisedAddresses, advertisedNbdAddress } from '../../daemon/announced.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { NBD_ALIAS, NbdAlias } from '../../daemon/nbd-alias.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { VERSION } from '../../daemon/version.ts';
import type { RegistryBackupWriter } from '../../recovery/registry-backup/writer.ts';
import type { StoreSpaceMonitor } from '../metrics/store-space.ts';
import type { DrainMark } from './drain-mark.ts';

/** How long a request for the NBD clients waits for the data process. */
export const CLIENTS_WITHIN_MS = 300;

export interface StatusReporterOptions {
  readonly config: NodeConfig;
  readonly child: Pick<DataChild, 'pid' | 'request'>;
  readonly links: () => Pick<ClusterLinks, 'addresses'>;
  readonly admission: Pick<RaftAdmission, 'isStoreUnresponsive'>;
  readonly registryBackup: Pick<RegistryBackupWriter, 'behindMs'>;
  readonly space: Pick<StoreSpaceMonitor, 'status'>;
  readonly drainMark: Pick<DrainMark, 'mode'>;
  /** Returns undefined early in the node's start. */
  readonly probes: () => NodeProbes | undefined;
  readonly isReady: () => boolean;
}

export class StatusReporter {
  private readonly options: StatusReporterOptions;

  constructor(options: StatusReporterOptions) {
    this.options = options;
  }

  processes() {
    const { pid } = this.options.child;
    const probes = this.options.probes();
    const drained = this.options.drainMark.mode;
    return {
      lease: this.options.isReady(),
      version: VERSION,
      control: process.pid,
      data: pid === null ? [] : [pid],
      host: this.options.config.host ?? hostname(),
      ...(drained && { drained }),
      ...(probes && { probes }),
    };
  }

  async status(): Promise<NodeStatus> {
    const { config } = this.options;
    // A busy or absent data process only leaves out the client count.
    const statistics = this.options.child.request('figures', {}, CLIENTS_WITHIN_MS).catch(() => null);
    const [store, data] = await Promise.all([this.store(), statistics]);
    const { probes, ...processes } = this.processes();
    const { location, usedBytes, availableBytes } = store;
    const space = location !== '' && { usedBytes, availableBytes };
    const [control] = advertisedAddresses(config, 'control', this.options.links().addresses);
    const nbdAddress = advertisedNbdAddress(config, control);
    const alias = new NbdAlias(config).state();
    return {
      ...processes,
      ...(probes && { probes: { ...probes, store: { ...probes.store, ...space } } }),
      nbdSocket: config.nbd.socket,
      ...(alias === 'own' && { nbdAlias: NBD_ALIAS }),
      ...(alias === 'foreign' && { nbdAlias: null }),
      ...(nbdAddress && { nbdAddress }),
      ...(config.nbd.tls && { nbdTls: true }),
      store,
      ...(data && { clients: { attached: data.clients, limit: data.clientLimit } }),
    };
  }

  async store(): Promise<ClusterView['store']> {
    const { kind } = this.options.config.store;
    const known = await this.options.space.status();
    const { behindMs } = this.options.registryBackup;
    return {
      ...(known ?? { kind, location: '', usedBytes: 0, availableBytes: null }),
      ...(keyFileOf(this.options.config.store) !== undefined && { encrypted: true }),
      ...(this.options.admission.isStoreUnresponsive && { silent: true }),
      ...(behindMs !== null && { copyBehindMs: behindMs }),
    };
  }
}
