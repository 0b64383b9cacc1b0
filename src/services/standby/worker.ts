/**
 * The leader's worker for a standby: it keeps a follower running, and removes the replicas that are no longer needed.
 *
 * A **standby** keeps a **replica**, a protected snapshot, of each volume that another cluster backs up to a target.
 * The **follower** is the process that updates the replicas. It **pins** their runs in the target against pruning. A
 * **promotion** turns the replicas into volumes, and the follower then records it in the target. The **phase** of a
 * standby is its id, and whether it is promoted.
 *
 * One loop repeats the step that `nextStep` chooses: release the pins of a stopped standby, follow, wait before a
 * retry, or idle. A second loop retires each promoted replica once its volume no longer awaits a backup, and removes
 * the replicas that are retired, or that the present standby has succeeded, unless they are protected or in use.
 *
 * Invariant: the worker runs at most one follower, and aborts it when the phase changes, so no transfer can delay the
 * record of a promotion. It idles only without a standby, while a recovery is unconfirmed, or once the promotion is
 * recorded and needs no further pass. Only the short pass that releases the pins of a stopped standby ends by its
 * timeout instead of an abort.
 */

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
const MIN_RETRY_MS = 500;
const MAX_RETRY_MS = 60_000;
const IDLE_MS = 3_600_000;
/** This pause collects the replicas that one run retires. */
const CLEANUP_MS = 2000;

/** The latest follower of this tenure. Its standby may have pins in the target. */
export interface LastFollower {
  readonly standby: Standby;
  /** After `finished`, the phase needs no further follower. After `failed`, the next one must wait. */
  readonly outcome: 'finished' | 'failed' | 'ended';
}

export function nextStep(
  standby: Standby | null,
  last: LastFollower | null,
): 'release-pins' | 'follow' | 'retry' | 'idle' {
  if (last !== null && last.standby.standbyId !== standby?.standbyId) return 'release-pins';
  if (standby === null || standby.awaitsConfirmation) return 'idle';
  if (last === null || last.outcome === 'ended' || !isSamePhase(standby, last.standby)) return 'follow';
  return last.outcome === 'failed' ? 'retry' : 'idle';
}

export class StandbyWorker implements LeaderWorker {
  readonly name = 'standby';
  /** The lost history may have promoted the standby, or replaced its replicas. */
  readonly duringRecovery = 'pauses';
  private readonly options: FollowerHostOptions;
  private readonly changed: ChangeSignal;
  /** The number of followers that have failed since the last finished pass. */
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
    if (running !== null && !isSamePhase(standby, running.standby))
      running.controller.abort(new ArchipelagoError('cancelled', 'the standby was promoted or stopped'));
    this.changed.notify();
  }

  private wait(ms: number): Promise<void> {
    return this.changed.next(this.options.cluster.clock.nowMs() + ms);
  }

  private async follow(tenure: Tenure): Promise<void> {
    const { registry, clock } = this.options.cluster;
    let last: LastFollower | null = null;
    while (tenure.isActive) {
      const { standby } = registry;
      switch (nextStep(standby, last)) {
        case 'release-pins':
          // The follower of a stopped standby only releases its pins. If it fails, they expire.
          await this.runFollower(last!.standby, AbortSignal.any([tenure.signal, timeout(clock, RETRY_MS)]));
          last = null;
          break;
        case 'follow':
          last = { standby: standby!, outcome: await this.followPhase(standby!, tenure) };
          break;
        case 'retry':
          await this.awaitRetry(last!.standby, tenure);
          last = { standby: last!.standby, outcome: 'ended' };
          break;
        case 'idle':
          await this.wait(IDLE_MS);
      }
    }
  }

  /** Runs one follower until it ends or fails, or the phase changes. */
  private async followPhase(standby: Standby, tenure: Tenure): Promise<LastFollower['outcome']> {
    this.running = { standby, controller: new AbortController() };
    const signal = AbortSignal.any([tenure.signal, this.running.controller.signal]);
    const hasEnded = await this.runFollower(standby, signal);
    this.running = null;
    if (!hasEnded && !signal.aborted) return 'failed';
    const isRecorded = standby.promotion !== null && this.options.cluster.registry.standby?.promotion?.isRecorded;
    // Followers that end at once must not starve the event loop.
    await this.wait(0);
    return hasEnded && isRecorded ? 'finished' : 'ended';
  }

  /** Waits for the delay after a failure. A request for a pass or a new phase ends it early. */
  private async awaitRetry(failed: Standby, tenure: Tenure): Promise<void> {
    const { registry, clock } = this.options.cluster;
    const retryMs = clock.nowMs() + this.retryDelayMs(failed);
    const mustWait = ({ standby } = registry) =>
      standby !== null && isSamePhase(standby, failed) && standby.wantedPass <= standby.finishedPass;
    await this.wait(MIN_RETRY_MS);
    while (tenure.isActive && mustWait() && clock.nowMs() < retryMs) await this.wait(retryMs - clock.nowMs());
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

const isSamePhase = (current: Standby | null, { standbyId, promotion }: Standby) =>
  current?.standbyId === standbyId && (current.promotion === null) === (promotion === null);

function timeout(clock: Clock, ms: number): AbortSignal {
  const controller = new AbortController();
  clock.setTimer(ms, () => controller.abort(new ArchipelagoError('timeout', 'the target has not responded')));
  return controller.signal;
}
