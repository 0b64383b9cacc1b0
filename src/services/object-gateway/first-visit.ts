/**
 * Holds the loopback port of the files page until the gateway starts. A local cluster that has only volumes then runs
 * no gateway process, and the URL that `up` prints works nevertheless.
 */
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import type { HostPort } from '../../daemon/config.ts';

/** Returns the function that frees the port. `start` must call it, and resolve when the gateway listens there. */
export function awaitFirstVisit({ host, port }: HostPort, start: () => Promise<void>): () => void {
  const listening = new AbortController();
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (visitor) => {
    // Either end may disconnect at any time, which closes the other.
    const ignore = () => undefined;
    visitor.on('error', ignore);
    void start().then(() => visitor.destroyed || pipeline(visitor, connect({ host, port }), visitor, ignore));
  });
  // The gateway reports a port that is in use when it starts.
  server.on('error', () => undefined).listen({ host, port, signal: listening.signal });
  return () => listening.abort();
}
