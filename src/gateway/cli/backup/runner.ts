/** Runs an operation on a backup target in this process, or with ARCHIPELAGO_URL on the node. */
import type { TargetFields } from '../../../api/backups.ts';
import { currentContext, isRemote } from '../../../api/locate.ts';
import { relaxGarbageCollection } from '../../../backup/buffers.ts';
import type { TargetContext } from '../../../backup/context.ts';
import { trackProgress } from '../../../backup/progress.ts';
import { warn } from '../../../terminal/output.ts';
import { withJobProgress } from '../jobs.ts';
import type { CommandContext } from '../leaf.ts';
import { interruptible, progressOf } from '../progress.ts';
import { progressForm } from '../transfer-commands.ts';
import { accessOf, type TargetFlags } from './options.ts';

const LONG_TRANSFER_BYTES = 16 * 1024 ** 2;

interface TargetOperation<Result> {
  /** The title of the progress bar. */
  readonly title: string;
  /** Names the operation in the error of an interruption. */
  readonly noun: string;
  /** The job that `remote` starts. An empty subject stands for the target. */
  readonly job?: { readonly kind: string; readonly subject: string };
  remote(target: TargetFields): Promise<Result>;
  local(context: TargetContext): Promise<Result>;
}

export async function runOnTarget<Result>(
  call: CommandContext<TargetFlags>,
  location: string,
  { title, noun, job, remote, local }: TargetOperation<Result>,
): Promise<Result> {
  const { clock, options } = call;
  const access = accessOf(options);
  if (isRemote(options, currentContext())) {
    // A URL with credentials must not reach the node.
    (await import('../../../backup/target/location.ts')).parseLocation(location);
    const work = remote({ target: location, ...access });
    return job ? withJobProgress(title, call, { kind: job.kind, target: job.subject || location }, work) : work;
  }
  const { withTarget } = await import('../../../backup/target/target.ts');
  const onWarning = (message: string) => warn([message]);
  const { update, stop } = progressOf(title, clock, progressForm(options, call.asJson));
  const progress = trackProgress((now) => {
    if (now.doneBytes > LONG_TRANSFER_BYTES) relaxGarbageCollection();
    update(now.doneBytes, now.totalBytes, now.waiting);
  });
  return interruptible(noun, (signal) =>
    withTarget(location, { ...access, ...progress.transport, clock, signal }, (target) =>
      local({ ...progress.context, target, clock, signal, onWarning }),
    ),
  ).finally(stop);
}
