/** Keeps transfers from waiting for a hung data process, whose sockets their clients use directly. */
import { OPERATIONS } from '../../api/admin.ts';
import type { AdminHandlers, Stream } from '../../api/handlers.ts';
import type { Operation } from '../../api/operation.ts';
import type { HangWatch } from '../../cluster/leases/hang-watch.ts';

type StreamHandler = (...call: unknown[]) => Promise<Stream<unknown>>;

/** Returns handlers whose stream operations are refused, or lose their jobs, when the data process is hung. */
export function guardStreams(hang: HangWatch, handlers: AdminHandlers): AdminHandlers {
  const guard =
    (begin: StreamHandler): StreamHandler =>
    async (...call) => {
      if (hang.isHung) throw hang.refusal();
      const stream = await begin(...call);
      hang.during(stream.job.result, () => stream.job.cancel(hang.refusal()));
      return stream;
    };
  const streams = Object.entries<Operation>(OPERATIONS).filter(([, { kind }]) => kind === 'stream');
  return { ...handlers, ...Object.fromEntries(streams.map(([id]) => [id, guard(Reflect.get(handlers, id))])) };
}
