/** Collects the reasons to refuse a release, so that one attempt reports all of them. */
import { lstatSync } from 'node:fs';

export class Problems {
  private readonly texts: string[] = [];

  add(...texts: readonly string[]): void {
    this.texts.push(...texts);
  }

  /** Returns undefined if the check throws. */
  attempt<Result>(check: () => Result): Result | undefined {
    try {
      return check();
    } catch (error) {
      this.add((error as Error).message);
      return undefined;
    }
  }

  requireNewOutput(output: string): void {
    if (lstatSync(output, { throwIfNoEntry: false })) this.add(`${output} exists: remove it, or use --output`);
  }

  throwIfAny(): void {
    const { texts } = this;
    if (texts.length === 0) return;
    throw new Error(texts.length === 1 ? texts[0] : [`${texts.length} problems`, ...texts].join('\n- '));
  }
}
