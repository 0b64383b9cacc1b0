/** Aborts a connection immediately, in any state. */
import type { Connection } from '@libp2p/interface';

export function abortConnection(connection: Connection, error: Error): void {
  try {
    connection.abort(error);
  } catch {
    // libp2p's muxer sends a GoAway frame, which throws if the peer has started to close. The muxer has ended by then,
    // so the second call skips it.
    connection.abort(error);
  }
}
