/** Keeps a connection busy while its response is computed. */
import type { Clock } from '../../base/index.ts';

/** Well below the idle timeouts of this server, of proxies and of clients. */
const BLANK_EVERY_MS = 5_000;

/** Sends blanks while the next chunk is computed. The format must allow them between any two chunks. */
export async function* withBlanks(chunks: AsyncGenerator<Uint8Array>, clock: Clock): AsyncGenerator<Uint8Array> {
  try {
    for (let pending = chunks.next(); ; ) {
      const { promise: due, resolve } = Promise.withResolvers<null>();
      const timer = clock.setTimer(BLANK_EVERY_MS, () => resolve(null));
      const result = await Promise.race([pending, due]).finally(() => timer.cancel());
      if (result?.done) return;
      yield result?.value ?? Buffer.from(' ');
      if (result !== null) pending = chunks.next();
    }
  } finally {
    await chunks.return(undefined);
  }
}
