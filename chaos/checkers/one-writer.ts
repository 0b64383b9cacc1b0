/**
 * Verifies that a client changes a volume only if no other client has changed it since its first counted request.
 *
 * A change counts from its start on the store until the store has completed it, even if it fails or its response is
 * lost, and again each time that it is resent. Events are ordered by ownership first: what a deposed owner still writes
 * is fenced, which the `ownership` scenario verifies. The checker uses no ticket, term or client id of the product.
 */
import { Violation } from './checker.ts';

/** Stands for the author of a revert. */
const REVERT = 0;

interface Event {
  readonly kind: 'read' | 'start' | 'end' | 'share';
  readonly epoch: number;
  readonly client: number;
  readonly atMs: number;
}

export class OneWriter {
  private readonly events: Event[] = [];
  private readonly nowMs: () => number;

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  /** A client has the response to a read that counts. `epoch` may be later than the one that served it. */
  read(epoch: number, client: number): void {
    this.add('read', epoch, client);
  }

  changeStarted(epoch: number, client: number): void {
    this.add('start', epoch, client);
  }

  changeEnded(epoch: number, client: number): void {
    this.add('end', epoch, client);
  }

  reverted(epoch: number): void {
    this.add('end', epoch, REVERT);
  }

  /** The volume allows many writers, so earlier requests no longer count. */
  shared(epoch: number): void {
    this.add('share', epoch, REVERT);
  }

  check(): void {
    /** For each client with a counted request, the first change of another client since then. */
    const missed = new Map<number, Event | null>();
    let inFlight: Event[] = [];
    for (const event of this.events.toSorted((one, other) => one.epoch - other.epoch)) {
      const { kind, epoch, client } = event;
      inFlight = inFlight.filter((each) => each.epoch === epoch && kind !== 'share');
      if (kind === 'share') missed.clear();
      else if (kind !== 'end' && !missed.has(client)) missed.set(client, null);
      if (kind === 'start') {
        const foreign = missed.get(client) ?? inFlight.find((each) => each.client !== client);
        if (foreign) throw new Violation('one-writer', `${describe(event)} has followed ${describe(foreign)}`);
        inFlight.push(event);
      } else if (kind === 'end') {
        const at = inFlight.findIndex((each) => each.client === client);
        if (at >= 0) inFlight.splice(at, 1);
        else if (client !== REVERT) continue;
      } else continue;
      for (const [other, first] of missed) if (other !== client) missed.set(other, first ?? event);
    }
  }

  private add(kind: Event['kind'], epoch: number, client: number): void {
    this.events.push({ kind, epoch, client, atMs: this.nowMs() });
  }
}

function describe({ epoch, client, atMs }: Event): string {
  return `${client === REVERT ? 'a revert' : `a change of guest ${client}`} (epoch ${epoch}, ${atMs.toFixed(1)} ms)`;
}
