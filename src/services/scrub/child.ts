/** Runs one call in a scrub process of its own. */
import { onAbort } from '../../api/job.ts';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { forkJobProcess } from '../../daemon/job-process.ts';
import { Channel, type Handlers, type ParametersOf, type ResultOf } from '../../rpc/index.ts';
import { SCRUB_PROCESS, type ScrubParentMethods, type ScrubProcessMethods } from './methods.ts';

/** Longer than the retries of a call to the object index, and than one block takes at the lowest rate. */
const STALL_MS = 60_000;

/** Fails with `timeout` if the process makes no progress. The process is killed when the call ends or is aborted. */
export async function runScrubProcess<Name extends keyof ScrubProcessMethods>(
  name: Name,
  parameters: ParametersOf<ScrubProcessMethods, Name>,
  { handlers, clock, signal }: { handlers: Partial<Handlers<ScrubParentMethods>>; clock: Clock; signal: AbortSignal },
): Promise<ResultOf<ScrubProcessMethods, Name>> {
  const child = forkJobProcess(new URL('../../node/scrub/main.ts', import.meta.url));
  const { promise: failure, reject } = Promise.withResolvers<never>();
  child.on('error', (error) => reject(ArchipelagoError.from(error, `starting ${SCRUB_PROCESS.name}`)));
  onAbort(signal, () => reject(new ArchipelagoError('unavailable', `${SCRUB_PROCESS.name} was stopped`)));
  const watch = () =>
    clock.setTimer(STALL_MS, () => {
      const message = `the store or the object index has not responded for ${STALL_MS / 1000} s`;
      reject(new ArchipelagoError('timeout', message, { hint: 'run `archipelago doctor`' }));
    });
  let watchdog = watch();
  child.on('message', () => {
    watchdog.cancel();
    watchdog = watch();
  });
  // Each call uses only some of the parent's methods.
  const channel = new Channel(child, handlers as Handlers<ScrubParentMethods>, SCRUB_PROCESS, clock);
  try {
    return await Promise.race([channel.request(name, parameters), failure]);
  } finally {
    child.removeAllListeners('message').kill('SIGKILL');
    watchdog.cancel();
  }
}
