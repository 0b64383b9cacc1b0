/**
 * Verifies that ownership moves automatically only to the node of a client's first write, and only if that client
 * attached after the last manual migration, no client on the owner writes, and the owner has not changed within a
 * second. Does not verify that ownership does move, and ignores takeovers.
 */
import { Violation } from './checker.ts';

const MIN_STAY_MS = 1000;

interface Client {
  readonly node: string;
  /** The number of manual migrations before the client attached. */
  readonly placements: number;
  writes: boolean;
  /** True while the client's first write may still move the volume. */
  calls: boolean;
}

export class FollowedWriters {
  readonly name = 'followed-writers';
  private readonly clients = new Map<object, Client>();
  private placements = 0;
  private expected: string | null = null;
  private owner: string | null = null;
  private sinceMs = Number.NEGATIVE_INFINITY;

  attached(client: object, node: string): void {
    this.clients.set(client, { node, placements: this.placements, writes: false, calls: false });
  }

  /** Records a write request of the client. */
  wrote(client: object, nowMs: number): void {
    const known = this.clients.get(client);
    if (known === undefined || known.writes) return;
    known.writes = true;
    // Within the minimum delay after a move, the writers at the end of the delay decide.
    known.calls = nowMs < this.sinceMs + MIN_STAY_MS || !this.writesAt(this.owner);
  }

  left(client: object): void {
    this.clients.delete(client);
  }

  /** Records a manual migration request. */
  placed(to: string): void {
    this.expected = to;
  }

  /** Records a change of the owner in the registry. */
  changed(owner: string | null, nowMs: number): void {
    if (owner === this.owner) return;
    const before = this.owner;
    const stayedMs = nowMs - this.sinceMs;
    this.owner = owner;
    this.sinceMs = nowMs;
    if (before === null || owner === null) return;
    if (owner === this.expected) {
      this.expected = null;
      this.placements++;
      return;
    }
    const caller = [...this.clients.values()].find(
      ({ node, calls, placements }) => node === owner && calls && placements === this.placements,
    );
    if (caller === undefined)
      throw new Violation(this.name, `the volume moved from ${before} to ${owner} without a first write there`);
    caller.calls = false;
    if (this.writesAt(before))
      throw new Violation(this.name, `the volume left ${before}, where a client writes, for ${owner}`);
    if (stayedMs < MIN_STAY_MS)
      throw new Violation(this.name, `the volume left ${before} for ${owner} after ${stayedMs} ms`);
  }

  private writesAt(node: string | null): boolean {
    return [...this.clients.values()].some((client) => client.node === node && client.writes);
  }
}
