/** When a leader submits its own proposals. */
import { expect, it } from 'vitest';
import type { LogIndex, Role, Term } from '../../src/raft/index.ts';
import { ProposalBatcher } from '../../src/raft/proposal-batcher.ts';

/** A fake core that counts entries, and a fake queue of proposals. */
class World {
  role: Role = 'leader';
  term = 1 as Term;
  commitIndex = 10 as LogIndex;
  lastIndex = 10 as LogIndex;
  takes = true;
  waiting = 0;
  private readonly pace = new ProposalBatcher();

  /** Proposes entries and returns whether they were submitted. */
  propose(count: number): boolean {
    this.waiting += count;
    return this.again();
  }

  again(): boolean {
    return this.pace.submit(this, {
      submit: () => {
        if (!this.takes) return;
        if (this.role === 'leader') this.lastIndex = (this.lastIndex + this.waiting) as LogIndex;
        this.waiting = 0;
      },
    });
  }

  commit(index: number): void {
    this.commitIndex = index as LogIndex;
  }
}

it('keeps two batches in flight, and submits later proposals together when the older one commits', () => {
  const world = new World();
  expect([world.propose(1), world.propose(2)]).toEqual([true, true]);
  expect([world.propose(3), world.propose(4)]).toEqual([false, false]);
  world.commit(10);
  expect(world.again()).toBe(false);
  world.commit(11);
  expect(world.again()).toBe(true);
  expect(world.lastIndex).toBe(20);
  // That was one batch, so two are in flight again.
  expect(world.propose(1)).toBe(false);
  world.commit(20);
  expect([world.again(), world.propose(1), world.propose(1)]).toEqual([true, true, false]);
});

it('does not wait for batches of an older term or for rejected proposals', () => {
  const world = new World();
  expect([world.propose(5), world.propose(5), world.propose(5)]).toEqual([true, true, false]);
  // Its log was truncated to a shorter one, and it is the leader again.
  Object.assign(world, { term: 3, lastIndex: 12, commitIndex: 10 });
  expect([world.again(), world.propose(1), world.propose(1)]).toEqual([true, true, false]);
  Object.assign(world, { term: 4, takes: false });
  expect([world.again(), world.again(), world.again()]).toEqual([true, true, true]);
});

it('does not delay proposals on a follower', () => {
  const world = new World();
  world.role = 'follower';
  expect([1, 1, 1, 1].map((count) => world.propose(count))).toEqual([true, true, true, true]);
});
