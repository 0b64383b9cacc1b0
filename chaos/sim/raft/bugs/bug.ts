/**
 * Types and helpers for planted Raft bugs. Each wraps methods of a running member or changes its simulated disk; none
 * is in production code.
 */
import type { Message, RaftNode } from '../../../../src/raft/index.ts';
import type { PlantedBug } from '../../scenario.ts';
import type { Disk } from '../disk.ts';
import type { Inside } from '../inside.ts';

/** One start of a member, as a planted bug sees it. */
export interface BugTarget {
  readonly id: string;
  readonly node: RaftNode;
  readonly disk: Disk;
  readonly inside: Inside;
}

export interface Bug extends PlantedBug {
  plant(bugTarget: BugTarget): void;
  /** Members rejoin even if their disk was restored from an older copy. */
  readonly acceptsLoss?: boolean;
}

/** Replaces a method of one object; the replacement gets the original. */
export function wrap<Target extends object, Name extends keyof Target>(
  target: Target,
  name: Name,
  replace: (original: Target[Name]) => Target[Name],
): void {
  const method = target[name] as (...parameters: unknown[]) => unknown;
  target[name] = replace(method.bind(target) as Target[Name]);
}

/** Changes messages before the core sees them. */
export function onStep({ inside: { core } }: BugTarget, change: (message: Message) => Message): void {
  wrap(core, 'step', (step) => (message) => step(change(message)));
}

/** Runs something after each event of the core. */
export function afterEvents({ inside: { core } }: BugTarget, run: () => void): void {
  wrap(core, 'step', (step) => (message) => {
    step(message);
    run();
  });
  wrap(core, 'persisted', (persisted) => (index, term) => {
    persisted(index, term);
    run();
  });
}
