/** Runs the follower of the standby on the leader, and removes the replicas that are no longer needed. */

import { onAbort } from '../../api/jobs/job.ts';
import { ArchipelagoError, type Clock, forEachBounded, pause } from '../../base/index.ts';
import type { LeaderWorker, Tenure } from '../../cluster/leader-workers.ts';
import { type RegistryChange, replicasOf, type Standby, type VolumeRecord } from '../../registry/index.ts';
import { ChangeSignal } from '../../volume/index.ts';
import { removeRecord } from '../volumes/removing.ts';
import { FollowerHost, type FollowerHostOptions } from './follower-host.ts';
import { findSucceededReplicas } from './relatives.ts';
import { awaitsBackup } from './views.ts';

const PARALLEL_REMOVALS = 4;
/** After a failure of the whole follower, the delay doubles. The record of a promotion is too urgent for that. */
const RETRY_MS = 10_000;
const MAX_RETRY_MS = 60_000;
const IDLE_MS = 3_600_000;
/** Collects the replicas that one run retires. */
const CLEANUP_MS = 2000;

export class StandbyWorker implements LeaderWorker {
  readonly name = 'standby';
  /** The lost history may have promoted the standby, or replaced its replicas. */
  readonly duringRecovery = 'pauses';
  private readonly options: FollowerHostOptions;
  private readonly changed: ChangeSignal;
  /** Those since the last pass that has ended. */
  private failures = 0;
  private running: { readonly standby: Standby; readonly controller: AbortController } | null = null;

  constructor(options: FollowerHostOptions) {
    this.options = options;
    this.changed = new ChangeSignal(options.cluster.clock);
  }

  async lead(tenure: Tenure): Promise<void> {
    onAbort(tenure.signal, () => this.changed.notify());
    await Promise.all([this.follow(tenure), this.cleanUp(tenure)]);
  }

  registryChanged(change: RegistryChange): void {
    const isReplica = change.kind === 'volume' && needsCleanup(change.volume);
    if (change.kind !== 'standby' && change.kind !== 'reset' && !isReplica) return;
    const { standby } = this.options.cluster.registry;
    const { running } = this;
    // A transfer or a hanging request must not delay the record of a promotion.
    if (running !== null && phaseOf(standby) !== phaseOf(running.standby))
      running.controller.abort(new ArchipelagoError('cancelled', 'the standby was promoted or stopped'));
    this.changed.notify();
  }

  private wait(ms: number): Promise<void> {
    return this.changed.next(this.options.cluster.clock.nowMs() + ms);
  }

  private async follow(tenure: Tenure): Promise<void> {
    const { registry, clock } = this.options.cluster;
    /** The standby that may have pins in its target, and the last one that has needed no further pass. */
    let pinning: Standby | null = null;
    let finished = '';
    while (tenure.isActive) {
      const { standby } = registry;
      if (pinning !== null && pinning.standbyId !== standby?.standbyId) {
        // If this fails, the pins expire.
        await this.runFollower(pinning, AbortSignal.any([tenure.signal, timeout(clock, RETRY_MS)]));
        pinning = null;
      } else if (standby === null || phaseOf(standby) === finished) await this.wait(IDLE_MS);
      else {
        pinning = standby;
        this.running = { standby, controller: new AbortController() };
        const signal = AbortSignal.any([tenure.signal, this.running.controller.signal]);
        const hasEnded = await this.runFollower(standby, signal);
        if (hasEnded && registry.standby?.promotion?.isRecorded && standby.promotion) finished = phaseOf(standby);
        const retryMs = hasEnded ? 0 : clock.nowMs() + this.retryDelayMs(standby);
        const isRequested = () =>
          registry.standby !== null && registry.standby.wantedPass > registry.standby.finishedPass;
        await this.wait(hasEnded || signal.aborted ? 0 : 500);
        while (!signal.aborted && !isRequested() && clock.nowMs() < retryMs) await this.wait(retryMs - clock.nowMs());
        this.running = null;
      }
    }
  }

  private retryDelayMs({ promotion }: Standby): number {
    return promotion === null ? Math.min(MAX_RETRY_MS, RETRY_MS * 2 ** (this.failures - 1)) : RETRY_MS;
  }

  /** Returns false after a failure, which the standby's record shows. */
  private runFollower(standby: Standby, signal: AbortSignal): Promise<boolean> {
    const host = new FollowerHost(this.options, standby, this.changed);
    return host.run(signal).then(
      () => !signal.aborted,
      (error: unknown) => {
        this.failures = host.hasFinishedPass ? 1 : this.failures + 1;
        if (!signal.aborted)
          this.options.cluster.log.warn({ error: String(error) }, 'the standby cannot follow its target');
        return false;
      },
    );
  }

  private async cleanUp(tenure: Tenure): Promise<void> {
    const { registry, clock } = this.options.cluster;
    while (tenure.isActive) {
      await pause(clock, CLEANUP_MS, tenure.signal);
      if (!tenure.isActive) return;
      await this.removeUnneeded().then(
        () => tenure.succeeded(),
        (error: unknown) => tenure.failed(error),
      );
      const isTidy = !registry.replicas().some(needsCleanup) && findSucceededReplicas(registry).length === 0;
      if (isTidy && tenure.isActive) await this.wait(IDLE_MS);
    }
  }

  private async removeUnneeded(): Promise<void> {
    const { cluster } = this.options;
    const { registry } = cluster;
    const { standby } = registry;
    const promoted = standby?.promotion
      ? replicasOf(registry.replicas(), standby).filter(({ replica }) => replica.state === 'promoted')
      : [];
    const ids = promoted.filter((record) => !awaitsBackup(registry, record)).map(({ id }) => id);
    if (ids.length > 0)
      await cluster.propose({ type: 'retireReplicas', standbyId: standby!.standbyId, ids: ids.slice(0, 1000) });
    const retired = registry.replicas().filter((record) => record.replica.state === 'retired' && !record.protected);
    await forEachBounded([...retired, ...findSucceededReplicas(registry)], PARALLEL_REMOVALS, (record) =>
      removeRecord(cluster, record).catch((error: unknown) => {
        // An operator may be reading it.
        if (!(error instanceof ArchipelagoError && error.code === 'in-use')) throw error;
      }),
    );
  }
}

const needsCleanup = ({ replica }: VolumeRecord) => replica?.state === 'promoted' || replica?.state === 'retired';

const phaseOf = (standby: Standby | null) => `${standby?.standbyId} ${standby?.promotion !== null}`;

function timeout(clock: Clock, ms: number): AbortSignal {
  const controller = new AbortController();
  clock.setTimer(ms, () => controller.abort(new ArchipelagoError('timeout', 'the target has not responded')));
  return controller.signal;
}
