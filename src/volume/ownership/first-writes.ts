/**
 * A volume follows its writer: a client's first write moves the ownership to the client's node, unless a client on the
 * owner also writes. Reads and later writes never move it, so two writers do not bounce the volume between nodes, and a
 * volume that an administrator has placed stays until a client attaches again. The write itself does not wait for the
 * move; it is forwarded meanwhile.
 */
import {
  ArchipelagoError,
  type Clock,
  type Epoch,
  type LivenessEpoch,
  type Log,
  type Timer,
} from '../../base/index.ts';
import type { Ownership } from '../context.ts';

/** Minimum time after a change of owner before the volume moves automatically. */
export const MIN_STAY_MS = 1000;

/** The owner, as another node reaches it. */
interface RemoteOwner {
  /** Resolves to false if the request failed, because the owner has changed or the link was lost. */
  requestOwnership(attachedEpoch: Epoch): Promise<boolean>;
}

/** Tracks the writing clients on one node, and requests the ownership for them. */
export class WritingClients {
  private count = 0;
  /** The attach epoch of the client whose first write no owner has confirmed yet. */
  private unconfirmed: Epoch | null = null;
  private readonly isDisplaced: () => boolean;

  /** `isDisplaced` returns true if the volume's only writer is at another node, as after a live migration. */
  constructor(isDisplaced = () => false) {
    this.isDisplaced = isDisplaced;
  }

  get any(): boolean {
    return this.count > 0 && !this.isDisplaced();
  }

  /** Registers a client's first write. `elsewhere` is true if this node is not the owner. */
  began(attachedEpoch: Epoch, elsewhere: boolean): void {
    this.count++;
    if (elsewhere) this.unconfirmed = attachedEpoch;
  }

  /** Called when a client that has written detaches. */
  ended(): void {
    this.count--;
    if (this.count === 0) this.unconfirmed = null;
  }

  /** Cancels the pending request, because this node is the owner. */
  servedHere(): void {
    this.unconfirmed = null;
  }

  /** Notifies the owner of an unconfirmed first write. If that fails, the next session notifies its owner. */
  notify(owner: RemoteOwner): void {
    const { unconfirmed } = this;
    if (unconfirmed === null) return;
    void owner.requestOwnership(unconfirmed).then((confirmed) => {
      if (confirmed && this.unconfirmed === unconfirmed) this.unconfirmed = null;
    });
  }
}

/** A node with a client that has started to write. */
export interface Writer {
  readonly node: string;
  readonly livenessEpoch: LivenessEpoch;
  /** The volume's epoch when the client attached. */
  readonly attachedEpoch: Epoch;
  /** Returns true if the node still has clients of the volume and forwards to this ownership. */
  readonly present: () => boolean;
}

/** The part of the volume that `FollowWriter` uses. */
export interface MovableVolume {
  /** Null unless this process serves the volume as its owner. */
  readonly ownership: Pick<Ownership, 'epoch' | 'sinceMs' | 'placed'> | null;
  /** The writing clients on this node. */
  readonly writers: Pick<WritingClients, 'any'>;
  /** Returns the reason why a node's clients may not change the volume, or null. */
  changeRefusal(node: string): ArchipelagoError | null;
  /** Rejects if the volume's epoch is no longer `epoch`. */
  handOver(to: Writer, epoch: Epoch): Promise<unknown>;
}

/** The owner's side: hands a volume over to a node whose client has started to write. */
export class FollowWriter {
  private readonly volume: MovableVolume;
  private readonly clock: Clock;
  private readonly log: Log;
  /** The writer that waits for `MIN_STAY_MS` to elapse. */
  private waiting: { writer: Writer; epoch: Epoch; timer: Timer } | null = null;

  constructor(volume: MovableVolume, clock: Clock, log: Log) {
    this.volume = volume;
    this.clock = clock;
    this.log = log;
  }

  /**
   * Handles the first write of another node's client. If several arrive within the minimum stay, the first one that is
   * still attached gets the volume.
   */
  wrote(writer: Writer): void {
    const { ownership } = this.volume;
    if (ownership === null || this.waiting?.writer.present()) return;
    this.stay();
    const { epoch, sinceMs } = ownership;
    const restMs = sinceMs + MIN_STAY_MS - this.clock.nowMs();
    if (restMs <= 0) {
      this.follow(writer, epoch);
      return;
    }
    const timer = this.clock.setTimer(restMs, () => {
      this.waiting = null;
      this.follow(writer, epoch);
    });
    this.waiting = { writer, epoch, timer };
  }

  /** Cancels a pending move, because an administrator has placed the volume on this node. */
  stay(): void {
    this.waiting?.timer.cancel();
    this.waiting = null;
  }

  private follow(writer: Writer, epoch: Epoch): void {
    const { ownership, writers } = this.volume;
    if (
      ownership?.epoch !== epoch ||
      writers.any ||
      !writer.present() ||
      this.volume.changeRefusal(writer.node) !== null
    )
      return;
    if (ownership.placed && writer.attachedEpoch < epoch) return;
    this.volume.handOver(writer, epoch).then(
      () => this.log.info({ to: writer.node }, 'moved the volume to its writer'),
      (error: unknown) => {
        // The volume stays, and I/O is still forwarded. Another operation may have moved it, or the target has failed.
        const { code, message } = ArchipelagoError.from(error, 'following a writer');
        this.log.info({ to: writer.node, code, error: message }, 'could not move the volume to its writer');
      },
    );
  }
}
