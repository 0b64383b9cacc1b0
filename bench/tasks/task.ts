import type { Cluster } from '../../chaos/process/cluster.ts';
import { LAUNCHER, run } from '../../chaos/process/programs.ts';
import type { Undoing } from '../support/interruptible.ts';

export interface Task {
  readonly name: string;
  ours(): Promise<unknown>;
  peer(): Promise<unknown>;
}

/** Does the unmeasured work of a round, and returns its tasks. Each may depend on the earlier ones. */
export type TasksOfRound = (round: number) => Promise<readonly Task[]>;

/** Starts both sides of a group. `scale` is a factor for the sizes of its large inputs. */
export type PrepareTasks = (undoing: Undoing, scale: number) => Promise<TasksOfRound>;

/** Runs the installed command, as a shell would. */
export function archipelago(cluster: Cluster, ...args: readonly string[]): Promise<string> {
  return run(LAUNCHER.replace(/\.js$/, ''), [...args, '--socket', cluster.node('n1').adminSocket]);
}
