/** Cleanup steps that must run whatever the outcome, such as stopping processes and removing directories. */

/** Registers a cleanup step. Steps run in reverse order, when the provider of this function ends. */
export type AtEnd = (step: () => unknown) => void;

export class Ending {
  private readonly steps: (() => unknown)[] = [];

  readonly add: AtEnd = (step) => void this.steps.push(step);

  /** Runs all steps, even after one fails, and throws the first failure. */
  async run(): Promise<void> {
    const failures: unknown[] = [];
    for (let step = this.steps.pop(); step; step = this.steps.pop()) {
      try {
        await step();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }
}
