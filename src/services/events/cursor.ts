/** One client's position in the history. It yields each event once and in order, or a `reset` where it cannot. */
import type { EventView, StreamMessage } from '../../api/events.ts';
import type { Role } from '../../api/roles.ts';
import type { EventHistory } from './history.ts';

/** Bounds the time for which one client occupies the event loop. */
const BATCH_EVENTS = 200;

export function maySee(role: Role, { type }: EventView): boolean {
  return role === 'admin' || !(type.startsWith('token.') || type.startsWith('invitation.'));
}

export class EventCursor {
  private readonly history: EventHistory;
  private readonly role: Role;
  private id: string;

  constructor(history: EventHistory, role: Role, after: string) {
    this.history = history;
    this.role = role;
    this.id = after;
  }

  /**
   * Returns the next messages, and none if the client is up to date. `isCaughtUp` must be true only if the node has
   * applied everything that was committed when the client connected. Until then, an unknown id may be from a node that
   * is ahead of this one.
   */
  take(isCaughtUp: boolean): StreamMessage[] {
    const { history } = this;
    for (;;) {
      const index = history.indexIn(this.id);
      if (index === null || index > history.head)
        return isCaughtUp ? this.reset('The id is not of this cluster, or the cluster was recovered since') : [];
      if (index < history.floor) return this.reset('The events after this id are no longer in the history');
      const events = history.after(index, BATCH_EVENTS);
      if (events.length === 0) return [];
      this.id = events.at(-1)!.id;
      const visible = events.filter((event) => maySee(this.role, event));
      if (visible.length > 0) return visible.map((event) => ({ id: event.id, data: event }));
    }
  }

  private reset(cause: string): StreamMessage[] {
    const id = this.history.idAt(this.history.head);
    this.id = id;
    return [{ name: 'reset', id, data: { id, message: `${cause}: read the current state again` } }];
  }
}
