/** A store whose operations a test can keep in flight, to simulate a paused process or a slow disk. */
import type { Operation } from '../volume/operation.ts';
import { SimStore } from '../volume/store.ts';

export class HeldStore extends SimStore {
  /** The number of upcoming operations to hold back. */
  holding = 0;
  private readonly held: Operation[] = [];

  override start(operation: Operation): void {
    if (this.holding === 0 || this.dead) {
      super.start(operation);
      return;
    }
    this.holding--;
    this.held.push(operation);
  }

  override die(): void {
    super.die();
    this.held.length = 0;
  }

  get heldOperations(): number {
    return this.held.length;
  }

  /** Completes the held operations in order. Operations that they trigger are not held. */
  land(): void {
    this.holding = 0;
    for (const operation of this.held.splice(0)) operation.run();
  }
}
