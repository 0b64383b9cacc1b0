/**
 * The owner's side of a group snapshot (ADR 34). The coordinator leads each volume through the steps below, and
 * publishes the snapshot points. A volume leaves the group by itself if the coordinator is unresponsive.
 */
import { ArchipelagoError, AssertionFailure, type Timer, type VolumeId } from '../../base/index.ts';
import { pendingReservation } from '../../registry/generations.ts';
import type { GroupPoint } from '../../registry/index.ts';
import type { VolumeContext } from '../context.ts';
import { OPEN_TIMEOUT_MS } from '../operations.ts';
import type { Volume } from '../volume.ts';
import { cancelReservation, drainForSnapshot, finishSnapshotPoint, takeSnapshotPoint } from './snapshot.ts';

/** The longest wait of a paused volume for the others, and of any member for a heartbeat of its coordinator. */
export const GROUP_TIMEOUT_MS = 5000;

/**
 * - `fence`: opens the volume, and finishes the fencing of previous owners and any shrink.
 * - `lock`: excludes other operations on the volume, such as a handover or another snapshot.
 * - `prepare`: reserves a generation, for which GC waits, and does most of the checkpoint.
 * - `pause`: holds new I/O, and drains the I/O in flight.
 * - `capture`: takes the snapshot point and resumes I/O. The response has the point, once it is durable.
 * - `leave`: ends the membership, after any step. An unpublished point is discarded.
 */
export type GroupStep = 'fence' | 'lock' | 'prepare' | 'pause' | 'capture' | 'leave';

export interface GroupRequest {
  /** Identifies one attempt of one coordinator. */
  readonly group: string;
  readonly id: VolumeId;
  readonly step: GroupStep | 'heartbeat';
}

type WithOpenVolume = (id: VolumeId, work: (volume: Volume) => Promise<void>) => Promise<void>;

export class GroupMembers {
  private readonly context: VolumeContext;
  private readonly withOpenVolume: WithOpenVolume;
  private readonly members = new Map<string, { steps: CoordinatedSteps; ended: Promise<void> }>();

  constructor(context: VolumeContext, withOpenVolume: WithOpenVolume) {
    this.context = context;
    this.withOpenVolume = withOpenVolume;
  }

  async serve({ group, id, step }: GroupRequest): Promise<GroupPoint | null> {
    const key = `${group}/${id}`;
    const member = this.members.get(key);
    if (step === 'heartbeat') member?.steps.heartbeat();
    else if (step === 'leave') {
      member?.steps.end(new ArchipelagoError('conflict', 'the coordinator has ended the group snapshot'));
      await member?.ended;
    } else if (member !== undefined) return member.steps.start(step);
    else if (step === 'fence') return this.join(key, id);
    else throw timeoutError(this.context.node);
    return null;
  }

  private join(key: string, id: VolumeId): Promise<GroupPoint | null> {
    const steps = new CoordinatedSteps(this.context);
    const ended = this.withOpenVolume(id, (volume) => runMember(this.context, volume, steps))
      .catch((error: unknown) => {
        if (error instanceof AssertionFailure) throw error;
        steps.end(ArchipelagoError.from(error, 'group snapshot'));
      })
      .finally(() => this.members.delete(key));
    this.members.set(key, { steps, ended });
    return steps.response.promise;
  }
}

/** Always ends by throwing, because `leave` and the timeouts interrupt the wait for the next step. */
async function runMember(context: VolumeContext, volume: Volume, steps: CoordinatedSteps): Promise<void> {
  await (await volume.own(OPEN_TIMEOUT_MS)).fenceAll();
  await volume.shrink.finish();
  await steps.waitFor('lock');
  await volume.exclusively(async () => {
    await steps.waitFor('prepare');
    const served = await volume.own(OPEN_TIMEOUT_MS);
    const { map, epoch } = served;
    const { id, name } = volume.record;
    if (map.hasUnclean) throw new ArchipelagoError('stale-epoch', `volume '${name}' was taken over`);
    if (volume.shrink.isPending) throw new ArchipelagoError('stale-epoch', `volume '${name}' was just shrunk`);
    await map.store.expectFreeSpace?.(map.naming);
    if (served.writeLog !== null) await drainForSnapshot(served.writeLog);
    await map.shortenJournal();
    const generation = await context.registry.propose<'reserveGeneration'>({ type: 'reserveGeneration', id, epoch });
    try {
      await steps.waitFor('pause');
      // The point is taken within the pause that was reported to the coordinator, or not at all.
      const point = await volume.whileStopped(served, async () => {
        await steps.waitFor('capture');
        return takeSnapshotPoint(served, generation);
      });
      await point.durable;
      finishSnapshotPoint(context, served, point.closed);
      await steps.waitFor('leave', { id, epoch, generation, root: point.root });
    } finally {
      // If the publication is in flight, the registry applies whichever command comes first.
      if (pendingReservation(volume.record) === generation) await cancelReservation(context, id, epoch, generation);
    }
  });
}

/** Pairs the requests of the coordinator with the steps of one member. */
class CoordinatedSteps {
  /** The outcome of the current step. */
  response = Promise.withResolvers<GroupPoint | null>();
  private readonly context: VolumeContext;
  private next: (PromiseWithResolvers<void> & { step: GroupStep }) | null = null;
  private endedBy: ArchipelagoError | null = null;
  private timer: Timer | null = null;
  private isPaused = false;

  constructor(context: VolumeContext) {
    this.context = context;
    this.restartTimer();
  }

  /** Completes the current step, and resolves when the coordinator requests `step`. */
  waitFor(step: GroupStep, result: GroupPoint | null = null): Promise<void> {
    if (this.endedBy !== null) throw this.endedBy;
    this.response.resolve(result);
    this.next = { ...Promise.withResolvers<void>(), step };
    return this.next.promise;
  }

  start(step: GroupStep): Promise<GroupPoint | null> {
    if (this.endedBy !== null) throw this.endedBy;
    if (this.next?.step !== step)
      throw new ArchipelagoError('invalid-argument', `the step '${step}' of a group snapshot is out of order`);
    this.isPaused = step === 'pause';
    this.restartTimer();
    this.response = Promise.withResolvers();
    this.next.resolve();
    this.next = null;
    return this.response.promise;
  }

  /** Does not extend a pause. */
  heartbeat(): void {
    if (!this.isPaused && this.endedBy === null) this.restartTimer();
  }

  end(reason: ArchipelagoError): void {
    this.endedBy ??= reason;
    this.timer?.cancel();
    this.response.reject(reason);
    this.next?.reject(reason);
  }

  private restartTimer(): void {
    this.timer?.cancel();
    this.timer = this.context.clock.setTimer(GROUP_TIMEOUT_MS, () => this.end(timeoutError(this.context.node)));
  }
}

function timeoutError(node: string): ArchipelagoError {
  return new ArchipelagoError('timeout', `node ${node} has waited too long for the group, or has restarted`, {
    hint: 'see `archipelago cluster status`, and try again',
  });
}
