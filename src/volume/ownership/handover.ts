/**
 * Hands a volume over to another node. Guest I/O pauses from the moment that admission stops until the next owner
 * serves, so as much as possible happens earlier: the owner shortens the journal, and the next owner loads the map and
 * receives the ids of the unsynced block objects. That state is valid for this attempt only. During the pause, the
 * owner only waits for the store, sends the remaining ids and proposes one registry command.
 */
import { ArchipelagoError, assert, type Epoch, type VolumeId } from '../../base/index.ts';
import type { ObjectName, UnsyncedWatch } from '../../blocker/index.ts';
import type { Link } from '../../net/index.ts';
import type { NodeRecord, VolumeRecord } from '../../registry/index.ts';
import type { Ownership, VolumeContext } from '../context.ts';
import {
  DONE,
  encodeCompleted,
  encodeObjectNames,
  HAND_OVER,
  handOverCodec,
  PREPARE,
  prepareCodec,
  SYNC_FIRST,
} from '../forwarding/wire.ts';
import { ownFor } from '../operations.ts';
import type { ServedVolume } from '../serving/served-volume.ts';
import type { Volume } from '../volume.ts';

/**
 * How long the link to the next owner may be down. Both nodes may have just started, on a machine that is still busy.
 */
const CONNECT_TIMEOUT_MS = 5_000;
/** How long the next owner may take to acknowledge a message. */
const SEND_TIMEOUT_MS = 2000;
/** How long a finished handover waits for I/O to resume. */
const SETTLE_TIMEOUT_MS = 5000;
/** Ids of unsynced block objects per message. */
const IDS_PER_MESSAGE = 4096;
/**
 * Above this many unsynced block objects the owner syncs first, because the next owner keeps all their ids in memory.
 */
const MAX_UNSYNCED = 1 << 18;
/** If at most this many block objects became unsynced during a round, no further round is needed before the pause. */
const FEW_IDS = 256;
/** Maximum rounds of sending ids ahead of the pause, because a guest may write faster than they are sent. */
const MAX_ROUNDS = 8;

/** The attempt counter of this process, which makes attempt numbers unique. */
let attempts = 0;

export interface HandOverResult {
  readonly epoch: Epoch;
  /** How long the volume admitted no I/O. */
  readonly pauseMs: number;
}

export interface HandOverTarget extends Pick<NodeRecord, 'name' | 'livenessEpoch'> {
  /** For an automatic handover: the only epoch under which it may proceed. */
  readonly onlyUnder?: Epoch;
  /** Checked again before the pause, because the reason may have disappeared during the preparation. */
  readonly isWanted?: () => boolean;
}

/**
 * Hands the volume over to a node, whose data process must be reachable. No store operation is in flight when the
 * registry command is proposed.
 */
export function handOverVolume(context: VolumeContext, volume: Volume, to: HandOverTarget): Promise<HandOverResult> {
  return volume.exclusively(async () => {
    const placed = to.onlyUnder === undefined;
    const expected = (epoch: Epoch | undefined): void => {
      if (!placed && epoch !== to.onlyUnder)
        throw new ArchipelagoError('stale-epoch', 'the volume has moved meanwhile');
    };
    // Do not reacquire a volume that was released while this operation was queued, only to hand it over.
    expected(volume.record.owner?.epoch);
    const served = await ownFor(context, volume);
    expected(served.epoch);
    if (to.name === context.node) {
      volume.followWriter.stay();
      return { epoch: served.epoch, pauseMs: 0 };
    }
    const link = context.linkTo(to.name);
    if (!link)
      throw new ArchipelagoError('unavailable', `node ${to.name} is not known here`, {
        hint: 'see `archipelago cluster status`',
      });
    await link.waitUp(CONNECT_TIMEOUT_MS).catch((error: unknown) => {
      throw notAcceptedError(to.name, error);
    });
    const steps = new StepTimes(context);
    // The ownership may have ended during the wait for the link.
    if (volume.ownership === null) throw new ArchipelagoError('stale-epoch', 'the volume has moved meanwhile');
    const sender = new HandOverSender(link, volume.record.id, served, volume.ownership, placed);
    // A long sync may precede a message.
    const release = link.hold();
    try {
      await sender.sendAhead();
      steps.ended('prepared');
      if (to.isWanted?.() === false)
        throw new ArchipelagoError('stale-epoch', 'the target node no longer needs the volume');
      const record = await volume.whileStopped(served, () => pass(context, volume, served, to, sender, steps));
      await volume.whenAdmitting(SETTLE_TIMEOUT_MS);
      steps.ended('admitted');
      const pauseMs = steps.sinceMs('prepared');
      context.meter?.handedOver(pauseMs);
      context.log.info(
        { volume: record.id, to: to.name, epoch: record.epoch, unsynced: sender.idCount, ...steps.tookMs },
        'handed over',
      );
      return { epoch: record.epoch, pauseMs };
    } finally {
      release();
      sender.end();
    }
  });
}

/** Completes the handover after admission has stopped. */
async function pass(
  context: VolumeContext,
  volume: Volume,
  served: ServedVolume,
  to: HandOverTarget,
  sender: HandOverSender,
  steps: StepTimes,
): Promise<VolumeRecord> {
  assert(served.owned !== null, 'a snapshot is not handed over');
  const { map, epoch } = served.owned;
  await map.drain();
  if (map.failed) throw map.failed;
  steps.ended('drained');
  await sender.finish();
  steps.ended('told');
  const { id } = volume.record;
  const record = await context.registry.propose<'handOver'>({
    type: 'handOver',
    id,
    epoch,
    to: to.name,
    toLivenessEpoch: to.livenessEpoch,
  });
  steps.ended('agreed');
  return record;
}

/** Sends the ids of the unsynced block objects to the next owner, most of them while the volume is still served. */
class HandOverSender {
  /** Number of ids sent so far. */
  idCount = 0;
  private readonly link: Link;
  private readonly volume: VolumeId;
  private readonly served: ServedVolume;
  private readonly ownership: Ownership;
  /** An administrator requested the handover. */
  private readonly placed: boolean;
  private readonly attempt = ++attempts;
  private watch: UnsyncedWatch | null = null;

  constructor(link: Link, volume: VolumeId, served: ServedVolume, ownership: Ownership, placed: boolean) {
    this.link = link;
    this.placed = placed;
    this.volume = volume;
    this.served = served;
    this.ownership = ownership;
  }

  private get map() {
    assert(this.served.owned !== null, 'a snapshot is not handed over');
    return this.served.owned.map;
  }

  /** The epoch that the next owner will have, which every message includes. */
  private get epoch(): Epoch {
    return (this.served.epoch + 1) as Epoch;
  }

  async sendAhead(): Promise<void> {
    // The next owner replays what cannot go home.
    if (this.served.writeLog !== null) await this.served.writeLog.suspend();
    await this.map.prepareHandOver();
    await this.send([]);
    if (this.map.store.prepareHandOver) await this.map.store.prepareHandOver();
    this.watch = this.map.store.watchUnsynced();
    let names = this.watch.take();
    if (names.length > MAX_UNSYNCED) {
      await this.map.flush();
      names = this.watch.take();
    }
    for (let round = 1; round < MAX_ROUNDS && names.length > FEW_IDS; round++) {
      await this.sendAll(names);
      names = this.watch.take();
    }
    await this.sendAll(names);
    // The next owner reads the journal from the store, and must detect if it has lost flushed records.
    await this.map.recordEnd();
    // A checkpoint that has started meanwhile would delay the drain.
    await this.map.shortenJournal();
  }

  /**
   * Sends the final message. Call only after the drain, when all admitted I/O has completed and nothing more can become
   * unsynced.
   */
  async finish(): Promise<void> {
    if (this.watch?.seal) await this.watch.seal();
    const names = this.watch?.take() ?? [];
    const rest = names.length % IDS_PER_MESSAGE;
    await this.sendAll(names.slice(0, names.length - rest));
    const message = handOverCodec.encode({
      volume: this.volume,
      epoch: this.epoch,
      attempt: this.attempt,
      idCount: this.idCount,
      nextPageSequence: this.map.pageSequence,
      answered: encodeCompleted(this.ownership.completed.toHandOver()),
      placed: this.placed,
      isGateOpen: this.ownership.gate.isOpen,
    });
    const status = await this.call(HAND_OVER, message, names.slice(names.length - rest));
    if (status === SYNC_FIRST) await this.map.store.sync();
  }

  end(): void {
    this.watch?.close();
  }

  private async sendAll(names: readonly ObjectName[]): Promise<void> {
    for (let at = 0; at < names.length; at += IDS_PER_MESSAGE) await this.send(names.slice(at, at + IDS_PER_MESSAGE));
  }

  private send(names: readonly ObjectName[]): Promise<unknown> {
    return this.call(
      PREPARE,
      prepareCodec.encode({ volume: this.volume, epoch: this.epoch, attempt: this.attempt, idCount: this.idCount }),
      names,
    );
  }

  /** Resolves to the status of a response that accepts the message. */
  private async call(type: number, message: Uint8Array, names: readonly ObjectName[]): Promise<number> {
    const reply = await this.link
      .call(type, message, encodeObjectNames(names), { timeoutMs: SEND_TIMEOUT_MS })
      .catch((error: unknown) => {
        throw notAcceptedError(this.link.name, error);
      });
    if (reply.status !== DONE && reply.status !== SYNC_FIRST) throw notAcceptedError(this.link.name, null);
    this.idCount += names.length;
    return reply.status;
  }
}

/** Whether or not the message arrived, no handover was proposed: the volume has not moved, and a retry is safe. */
function notAcceptedError(node: string, cause: unknown): unknown {
  if (cause instanceof ArchipelagoError && cause.code !== 'unavailable' && cause.code !== 'timeout') return cause;
  const why = cause instanceof ArchipelagoError ? `: ${cause.message}` : '';
  return new ArchipelagoError('unavailable', `node ${node} did not accept the handover${why}`, {
    cause,
    hint: 'see `archipelago cluster status`',
  });
}

type Step = 'prepared' | 'drained' | 'told' | 'agreed' | 'admitted';

/** How long each step took, for the log. */
class StepTimes {
  readonly tookMs: Record<string, number> = {};
  private readonly clock: VolumeContext['clock'];
  private readonly endedMs = new Map<Step, number>();
  private lastMs: number;

  constructor({ clock }: VolumeContext) {
    this.clock = clock;
    this.lastMs = clock.nowMs();
  }

  ended(step: Step): void {
    const nowMs = this.clock.nowMs();
    this.tookMs[`${step}Ms`] = Math.round((nowMs - this.lastMs) * 10) / 10;
    this.endedMs.set(step, nowMs);
    this.lastMs = nowMs;
  }

  /** Returns the time from the end of that step to the end of the last one. */
  sinceMs(step: Step): number {
    return this.lastMs - (this.endedMs.get(step) ?? this.lastMs);
  }
}
