/**
 * Closes inbound connections that do not start with libp2p's Noise negotiation. libp2p 3 parses the length prefix of
 * its first messages byte by byte, without a limit. A hundred kilobytes of 0xff from any host that can reach the port
 * would stall the event loop, and with it every lease, for seconds. After these bytes Noise reads two-byte lengths, and
 * beyond Noise only allowed peers are read.
 */
import type { Socket } from 'node:net';
import type { MultiaddrConnection } from '@libp2p/interface';

const EXPECTED = Buffer.from('\x13/multistream/1.0.0\n\x07/noise\n');

/** Must be called before libp2p reads. Aborting makes libp2p ignore the chunk that it is about to receive. */
export function guardFirstBytes(connection: MultiaddrConnection): void {
  const { socket } = connection as { socket?: Partial<Socket> };
  if (typeof socket?.prependListener !== 'function') return;
  let matched = 0;
  const check = (piece: Uint8Array) => {
    const take = Math.min(piece.byteLength, EXPECTED.byteLength - matched);
    if (EXPECTED.compare(piece, 0, take, matched, matched + take) !== 0)
      connection.abort(new Error('not a libp2p connection'));
    matched += take;
    if (matched === EXPECTED.byteLength) socket.removeListener!('data', check);
  };
  socket.prependListener('data', check);
}
