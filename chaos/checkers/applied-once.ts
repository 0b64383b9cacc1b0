/**
 * Verifies that each operation is applied at no more than one log index, however often it was proposed, and never if
 * its client got a definite rejection. `linearizability` verifies that acknowledged operations take effect.
 */
import { type Checker, Violation } from './checker.ts';

export class AppliedOnce implements Checker {
  readonly name = 'applied-once';
  private readonly places = new Map<number, number>();
  private readonly refusals = new Set<number>();

  ran(id: string, index: number, { operation }: { operation: number }): void {
    const place = this.places.get(operation);
    if (place !== undefined && place !== index)
      throw new Violation(
        this.name,
        `${id} applies operation ${operation} at ${index}, but it was already applied at ${place}`,
      );
    this.places.set(operation, index);
    this.checkRefused(operation);
  }

  refused(operation: number): void {
    this.refusals.add(operation);
    this.checkRefused(operation);
  }

  private checkRefused(operation: number): void {
    if (this.refusals.has(operation) && this.places.has(operation)) {
      throw new Violation(
        this.name,
        `operation ${operation} was definitely rejected, but is applied at ${this.places.get(operation)}`,
      );
    }
  }
}
