/**
 * Verifies that only one process serves a volume in each epoch. Other checkers verify the responses of previous owners.
 */
import { Violation } from './checker.ts';

export class OneOwner {
  readonly name = 'one-owner';
  private readonly owners = new Map<string, object>();

  /** Records that a process has opened a volume as its owner. */
  serves(volume: number, epoch: number, process: object, node: string): void {
    const key = `${volume}/${epoch}`;
    const known = this.owners.get(key);
    if (known !== undefined && known !== process)
      throw new Violation(this.name, `volume ${volume} is served under epoch ${epoch} twice, now by ${node}`);
    this.owners.set(key, process);
  }
}
