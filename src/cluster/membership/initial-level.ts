/**
 * Raises a new cluster to the newest feature level. It is at the floor until then, so that first members of
 * two consecutive versions can form a cluster.
 *
 * Only the founder raises it: the control process whose registration was the first in the cluster's history. No later
 * start is the founder, so a restart during a rolling upgrade never raises the level.
 */
import { ArchipelagoError, type Clock, type LivenessEpoch, type Log, pause } from '../../base/index.ts';
import type { Registry, RegistryChange } from '../../registry/index.ts';

const RETRY_MS = 100;

export interface InitialLevelOptions {
  readonly node: string;
  /** The names in `bootstrap.members`. */
  readonly firstMembers: readonly string[];
  /** The program's version. */
  readonly version: string;
  readonly registry: Pick<Registry, 'nodes'>;
  readonly raise: () => Promise<{ level: number }>;
  readonly clock: Clock;
  readonly log: Log;
}

export class InitialLevel {
  private readonly options: InitialLevelOptions;
  /** The first registration in the log is this node's. A restarted node may see that again when it replays the log. */
  private isFirstNode = false;
  /** This process registered the node for the first time. */
  private isFirstStart = false;
  /** The level is being raised, or must be left to the operator. */
  private isDecided = false;

  constructor(options: InitialLevelOptions) {
    this.options = options;
  }

  registryChanged(change: RegistryChange): void {
    if (change.kind !== 'node' || this.isDecided) return;
    const { node, version, registry } = this.options;
    if (change.node.name === node && registry.nodes().length === 1) this.isFirstNode = true;
    // Final: when that member is upgraded later, the operator decides whether to finish the upgrade.
    if (change.node.version !== version) this.isDecided = true;
    this.raiseIfComplete();
  }

  /** Called when the registry has accepted a start of this process. */
  registered(livenessEpoch: LivenessEpoch): void {
    if (livenessEpoch === 1) this.isFirstStart = true;
    this.raiseIfComplete();
  }

  private raiseIfComplete(): void {
    if (this.isDecided || !this.isFirstNode || !this.isFirstStart) return;
    const registered = this.options.registry.nodes().map(({ name }) => name);
    if (!this.options.firstMembers.every((name) => registered.includes(name))) return;
    this.isDecided = true;
    void this.raise();
  }

  private async raise(): Promise<void> {
    const { raise, clock, log } = this.options;
    // The first pause moves the proposal out of the call in which Raft applies an entry.
    for (let delayMs = 0; ; delayMs = RETRY_MS) {
      await pause(clock, delayMs);
      try {
        log.info({ featureLevel: (await raise()).level }, 'the new cluster is at the newest feature level');
        return;
      } catch (error) {
        const { code, message } = ArchipelagoError.from(error, 'raising the feature level');
        if (code !== 'unavailable' && code !== 'timeout') {
          log.warn(
            { error: message, hint: 'archipelago cluster upgrade --finish' },
            'the feature level of the new cluster was not raised',
          );
          return;
        }
      }
    }
  }
}
