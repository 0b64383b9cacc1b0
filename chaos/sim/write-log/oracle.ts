/**
 * Checks each cell's reads against its changes, from what the clients see alone. Changes of a cell take effect in
 * the order of their submission. One that fails or loses its owner may have no effect, but the first read after its end
 * decides that for good.
 *
 * A change is *ruled out* for all reads that begin after:
 *
 * | Event | A read that still returns it fails |
 * |---|---|
 * | A later change is acknowledged | `no-lost-write` |
 * | A read returns a later change | `stable-reads` |
 * | A read that began after its end returns an earlier change | `stable-reads` |
 *
 * Any other value fails `possible-values`. Zeros have many possible sources, and count as the earliest one.
 */
import { Violation } from '../../checkers/checker.ts';

export interface Change {
  /** 0 for a zeroing. */
  readonly value: number;
  readonly first: number;
  readonly cells: number;
  endedAt: number;
}

interface Candidate {
  readonly change: Change;
  ruledOutAt: number;
  checker: string;
}

export class Oracle {
  private readonly histories: Candidate[][];
  private readonly open = new Set<Change>();
  private time = 0;

  constructor(cells: number) {
    const change = { value: 0, first: 0, cells, endedAt: 0 };
    this.histories = Array.from({ length: cells }, () => [{ change, ruledOutAt: Infinity, checker: '' }]);
  }

  now(): number {
    return ++this.time;
  }

  begin(first: number, cells: number, value: number): Change {
    const change = { value, first, cells, endedAt: Infinity };
    for (const history of this.historiesOf(change)) history.push({ change, ruledOutAt: Infinity, checker: '' });
    this.open.add(change);
    return change;
  }

  end(change: Change, isAcknowledged: boolean): void {
    this.open.delete(change);
    change.endedAt = this.now();
    if (!isAcknowledged) return;
    for (const history of this.historiesOf(change)) {
      for (const candidate of history) {
        if (candidate.change === change) break;
        this.ruleOut(candidate, 'no-lost-write');
      }
    }
  }

  /** The owner is lost, and with it the responses. */
  endAll(): void {
    for (const change of this.open) this.end(change, false);
  }

  /** Throws a `Violation` if a read that began at `beganAt` cannot have returned these values. */
  checkRead(what: string, first: number, values: readonly number[], beganAt: number): void {
    this.now();
    for (let position = 0; position < values.length; position++) {
      const history = this.histories[first + position] as Candidate[];
      const value = values[position];
      let isFound = false;
      for (const candidate of history) {
        if (candidate.ruledOutAt < beganAt) continue;
        if (candidate.change.value === value) isFound = true;
        else if (!isFound || candidate.change.endedAt < beganAt) this.ruleOut(candidate, 'stable-reads');
      }
      if (isFound) continue;
      const checker = history.findLast((each) => each.change.value === value)?.checker ?? 'possible-values';
      const possible = history.filter((each) => each.ruledOutAt > beganAt).map((each) => each.change.value);
      throw new Violation(checker, `${what} has ${value} in cell ${first + position}, not one of ${possible}`);
    }
  }

  /** After an accepted loss, each cell may have any value that it ever had. It must then keep that one. */
  restartFrom(values: Int32Array): void {
    for (const [cell, value] of values.entries()) {
      if (!this.histories[cell]!.some(({ change }) => change.value === value))
        throw new Violation('possible-values', `a salvaged volume has ${value} in cell ${cell}`);
      for (const candidate of this.histories[cell]!) this.ruleOut(candidate, 'stable-reads');
      const change = { value, first: cell, cells: 1, endedAt: this.time };
      this.histories[cell]!.push({ change, ruledOutAt: Infinity, checker: '' });
    }
  }

  private historiesOf({ first, cells }: Change): Candidate[][] {
    return this.histories.slice(first, first + cells);
  }

  private ruleOut(candidate: Candidate, checker: string): void {
    if (candidate.checker !== 'no-lost-write') candidate.checker = checker;
    candidate.ruledOutAt = Math.min(candidate.ruledOutAt, this.time);
  }
}
