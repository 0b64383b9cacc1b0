/**
 * Delays commit notifications: appends that carry only a commit index. The next append carries that index too, and
 * under load it follows soon. This saves a third of the frames of a commit. The delay is short, because followers
 * cannot apply entries until they are notified, and a notification is never reordered after another message to the same
 * member.
 */
import type { Clock, Timer } from '../base/index.ts';
import type { Message, MessageOf, NodeId } from './core/types.ts';

/** About two sequential commits on a fast disk. */
const WAIT_MS = 2;

export class CommitNotifier {
  private readonly held = new Map<NodeId, MessageOf<'append'>>();
  private readonly clock: Clock;
  private readonly send: (message: Message) => void;
  private timer: Timer | null = null;

  constructor(clock: Clock, send: (message: Message) => void) {
    this.clock = clock;
    this.send = send;
  }

  /** Delays a quiet append, replacing an older one to the same member. `due` sends it within 2 ms. */
  hold(message: MessageOf<'append'>, due: () => void): void {
    this.held.set(message.to, message);
    // Do not restart the timer: a steady stream of commits would delay notifications indefinitely.
    this.timer ??= this.clock.setTimer(WAIT_MS, due);
  }

  /** Must be called before sending `message`. Sends the delayed notification first, unless `message` supersedes it. */
  precede(message: Message): void {
    const held = this.held.get(message.to);
    if (held === undefined) return;
    this.held.delete(message.to);
    const { term, previousIndex, commit } = held;
    const isSuperseded =
      message.type === 'append' &&
      message.term === term &&
      message.previousIndex >= previousIndex &&
      message.commit >= commit;
    if (!isSuperseded) this.send(held);
  }

  sendAll(): void {
    this.timer = null;
    const waiting = [...this.held.values()];
    this.held.clear();
    for (const message of waiting) this.send(message);
  }

  close(): void {
    this.timer?.cancel();
    this.timer = null;
    this.held.clear();
  }
}
