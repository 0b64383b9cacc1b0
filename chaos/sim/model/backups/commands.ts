/** Runs a backup command, with other operations and a fault in its middle. */
import type { ObjectContext } from '../../../../src/backup/objects/transfer.ts';
import { restart } from '../operations/maintenance.ts';
import { FAILED, type Run } from '../run.ts';
import { BackupProcess } from './process.ts';

export interface Disturbance {
  /** The starts of the requests before which the command may be suspended. */
  readonly points: readonly string[];
  /** Resolves to true if the command may fail because of it. */
  meanwhile(): Promise<boolean>;
}

interface CommandOptions {
  readonly disturbance?: Disturbance | undefined;
  readonly mayFail?: boolean;
}

/** `work` can ask whether a failure is excused, for the commands that report failures in their result. */
export async function command<Result>(
  run: Run,
  work: (context: ObjectContext, mayFail: () => boolean) => Promise<Result>,
  { disturbance, mayFail = false }: CommandOptions = {},
): Promise<Result | typeof FAILED> {
  const process = new BackupProcess(run);
  let isExcused = mayFail;
  if (disturbance !== undefined) {
    const point = run.pick(disturbance.points)!;
    let skipped = point === '' ? run.random.below(60) : run.pick([0, 0, 0, 1, 3])!;
    process.suspendsAt = (request) => request.startsWith(point) && skipped-- === 0;
  }
  const result = process.start((context) => work(context, () => isExcused));
  try {
    const request = await run.succeed(Promise.race([process.suspension.promise, Promise.allSettled([result])]));
    if (typeof request === 'string') {
      run.note('command suspended', `at ${process.node.name}, before ${request.slice(0, 30)}`);
      for (let count = 1 + run.random.below(3); count > 0; count--)
        if (await disturbance!.meanwhile()) isExcused = true;
      const fate = run.pick(['killed', 'loses its target', 'loses its node', ...Array<string>(5).fill('resumed')])!;
      run.note(`command ${fate}`);
      if (fate === 'killed') return FAILED;
      if (fate === 'loses its node') await restart(run, process.node.name);
      process.isTargetDown = fate === 'loses its target';
      isExcused ||= fate !== 'resumed';
      process.resume();
    }
    return await run.attempt(result, isExcused, 'available', 'the command');
  } finally {
    process.kill();
    // The node detaches the command's devices.
    await run.cluster.time.pass(100);
  }
}

/** Runs a command that nothing disturbs. */
export async function quietCommand<Result>(run: Run, work: (context: ObjectContext) => Promise<Result>) {
  return (await command(run, work)) as Result;
}
