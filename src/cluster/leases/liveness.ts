/**
 * Tracks the liveness epoch under which this node's processes own volumes. It also forwards registry changes to the
 * data process in log order, so that a response never precedes the changes that it depends on.
 */
import type { LivenessEpoch, Log } from '../../base/index.ts';
import {
  type Command,
  type CommandValues,
  damageKey,
  healingsOf,
  isDamageTracked,
  type Registry,
  type RegistryChange,
} from '../../registry/index.ts';
import type { DataChannel } from '../data-child.ts';
import type { RegistryTable } from '../protocol.ts';
import type { NodeLeases } from './leases.ts';

export interface NodeLivenessOptions {
  readonly node: string;
  readonly registry: Registry;
  readonly log: Log;
  readonly leases: () => NodeLeases | null;
  /** Behaves like `proposeUntilKnown`. */
  readonly propose: <Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
  ) => Promise<CommandValues[Type]>;
  /** Kills the current data process, which is then replaced. */
  readonly restartData: () => void;
  /** Called when the lease has expired. `ping` settles when the data process has responded or exited. */
  readonly onExpiry?: (ping: Promise<void>) => void;
}

export class NodeLiveness {
  /** The number of leases that expired while the processes were running. */
  expirations = 0;
  private readonly options: NodeLivenessOptions;
  private current: LivenessEpoch | null = null;
  /** The data process that is in use. */
  private channel: DataChannel | null = null;
  /** The liveness epoch that expired under running processes, until they have a new one. */
  private reviving: LivenessEpoch | null = null;

  constructor(options: NodeLivenessOptions) {
    this.options = options;
  }

  /** The current liveness epoch, or null until the registry has assigned one. */
  get livenessEpoch(): LivenessEpoch | null {
    return this.current;
  }

  /** Ends the liveness epoch. Called when a new data process has started, which proves the previous one dead. */
  end(): void {
    this.current = null;
    this.options.leases()?.begin(null);
  }

  /**
   * Activates a new data process, and returns its liveness epoch. Committing `start` ends all ownerships of its
   * predecessor.
   */
  async begin(channel: DataChannel, start: Extract<Command, { type: 'startNode' }>): Promise<LivenessEpoch> {
    const { livenessEpoch } = await this.options.propose<'startNode'>(start);
    this.current = livenessEpoch;
    const hadClients = this.options.registry.volumesWithClientsAt(this.options.node);
    // There is no await since the result above, so no registry change falls between this table and the later notices.
    const active = channel.request('activate', { livenessEpoch, hadClients, ...this.table() });
    this.channel = channel;
    this.options.leases()?.begin(livenessEpoch);
    // If the result arrived late, the same batch of entries may have expired this lease, and no later change reports
    // that.
    this.checkOwnRecord();
    await active;
    this.options.log.info({ livenessEpoch }, 'ready');
    return livenessEpoch;
  }

  /** Resolves when the data process has responded, and has therefore applied all earlier notices. */
  async pingData(): Promise<void> {
    await this.channel?.request('ping', {});
  }

  notifyDeadline(livenessEpoch: LivenessEpoch, deadlineMs: number): void {
    this.channel?.notify('lease', { livenessEpoch, deadlineMs });
  }

  registryChanged(change: RegistryChange): void {
    const { channel } = this;
    this.options.leases()?.registryChanged(change);
    switch (change.kind) {
      case 'volume':
        channel?.notify('registry', { volume: change.volume });
        break;
      case 'removed':
        channel?.notify('registry', { removed: change.volume.id });
        break;
      case 'node':
        channel?.notify('registry', { node: change.node });
        this.checkOwnRecord();
        break;
      case 'nodeRemoved':
        channel?.notify('registry', { removedNode: change.name });
        break;
      case 'level':
        channel?.notify('registry', { level: change.level });
        break;
      case 'collection':
        // This includes the GC cycles of other nodes, because each process has its own open descriptors.
        channel?.notify('collected', {});
        break;
      case 'damage':
        channel?.notify('damageChanged', change);
        break;
      case 'eviction':
        if (change.isTotal) channel?.notify('table', this.table());
        else channel?.notify('cacheStamp', { stamp: change.stamp });
        break;
      case 'reset':
        channel?.notify('table', this.table());
        this.checkOwnRecord();
        break;
    }
  }

  private table(): RegistryTable {
    const { registry } = this.options;
    const entries = registry.damageEntries();
    const damage = {
      damageKeys: entries.filter(isDamageTracked).map(damageKey),
      damagedBlocks: entries.flatMap(({ generation, index, isHealed }) => (isHealed ? [] : { generation, index })),
      healings: healingsOf(entries),
    };
    const { level, cacheStamp } = registry;
    return { volumes: registry.sortedRecords(), nodes: registry.nodes(), level, cacheStamp, ...damage };
  }

  /**
   * Checks this node's registry record. A duplicate `startNode` that commits late ends the ownerships of the current
   * data process, which must then restart.
   */
  private checkOwnRecord(): void {
    const { node, registry, log, restartData } = this.options;
    const record = registry.node(node);
    if (this.current === null || !record) return;
    if (record.livenessEpoch === this.current) {
      if (!record.alive) void this.revive(this.current);
      return;
    }
    if (this.reviving === this.current) {
      this.revived(record.livenessEpoch);
      return;
    }
    log.warn(
      { mine: this.current, registry: record.livenessEpoch },
      'the registry has a newer liveness epoch for this node: restarting the data process',
    );
    this.current = null;
    this.channel = null;
    restartData();
  }

  /**
   * Requests a new liveness epoch once the data process responds. The lease and all ownerships have expired although
   * the processes are alive: the node was paused or partitioned.
   */
  private async revive(livenessEpoch: LivenessEpoch): Promise<void> {
    if (this.reviving !== null) return;
    this.reviving = livenessEpoch;
    const { node, leases, log, propose, onExpiry } = this.options;
    this.expirations++;
    log.warn({ livenessEpoch }, 'the lease of this node has expired, and its volumes have failed over');
    leases()?.begin(null);
    try {
      const ping = this.pingData();
      onExpiry?.(ping);
      await ping;
      await propose<'reviveNode'>({ type: 'reviveNode', node, livenessEpoch });
    } catch (error) {
      // The data process has died or was restarted. Its successor's start assigns a new liveness epoch too.
      log.info({ error: String(error) }, 'the liveness epoch was not renewed');
    }
    if (this.reviving === livenessEpoch) this.reviving = null;
  }

  /**
   * Runs synchronously with the registry change: the data process has been notified of all lost volumes, and later
   * notices belong to the new epoch.
   */
  private revived(livenessEpoch: LivenessEpoch): void {
    this.reviving = null;
    this.current = livenessEpoch;
    this.channel?.notify('liveness', { livenessEpoch });
    this.options.leases()?.begin(livenessEpoch);
    this.options.log.info({ livenessEpoch }, 'ready again');
  }
}
